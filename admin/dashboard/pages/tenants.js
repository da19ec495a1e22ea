import * as api from "../lib/api.js";
import {h} from "../lib/dom.js";
import {bytes, number} from "../lib/format.js";
import {t} from "../lib/text.js";
import {table} from "../lib/ui.js";

function resource(title, field, format) {
  const bound = (row) => row.bound[field] === null ? "" : ` / ${format(row.bound[field])}`;
  return {title, kind: "number", show: (row) => format(row.use[field]) + bound(row)};
}

export default {
  group: "watch",
  place: 6,
  icon: "users",
  open(page) {
    const rows = table({
      label: t("menu.tenants"),
      key: (row) => `${row.kind}/${row.name}`,
      columns: [
        {title: t("keys.tenant"), kind: "long", show: (row) => row.name || t("tenants.anonymous")},
        {title: t("tenants.nearest"), show: (row) => `${row.percent} % (${row.nearest_bound})`},
        resource(t("tenants.sessions"), "sessions", number),
        resource(t("tenants.memory"), "memory_bytes", bytes),
        resource(t("tenants.backlog"), "backlog_bytes", bytes),
        resource(t("menu.delayed"), "delayed", number),
        resource(t("menu.retained"), "retained", number),
        {title: t("tenants.refusals"), kind: "number", show: (row) => number(row.refusals)},
      ],
    });
    page.root.append(
      h("p", {class: "lead"}, t("tenants.about")), h("section", {class: "panel"}, rows.element));
    page.every(5, async () => rows.update((await api.get("/tenant_usage")).data));
  },
};
