import {parameterAmong} from "../lib/address.js";
import {remedyOf, severityOf, summaryOf, titleOf} from "../lib/alarm.js";
import * as api from "../lib/api.js";
import {h} from "../lib/dom.js";
import {duration, when} from "../lib/format.js";
import {may, ownTenant} from "../lib/permissions.js";
import {t} from "../lib/text.js";
import {attempt, button, code, confirm, pagedTable, rememberedChoice} from "../lib/ui.js";

const nameOf = (alarm) =>
  h("div", {class: "alarm-name"}, titleOf(alarm), alarm.subject !== null && h("small", {}, code(alarm.subject)),
    ownTenant() === null && alarm.tenant && h("small", {}, t("tenants.own", {name: alarm.tenant})));

export default {
  group: "daily",
  place: 2,
  icon: "alarms",
  needs: "GET /alarms",
  count: async () =>
    (await api.get("/alarms?merged=true&limit=1000")).data.filter((a) => a.severity !== "notice").length,
  open(page) {
    let active = parameterAmong("active", [true, false]);
    const rows = pagedTable({
      label: t("menu.alarms"),
      none: t("alarms.none"),
      key: (a) => `${a.node} ${a.name} ${a.activate_at}`,
      read: (number, limit) => api.get(`/alarms${api.query({activated: active, merged: true, page: number, limit})}`),
      columns: [
        {title: t("alarms.severity"), kind: "whole", show: severityOf},
        {title: t("alarm"), kind: "long", show: nameOf},
        {title: t("alarms.message"), kind: "long", show: (a) => [summaryOf(a), remedyOf(a)]},
        {title: t("menu.nodes"), show: (a) => a.nodes.map((node) => h("div", {}, node))},
        {title: t("since"), show: (a) => when(a.activate_at)},
        {title: t("alarms.duration"), kind: "number", show: (a) => duration(a.duration)},
      ],
    });
    const forget = button(t("alarms.forget"), () => confirm(
      t("alarms.forget"), t("alarms.forget.ask"), t("alarms.forget"),
      () => attempt(() => api.remove("/alarms"), t("alarms.forgotten")).then(rows.restart)));
    const show = (now) => {
      active = now;
      forget.hidden = active || !may("DELETE /alarms");
      return rows.restart();
    };
    page.aside(
      rememberedChoice("active", t("state"), [[true, t("alarms.now")], [false, t("alarms.before")]], active, show), forget);
    forget.hidden = active || !may("DELETE /alarms");
    if (ownTenant() !== null) page.root.append(h("p", {class: "lead"}, t("alarms.team")));
    page.root.append(h("section", {class: "panel"}, rows.element));
    page.every(5, rows.refresh);
  },
};
