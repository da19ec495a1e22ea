// MQTT users that the cluster keeps, and what clients may do.
import {parameterAmong} from "../lib/address.js";
import * as api from "../lib/api.js";
import {h} from "../lib/dom.js";
import {FieldError} from "../lib/form.js";
import {formatRule, grantsNothing, parseRules} from "../lib/rules.js";
import {exactFirst} from "../lib/search.js";
import {t} from "../lib/text.js";
import {attempt, badge, button, check, code, confirm, dialog, field, input, pagedTable, passwordOwner, rememberedChoice, search, section} from "../lib/ui.js";

const DATABASE = "/authentication/password_based%3Abuilt_in_database";
const USERS = `${DATABASE}/users`;
const SOURCE = "/authorization/sources/built_in_database";
const RULES = `${SOURCE}/rules`;

/* ---- users */

const userPath = (user) => USERS + api.path`/${user.user_id}`;

/** For a new user, or to change one, whose password may stay. */
function userDialog(user, refresh) {
  const name = input({name: "user_id", required: true});
  const password = input({name: "password", type: "password", autocomplete: "new-password", required: !user});
  const superuser = check(t("logins.superuser.about"), {checked: user?.is_superuser});
  const box = superuser.querySelector("input");
  // Only what was edited is sent, so that a privilege that was revoked meanwhile does not return.
  const shown = box.checked;
  const said = () => ({
    ...(box.checked !== shown && {is_superuser: box.checked}),
    ...(password.value && {password: password.value}),
  });
  dialog({
    title: user?.user_id ?? t("users.new"),
    body: [
      user ? passwordOwner(user.user_id) : field(t("name"), name),
      field(t("login.password"), password, user && t("logins.password.stays")),
      superuser,
    ],
    action: t("save"),
    submit: () =>
      attempt(
        () => user
          ? api.change(userPath(user), said())
          : api.post(`${USERS}?check=true`, {user_id: name.value, ...said()}),
        t("saved"))
        .then((well) => well && refresh()),
  });
}

function removeUser(user, refresh) {
  const discard = check(t("logins.delete.discard"), {});
  const path = () => `${userPath(user)}?purge=true&discard=${discard.querySelector("input").checked}`;
  dialog({
    title: t("users.delete"),
    body: [h("p", {}, t("logins.delete.ask", {name: user.user_id})), discard],
    action: t("delete"),
    kind: "danger",
    submit: () => attempt(() => api.remove(path()), t("users.deleted")).then((well) => well && refresh()),
  });
}

const usersLike = (text) => ({
  key: (user) => user.user_id,
  all: (page, limit) => api.get(USERS + api.query({page, limit, like_user_id: text})),
  exact: async () => /^\.{0,2}$/.test(text) ? [] : api.get(userPath({user_id: text})).then((user) => [user], (error) => {
    if (error.status !== 404) throw error;
    return [];
  }),
});

function userTable() {
  const name = search(t("name"), () => rows.restart());
  const rows = pagedTable({
    label: t("menu.logins"),
    none: t("logins.none"),
    key: (u) => u.user_id,
    read: (page, limit) => exactFirst(usersLike(name.value.trim()), page, limit),
    columns: [
      {
        title: t("name"),
        kind: "long",
        show: (u) => [u.user_id, " ", u.is_superuser && badge(t("logins.superuser"))]
      },
      {
        title: "",
        kind: "actions",
        show: (u) => api.mayChange() &&
          [
            button(t("change"), () => userDialog(u, rows.refresh), {kind: "quiet"}),
            button(t("delete"), () => removeUser(u, rows.refresh), {kind: "quiet"}),
          ]
      },
    ],
  });
  return {...rows, name};
}

/* ---- rules: written as lines, "allow publish home/#" */

const KINDS = ["all", "users", "clients"];

const nameOf = (row) => row.username ?? row.clientid;

function save(kind, name, rules) {
  return kind === "all" ? api.post(`${RULES}/all`, {rules}) :
                          api.change(`${RULES}/${kind}` + api.path`/${name}`, {rules});
}

async function storedRules(kind, name) {
  try {
    return (await api.get(`${RULES}/${kind}` + (kind === "all" ? "" : api.path`/${name}`))).rules;
  } catch (error) {
    if (error.status !== 404) throw error;
    return [];
  }
}

const areSame = (a, b) => a.length === b.length && a.every((rule, i) => formatRule(rule) === formatRule(b[i]));

