// Declared tenants: their dialog, and the tenant of a login.
import * as api from "./api.js";
import {h} from "./dom.js";
import {FieldError} from "./form.js";
import {quantity} from "./quantity.js";
import {t} from "./text.js";
import {attempt, badge, check, dialog, field, input, select} from "./ui.js";

/** @typedef {{name: string, topics: string[], users: string[], keys: string[], api_users: string[]}} Tenant */

const LISTS = ["topics", "users", "keys", "api_users"];
const LIMITS = {max_sessions: "count", max_memory: "size", max_disk: "size"};

/** @returns {Promise<Tenant[]>} */
export const readTenants = () => api.get("/tenants");

const lacksTopics = (tenants, name) => tenants.some((one) => one.name === name && one.topics.length === 0);

/**
 * @param {{tenant?: string, locked_out?: boolean}} login an API user or key
 * @param {Tenant[]} tenants
 */
export function tenantCell({tenant: name, locked_out}, tenants) {
  if (locked_out) {
    const cause = name ? t("tenants.locked.topics", {name}) : t("tenants.locked.gone");
    return [badge(t("tenants.locked"), "bad"), h("small", {}, cause)];
  }
  return name ? [name, lacksTopics(tenants, name) && h("small", {}, t("tenants.unlimited"))] : "–";
}

/** The choice that leaves a login locked out. No tenant has this name. */
export const LOCKED_OUT = " ";

/**
 * The choice of a login's tenant.
 * @param {Tenant[]} tenants
 * @param {string} [chosen] a name, or LOCKED_OUT
 */
export function tenantField(tenants, chosen = "") {
  const options = [
    ...chosen === LOCKED_OUT ? [[LOCKED_OUT, t("tenants.locked")]] : [],
    ["", t("tenants.none")], ...tenants.map(({name}) => [name, name]),
  ];
  const control = select(options, {name: "tenant", value: chosen});
  return {
    control,
    element: options.length > 1 && field(t("keys.tenant"), control, t("tenants.login.hint")),
    value: () => control.value || undefined,
    lacksTopics: () => lacksTopics(tenants, control.value),
    isChanged: () => control.value !== chosen,
  };
}

const linesOf = (area) => area.value.split("\n").map((line) => line.trim()).filter(Boolean);

/** Applies the user's additions and removals, so that a key that has joined meanwhile stays. */
const merge = (shown, edited, stored) => [...new Set([
  ...stored.filter((item) => edited.includes(item) || !shown.includes(item)),
  ...edited.filter((item) => !shown.includes(item)),
])];

/**
 * @param {Tenant | undefined} row undefined declares a new one
 * @param {() => unknown} done
 */
export function tenantDialog(row, done) {
  const tenant = row && {...row};  // a refresh changes the row
  const name = input({required: true, maxlength: 64, pattern: "[A-Za-z0-9_.@\\-]+", value: tenant?.name});
  const lists = LISTS.map((key) => [key, h("textarea", {name: key, rows: 3, spellcheck: "false", value: tenant?.[key].join("\n")})]);
  const shown = lists.map(([, area]) => linesOf(area));
  const limits = Object.entries(LIMITS).map(([key, kind]) => [key, quantity(kind, {name: key, value: tenant?.[key] || undefined})]);
  const sharedNames = check(t("tenants.field.shared_names"), {checked: tenant?.shared_names});
  const save = async () => {
    const stored = (await readTenants()).find((one) => one.name === name.value);
    if (stored && !tenant) throw new FieldError(name, t("tenants.exists", stored));
    await api.change(api.path`/tenants/${name.value}`, Object.fromEntries([
      ...lists.map(([key, area], i) => [key, merge(shown[i], linesOf(area), stored?.[key] ?? shown[i])]),
      ...limits.map(([key, {amount = 0}]) => [key, amount]).filter(([key, amount]) => amount !== (tenant?.[key] || 0)),
      ...sharedNames.control.checked === Boolean(tenant?.shared_names) ? [] : [["shared_names", sharedNames.control.checked]],
    ]));
  };
  const fields = (controls) => controls.map(([key, control]) => field(t(`tenants.field.${key}`), control));
  const [topics, ...members] = fields(lists);
  dialog({
    title: tenant?.name ?? t("tenants.new"),
    wide: true,
    body: [
      !tenant && field(t("name"), name),
      topics, h("small", {}, t("tenants.topics.hint")),
      h("div", {class: "form"}, members), h("small", {}, t("tenants.members.hint")),
      h("div", {class: "form"}, fields(limits)), h("small", {}, t("tenants.limits.hint")),
      sharedNames,
    ],
    action: t("save"),
    submit: () => attempt(save, t("saved")).then((saved) => saved && done()),
  });
}
