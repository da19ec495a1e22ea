import * as api from "../lib/api.js";
import {h} from "../lib/dom.js";
import {when} from "../lib/format.js";
import {t} from "../lib/text.js";
import {attempt, badge, button, code, confirm, dialog, field, input, pagedTable, select} from "../lib/ui.js";

const KINDS = ["clientid", "username", "peerhost", "clientid_re", "username_re", "peerhost_net"];
const LENGTHS_S = [600, 3600, 86400, 604800, 0];

/** `who` {as, who} is what to begin with. */
export function banDialog({as, who}, done) {
  const kind = select(KINDS.map((k) => [k, t(`ban.${k}`)]), {value: as});
  const whom = input({name: "who", value: who, required: true});
  const reason = input({name: "reason"});
  const length = select(LENGTHS_S.map((s) => [String(s), t(`ban.for.${s}`)]), {value: "86400"});
  dialog({
    title: t("ban"),
    body: [
      h("p", {}, t("ban.about")),
      h("div", {class: "form"}, field(t("ban.as"), kind), field(t("ban.length"), length)),
      field(t("ban.who"), whom),
      field(t("ban.reason"), reason),
    ],
    action: t("ban"),
    kind: "danger",
    submit: () =>
      attempt(
        () => api.post("/banned", {
          as: kind.value,
          who: whom.value,
          reason: reason.value,
          by: api.userName(),
          until: length.value === "0" ? "infinity" : Math.round(Date.now() / 1000) + Number(length.value),
        }),
        t("ban.done"))
        .then((well) => well && done()),
  });
}

const lift = (ban, done) => confirm(
  t("ban.lift"), t("ban.lift.ask", {who: ban.who}), t("ban.lift"),
  () => attempt(() => api.remove(api.path`/banned/${ban.as}/${ban.who}`), t("ban.lifted")).then(done));

export default {
  group: "access",
  place: 2,
  icon: "banned",
  needs: "GET /banned",
  open(page) {
    const rows = pagedTable({
      label: t("menu.banned"),
      none: t("ban.none"),
      key: (b) => `${b.as} ${b.who}`,
      read: (number, limit) => api.get(`/banned?page=${number}&limit=${limit}`),
      columns: [
        {title: t("ban.who"), kind: "long", show: (b) => [code(b.who), " ", badge(t(`ban.${b.as}`))]},
        {title: t("ban.reason"), kind: "long", show: (b) => b.reason || "–"},
        {title: t("ban.by"), show: (b) => b.by || "–"},
        {title: t("since"), show: (b) => when(b.at)},
        {title: t("ban.until"), show: (b) => b.until === "infinity" ? t("ban.for.0") : when(b.until)},
        {
          title: "",
          kind: "actions",
          show: (b) => api.mayChange() && button(t("ban.lift"), () => lift(b, rows.refresh), {kind: "quiet"})
        },
      ],
    });
    page.aside(
      api.mayChange() &&
      button(
        t("ban"), () => banDialog({as: "clientid", who: ""}, rows.refresh), {kind: "primary", icon: "plus"}));
    page.root.append(h("section", {class: "panel"}, rows.element));
    page.every(5, rows.refresh);
  },
};
