import * as api from "../lib/api.js";
import {h} from "../lib/dom.js";
import {t} from "../lib/text.js";
import {link, pagedTable, search} from "../lib/ui.js";

import {subscriptionColumns} from "./clients.js";

export default {
  group: "messages",
  place: 1,
  icon: "subscriptions",
  needs: "GET /subscriptions",
  open(page) {
    const restart = () => rows.restart();
    const topic = search(t("subscriptions.matching"), restart);
    const client = search(t("clientid.whole"), restart, "client");
    const group = search(t("subscriptions.group"), restart, "group");
    const rows = pagedTable({
      label: t("menu.subscriptions"),
      none: t("subscriptions.nobody"),
      key: (s) => `${s.clientid} ${s.topic}`,
      read: (number, limit) => api.get(`/subscriptions${api.query({
        page: number,
        limit,
        match_topic: topic.value.trim(),
        clientid: client.value.trim(),
        share_group: group.value.trim(),
        with_count: true,
      })}`),
      columns: [
        {
          title: t("clientid"),
          kind: "long",
          show: (s) => link(`clients/${encodeURIComponent(s.clientid)}`, s.clientid)
        },
        ...subscriptionColumns(),
        {title: t("node"), show: (s) => s.node ?? "–"},
      ],
    });
    page.root.append(
      h("section", {class: "panel"}, h("header", {}, h("div", {class: "filters"}, topic, client, group)),
        rows.element));
    page.every(5, rows.refresh);
  },
};
