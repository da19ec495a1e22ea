import * as api from "../lib/api.js";
import {h, setText} from "../lib/dom.js";
import {when} from "../lib/format.js";
import {noMatch, readPage, sparingly, topicFilter} from "../lib/search.js";
import {t} from "../lib/text.js";
import {attempt, button, code, confirm, dialog, facts, fromBase64, pagedTable, payloadView, search} from "../lib/ui.js";

const SHOWN_BASE64_MAX = 4 * Math.ceil(2 ** 20 / 3);

async function open(topic) {
  const one = await api.get(api.path`/mqtt/retainer/message/${topic}`);
  dialog({
    title: topic,
    body: [
      facts(
        [[t("published"), when(one.publish_at)], [t("client"), one.from_clientid || "–"], ["QoS", one.qos]]),
      one.payload.length > SHOWN_BASE64_MAX ? h("p", {class: "quiet"}, t("payload.large")) :
                                              payloadView(fromBase64(one.payload)),
    ],
    wide: true,
  });
}

const remove = (topic, done) => confirm(
  t("retained.delete"), t("retained.delete.ask", {topic}), t("delete"),
  () =>
    attempt(() => api.remove(api.path`/mqtt/retainer/message/${topic}`), t("retained.deleted")).then(done));

export default {
  group: "messages",
  place: 3,
  icon: "retained",
  needs: "GET /mqtt/retainer/messages",
  open(page) {
    const filter = search(t("retained.filter"), () => rows.restart());
    const rows = pagedTable({
      label: t("menu.retained"),
      none: t("retained.none"),
      key: (m) => m.topic,
      read: (number, limit) =>
        readPage("/mqtt/retainer/messages", {page: number, limit, topic: topicFilter(filter.value)}, page.signal, true),
      updated: () => setText(rows.element.querySelector(".empty"), noMatch(filter.value, t("retained.none"))),
      columns: [
        {
          title: t("topic"),
          kind: "long",
          show: (m) =>
            h("button", {type: "button", class: "text", onclick: () => attempt(() => open(m.topic))},
              code(m.topic))
        },
        {title: "QoS", kind: "number", show: (m) => m.qos},
        {title: t("published"), show: (m) => when(m.publish_at)},
        {title: t("client"), kind: "long", show: (m) => m.from_clientid || "–"},
        {
          title: "",
          kind: "actions",
          show: (m) =>
            api.mayChange() && button(t("delete"), () => remove(m.topic, rows.refresh), {kind: "quiet"})
        },
      ],
    });
    page.root.append(
      h("section", {class: "panel"}, h("header", {}, h("div", {class: "filters"}, filter)), rows.element));
    page.every(5, sparingly(rows.refresh));
  },
};
