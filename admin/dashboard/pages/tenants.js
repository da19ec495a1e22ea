import * as api from "../lib/api.js";
import {h} from "../lib/dom.js";
import {bytes, number} from "../lib/format.js";
import {may, ownTenant} from "../lib/permissions.js";
import {readTenants, tenantDialog, tenantField} from "../lib/tenants.js";
import {t} from "../lib/text.js";
import {attempt, button, code, confirm, localTable, section} from "../lib/ui.js";
import {keyDialog} from "./keys.js";
import {userDialog} from "./users.js";

function resource(title, field, format) {
  const bound = (row) => row.bound[field] === null ? "" : h("small", {}, `/ ${format(row.bound[field])}`);
  return {title, kind: "number", show: (row) => [format(row.use[field]), bound(row)]};
}

const mayEdit = () => may("PUT /tenants/{name}");

function actions(tenant, refresh) {
  const choice = () => tenantField([tenant], tenant.name);
  const limited = () => tenant.topics.length > 0 ? [...tenant.keys, ...tenant.api_users] : [];
  const remove = () => confirm(
    t("tenants.delete"),
    [t("tenants.delete.ask", tenant), " ", limited().length > 0 && t("tenants.delete.logins", {names: limited().join(", ")})],
    t("delete"), () => attempt(() => api.remove(api.path`/tenants/${tenant.name}`), t("tenants.deleted")).then(refresh));
  return [
    button(t("change"), () => tenantDialog(tenant, refresh), {kind: "quiet"}),
    button(t("keys.new"), () => keyDialog(choice(), refresh), {kind: "quiet"}),
    tenant.topics.length > 0 && button(t("users.new"), () => userDialog(undefined, refresh, choice()), {kind: "quiet"}),
    button(t("delete"), remove, {kind: "quiet"}),
  ];
}

function declaredPanel(page) {
  const list = (key) => ({
    title: t(`tenants.field.${key}`),
    kind: "long",
    show: (tenant) => tenant[key].length === 0 ? "–" : tenant[key].map((item) => h("div", {}, code(item))),
  });
  const rows = localTable({
    name: "declared",
    label: t("tenants.declared"),
    none: t("tenants.declared.none"),
    key: (tenant) => tenant.name,
    columns: [
      {title: t("name"), kind: "long", show: (tenant) => tenant.name},
      ...["topics", "users", "keys", "api_users"].map(list),
      {title: "", kind: "actions", show: (tenant) => mayEdit() && actions(tenant, refresh)},
    ],
  });
  const refresh = async () => rows.update(await readTenants());
  page.aside(mayEdit() && button(t("tenants.new"), () => tenantDialog(undefined, refresh), {kind: "primary", icon: "plus"}));
  page.every(10, refresh);
  return section(t("tenants.declared"), rows.element);
}

export default {
  group: "access",
  place: 3,
  icon: "users",
  needs: "GET /tenant_usage",
  open(page) {
    const rows = localTable({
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
    if (may("GET /tenants")) page.root.append(declaredPanel(page));
    page.root.append(
      h("p", {class: "lead"}, t(ownTenant() === null ? "tenants.about" : "tenants.about.own")), section("", rows.element));
    page.every(5, async () => rows.update((await api.get("/tenant_usage")).data));
  },
};