function rulesDialog(kind, row, refresh) {
  const shown = row.rules;  // a refresh changes the row
  const name = input({required: true, value: nameOf(row) ?? "", disabled: nameOf(row) !== undefined});
  const lines = h("textarea", {name: "rules", rows: 8, placeholder: "allow all home/${username}/#"});
  lines.value = shown.map(formatRule).join("\n");
  const parsed = () => {
    try {
      return parseRules(lines.value, shown);
    } catch (error) {
      throw new FieldError(lines, error.message);
    }
  };
  // Saving replaces all rules of a name, so the user must have seen them. Their order rules out a merge.
  // Rules that equal the new ones come from a request whose answer was lost.
  const store = async () => {
    const rules = parsed();
    const stored = await storedRules(kind, name.value);
    if (areSame(stored, shown) || areSame(stored, rules)) return save(kind, name.value, rules);
    if (kind !== "all" && !name.disabled) throw new FieldError(name, t("logins.rules.exist", {name: name.value}));
    await refresh();
    throw new FieldError(lines, t("logins.rules.changed"));
  };
  dialog({
    title: t("logins.rules"),
    subject: kind === "all" && t("logins.all"),
    body: [
      kind !== "all" && field(t(`logins.${kind}`), name),
      field(t("logins.rules"), lines, t("logins.rules.about"))
    ],
    action: t("save"),
    submit: () => attempt(store, t("saved")).then((well) => well && refresh()),
  });
}

const removeRules = (kind, row, refresh) => confirm(
  t("logins.rules.delete"), nameOf(row) ?? t("logins.all"), t("delete"),
  () => attempt(
          () => api.remove(`${RULES}/${kind}` + (kind === "all" ? "" : api.path`/${nameOf(row)}`)),
          t("logins.rules.deleted"))
          .then(refresh));

async function readRules(kind, page, limit) {
  const answer = await api.get(`${RULES}/${kind}` + api.query({page, limit}));
  return kind === "all" ? {data: page === 1 ? [answer] : [], meta: {count: 1}} : answer;
}

function ruleTable() {
  let kind = parameterAmong("kind", KINDS);
  const
    rows =
      pagedTable(
        {
          name: "rules",
          label: t("logins.rules"),
          none: t("logins.rules.none"),
          key: (row) => nameOf(row) ?? "",
          read: (page, limit) => readRules(kind, page, limit),
          columns:
            [
              {title: t("name"), show: (row) => nameOf(row) ?? t("logins.all")},
              {
                title: t("logins.rules"),
                kind: "long",
                show: (row) =>
                  row.rules.length === 0 ? "–" : row.rules.map((rule) => h("div", {}, code(formatRule(rule)), grantsNothing(rule) && h("p", {class: "warning"}, t("logins.rules.prefixed"))))
              },
              {
                title: "",
                kind: "actions",
                show: (row) => api.mayChange() &&
                  [
                    button(t("change"), () => rulesDialog(kind, row, rows.refresh), {kind: "quiet"}),
                    button(t("delete"), () => removeRules(kind, row, rows.refresh), {kind: "quiet"}),
                  ]
              },
            ],
        });
  const add =
    button(t("logins.rules.new"), () => rulesDialog(kind, {rules: []}, rows.refresh), {icon: "plus"});
  add.hidden = kind === "all" || !api.mayChange();
  const kinds = rememberedChoice(
    "kind", t("logins.rules"), KINDS.map((k) => [k, t(`logins.${k}`)]), kind, (chosen) => {
      kind = chosen;
      add.hidden = kind === "all" || !api.mayChange();
      rows.restart();
    });
  return {...rows, tools: h("div", {class: "filters"}, kinds, add)};
}

export default {
  group: "access",
  place: 1,
  icon: "logins",
  needs: "GET /authentication",
  open(page) {
    const users = userTable();
    const rules = ruleTable();
    page.aside(
      users.name,
      api.mayChange() &&
        button(t("users.new"), () => userDialog(undefined, users.refresh), {kind: "primary", icon: "plus"}));
    const disabled = h("p", {class: "notice", role: "status", hidden: true}, t("logins.disabled"));
    const rulesOff = h("p", {class: "notice", role: "status", hidden: true}, t("logins.rulesOff"));
    const checkEnabled = async () => {
      const [logins, source] = await Promise.all([api.get(DATABASE), api.get(SOURCE)]);
      disabled.hidden = logins.enable;
      rulesOff.hidden = source.enable || !logins.enable;
    };
    page.root.append(
      disabled, rulesOff, h("p", {class: "lead"}, t("logins.lead")), section("", users.element),
      h("section", {class: "panel"}, h("header", {}, h("h2", {}, t("logins.rules")), rules.tools),
        rules.element));
    page.every(10, () => Promise.all([users.refresh(), rules.refresh(), checkEnabled()]));
  },
};
