import * as api from "../lib/api.js";
import {h, show} from "../lib/dom.js";
import {when} from "../lib/format.js";
import {readTenants, tenantCell, tenantField} from "../lib/tenants.js";
import {t} from "../lib/text.js";
import {attempt, badge, button, check, code, confirm, dialog, facts, field, input, localTable, select} from "../lib/ui.js";

const ROLES = ["administrator", "viewer", "monitor", "publisher", "backup"];
const LIFETIMES_D = [0, 7, 30, 90, 365];

const pathOf = (key) => api.path`/api_key/${key.name}`;

/** The only time that the secret is told. */
const showSecret = (key) => dialog({
  title: t(key.rotating ? "keys.rotated" : "keys.made"),
  body: [
    h("p", {}, t("keys.once")),
    facts([[t("keys.key"), code(key.api_key)], [t("keys.secret"), code(key.api_secret)]]),
    h("pre", {class: "block"}, `curl -u '${key.api_key}:${key.api_secret}' ${api.base}api/v5/whoami`)
  ],
  wide: true,
});

/** `tenant` comes from tenantField(). */
export function keyDialog(tenant, refresh) {
  const name = input({required: true, maxlength: 64, pattern: "[A-Za-z0-9_\\-]+"});
  const about = input({maxlength: 256});
  const role = select([["", t("keys.role.choose")], ...ROLES.map((r) => [r, t(`role.${r}`)])], {required: true, value: ""});
  const unlimited = h("div", {});
  const askIfUnlimited = () => show(unlimited, tenant.lacksTopics() ? [check(t("keys.unlimited"), {required: true})] : []);
  tenant.control.addEventListener("change", askIfUnlimited);
  askIfUnlimited();
  const lifetime =
    select(LIFETIMES_D.map((d) => [String(d), d === 0 ? t("never") : t("unit.day", {n: d})]), {value: "90"});
  dialog({
    title: t("keys.new"),
    body: [
      field(t("name"), name, t("keys.name.hint")), field(t("keys.about"), about), tenant.element, unlimited,
      h("div", {class: "form"}, field(t("role"), role), field(t("keys.expires"), lifetime))
    ],
    action: t("keys.create"),
    submit: () => attempt(async () => {
      const days = Number(lifetime.value);
      const key = await api.post("/api_key", {
        name: name.value,
        desc: about.value,
        role: role.value,
        tenant: tenant.value(),
        scoped: tenant.lacksTopics() ? false : undefined,
        expired_at: days === 0 ? "infinity" : new Date(Date.now() + days * 86400e3).toISOString(),
      });
      showSecret(key);
      refresh();
    }),
  });
}

function rotationButton(key, refresh) {
  const rotate = () => confirm(
    t("keys.rotate"), t("keys.rotate.ask", {name: key.name}), t("keys.rotate"),
    () => attempt(async () => showSecret(await api.post(`${pathOf(key)}/rotate`, {}))).then(refresh));
  const retire = () => confirm(
    t("keys.retire"), t("keys.retire.ask", {name: key.name}), t("keys.retire"),
    () => attempt(() => api.post(`${pathOf(key)}/retire`, {}), t("saved")).then(refresh));
  return button(t(key.rotating ? "keys.retire" : "keys.rotate"), key.rotating ? retire : rotate, {kind: "quiet"});
}

const stateOf = (key) => key.expired ? badge(t("keys.expired"), "bad") :
  key.enable                         ? badge(t("keys.on"), "good") :
                                       badge(t("keys.off"));

export default {
  group: "access",
  place: 5,
  icon: "keys",
  needs: "GET /api_key",
  open(page) {
    let tenants = [];
    const rows = localTable({
      label: t("menu.keys"),
      none: t("keys.none"),
      key: (k) => k.name,
      columns: [
        {title: t("name"), kind: "long", show: (k) => [code(k.name), k.desc && h("small", {}, k.desc)]},
        {title: t("role"), show: (k) => t(`role.${k.role}`)},
        {title: t("keys.tenant"), kind: "long", show: (k) => tenantCell(k, tenants)},
        {title: t("state"), show: stateOf},
        {title: t("keys.created"), show: (k) => when(k.created_at)},
        {
          title: t("keys.expires"),
          show: (k) => k.expired_at === "infinity" ? t("never") : when(k.expired_at)
        },
        {
          title: "",
          kind: "actions",
          show: (k) =>
            [button(
               t(k.enable ? "keys.disable" : "keys.enable"),
               () => attempt(() => api.change(pathOf(k), {enable: !k.enable}), t("saved")).then(refresh),
               {kind: "quiet"}),
             rotationButton(k, refresh),
             button(
               t("delete"),
               () => confirm(
                 t("keys.delete"), t("keys.delete.ask", {name: k.name}), t("delete"),
                 () => attempt(() => api.remove(pathOf(k)), t("keys.deleted")).then(refresh)),
               {kind: "quiet"})]
        },
      ],
    });
    const refresh = async () => {
      tenants = await readTenants();
      rows.update(await api.get("/api_key"));
    };
    const create = () => attempt(async () => keyDialog(tenantField(await readTenants()), refresh));
    page.aside(button(t("keys.new"), create, {kind: "primary", icon: "plus"}));
    page.root.append(
      h("p", {class: "lead"}, t("keys.lead"), " ", h("a", {href: "api-docs"}, t("keys.docs"))),
      h("section", {class: "panel"}, rows.element));
    page.every(10, refresh);
  },
};
