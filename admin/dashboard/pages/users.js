import * as api from "../lib/api.js";
import {h} from "../lib/dom.js";
import {LOCKED_OUT, readTenants, tenantCell, tenantField} from "../lib/tenants.js";
import {t} from "../lib/text.js";
import {attempt, button, confirm, dialog, field, input, localTable, passwordOwner, select} from "../lib/ui.js";

const ROLES = ["administrator", "viewer", "monitor", "publisher"];

const pathOf = (user) => api.path`/users/${user.username}`;

/** Only a tenant with topics limits a user. */
function tenantChoice(tenants, user) {
  const chosen = user?.locked_out ? LOCKED_OUT : user?.tenant;
  return tenantField(tenants.filter(({name, topics}) => topics.length > 0 || name === chosen), chosen);
}

/** For a new user, or to change one. `tenant` is a tenantField(). */
export function userDialog(user, refresh, tenant) {
  const name = input({name: "username", required: true, maxlength: 64, autocomplete: "off"});
  const password = input({name: "password", type: "password", autocomplete: "new-password", required: true});
  const about = input({name: "description", value: user?.description ?? ""});
  const role = select(ROLES.map((r) => [r, t(`role.${r}`)]), {value: user?.role ?? "viewer"});
  const values = () => ({description: about.value, role: role.value});
  // Only what was edited is sent, so that a role that was revoked meanwhile does not return.
  const shown = user ? values() : {};
  const change = () => Object.fromEntries(Object.entries(values()).filter(([key, value]) => value !== shown[key]));
  const move = () => tenant.value() ? {tenant: tenant.value()} : {tenant: "", scoped: false};
  const update = () => api.change(pathOf(user), {...change(), ...tenant.isChanged() && move()});
  dialog({
    title: user?.username ?? t("users.new"),
    body: [
      user ? null : [field(t("name"), name), field(t("login.password"), password, t("password.hint"))],
      tenant.element,
      field(t("role"), role, t("users.roles")),
      field(t("users.about"), about),
    ],
    action: t("save"),
    submit: () =>
      attempt(
        () => user ?
          update() :
          api.post("/users", {username: name.value, password: password.value, tenant: tenant.value(), ...change()}),
        t("saved"))
        .then((well) => well && refresh()),
  });
}

function resetDialog(user) {
  const password = input({name: "password", type: "password", autocomplete: "new-password", required: true, minlength: 8});
  dialog({
    title: t("users.reset"),
    subject: user.username,
    body: [
      h("p", {}, t("users.reset.about")), passwordOwner(user.username), field(t("password.new"), password, t("password.hint")),
    ],
    action: t("users.reset"),
    submit: () => attempt(() => api.change(pathOf(user), {password: password.value}), t("password.changed")),
  });
}

const remove = (user, refresh) => confirm(
  t("users.delete"), t("users.delete.ask", {name: user.username}), t("delete"),
  () => attempt(() => api.remove(pathOf(user)), t("users.deleted")).then(refresh));

export default {
  group: "access",
  place: 4,
  icon: "users",
  needs: "GET /users",
  open(page) {
    let tenants = [];
    const rows = localTable({
      label: t("menu.users"),
      key: (u) => u.username,
      columns: [
        {
          title: t("name"),
          kind: "long",
          show: (u) => [u.username, u.description && h("small", {}, u.description)]
        },
        {title: t("role"), show: (u) => t(`role.${u.role}`)},
        {title: t("keys.tenant"), kind: "long", show: (u) => tenantCell(u, tenants)},
        {
          title: "",
          kind: "actions",
          show: (u) => u.username !== "admin" &&
            [
              button(t("change"), () => edit(u), {kind: "quiet"}),
              u.username !== api.userName() && button(t("users.reset"), () => resetDialog(u), {kind: "quiet"}),
              button(t("delete"), () => remove(u, refresh), {kind: "quiet"})
            ]
        },
      ],
    });
    const refresh = async () => {
      tenants = await readTenants();
      rows.update(await api.get("/users"));
    };
    const edit = (user) => attempt(async () => userDialog(user, refresh, tenantChoice(await readTenants(), user)));
    page.aside(button(t("users.new"), () => edit(undefined), {kind: "primary", icon: "plus"}));
    page.root.append(h("p", {class: "lead"}, t("users.lead")), h("section", {class: "panel"}, rows.element));
    page.every(10, refresh);
  },
};
