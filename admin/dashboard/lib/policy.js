// The dialog that declares a queue or edits a policy. An empty field stores nothing, and shows its default.
import * as api from "./api.js";
import {onThisPage} from "./clicks.js";
import {h, setText} from "./dom.js";
import {bytes, duration, number} from "./format.js";
import {quantity} from "./quantity.js";
import {t, textOr} from "./text.js";
import {attempt, check, dialog, field, input, select, settled} from "./ui.js";

/** @typedef {Record<string, string | number | boolean>} Policy */

const FLAG = {type: "checkbox"};
const NUMBER = {unit: "count"};
const SECONDS = {unit: "seconds"};
const SIZE = {unit: "size"};
const WORD = {type: "text", pattern: "[^ ]*"};

/** The attributes of each keyword's control, or its choices. */
const COMMON = {durable: ["true", "false"], ordered: FLAG, max_deliveries: NUMBER, ack_timeout_s: SECONDS, max_messages: NUMBER};
const OTHERS = {
  declared: FLAG,
  fair: FLAG,
  history: FLAG,
  job_properties: FLAG,
  latest_only: FLAG,
  keep_dead_letters: FLAG,
  redeliver_qos2: FLAG,
  allow_qos0: FLAG,
  strategy: ["round_robin", "random", "least_inflight", "local", "sticky", "hash_topic", "hash_clientid"],
  prefetch: {...NUMBER, max: 1024},
  priority: {...NUMBER, max: 2},
  retry_min_s: SECONDS,
  retry_max_s: SECONDS,
  on_reject: ["dead_letter", "retry"],
  max_bytes: SIZE,
  overflow: ["reject", "drop_oldest", "drop_newest"],
  linger_s: SECONDS,
  max_age_s: SECONDS,
  on_max_age: ["drop", "dead_letter"],
  grace_s: SECONDS,
  max_inflight: NUMBER,
  rate_messages: {...NUMBER, max: 1e9},
  rate_period_s: {...SECONDS, min: 1, max: 86400},
  key: WORD,
  max_inflight_per_key: NUMBER,
  tenant: {...WORD, maxlength: 64},
  dead_letter: {...WORD, pattern: "[^ +#]*"},
  dead_letter_max_age_s: SECONDS,
  dead_letter_max_bytes: SIZE,
};
const KEYWORDS = {...COMMON, ...OTHERS};
const UNNAMED = "$queue/#";  // a placeholder until a name is typed

/** @param {string} name */
export const strategyName = (name) => textOr(`strategy.${name}`, name);

/** @param {string} subscription true for $share and $share/NAME, whose policies apply to several queues */
export const isWideScope = (subscription) => /^\$share(\/[^/]+)?$/.test(subscription);

const pathOf = (subscription) => api.path`/shared_groups/${subscription}`;
const unless404 = (error) => {
  if (error.status !== 404) throw error;
};

/** The effective policy, with `draft` instead of the stored one. */
function predict(subscription, draft) {
  const words = draft && Object.entries(draft).map((pair) => pair.join("=")).join(" ");
  return api.get(api.path`/shared_policies/${subscription}` + (draft ? `?setting=${encodeURIComponent(words)}` : ""));
}

/** @returns {Promise<{name: string, exists: boolean, stored: Policy, effective: Policy, queue?: boolean}>} */
async function load(name) {
  const [group, predicted] = await Promise.all([api.get(pathOf(name)).catch(unless404), predict(name)]);
  return {name, exists: group !== undefined, stored: group?.setting ?? {}, effective: predicted.policy, queue: predicted.queue};
}

function defaultText(name, {policy, consumed_linger_s: consumed}) {
  const value = policy[name];
  if (Array.isArray(KEYWORDS[name])) return t(`${name}.${value}`);
  if (name === "linger_s" && policy.declared) return t("policy.forever");
  if (name === "linger_s" && consumed) return `${duration(value * 1000)} – ${duration(consumed * 1000)}`;
  if (name === "max_inflight_per_key" && !value && policy.ordered && !policy.strategy.startsWith("hash")) return "1";
  if (name === "key" && !value && policy.strategy === "hash_clientid") return t("clientid");
  if (!value) return textOr(`policy.zero.${name}`, t("policy.none"));
  if (typeof value === "string") return value;
  return name.endsWith("_s") ? duration(value * 1000) : name.endsWith("bytes") ? bytes(value) : number(value);
}

function controlOf(name) {
  const kind = KEYWORDS[name];
  if (kind === FLAG) {
    const element = check(t(`policy.${name}`));
    return {element, control: element.control};
  }
  const {unit, ...attributes} = kind;
  const control = Array.isArray(kind) ? select([["", t("policy.default")], ...kind.map((v) => [v, t(`${name}.${v}`)])]) :
    unit ? quantity(unit, attributes) : input(attributes);
  control.name = name;
  return {element: field(t(`policy.${name}`), control, textOr(`policy.hint.${name}`)), control};
}

/** The property of a keyword's control that has its value. */
const propertyOf = (name) => KEYWORDS[name] === FLAG ? "checked" : KEYWORDS[name].unit ? "amount" : "value";

/**
 * @param {boolean} declares a policy for one queue declares it, unless the user unticks that
 * @param {() => void} changed
 */
function policyForm(declares, changed) {
  const parts = Object.fromEntries(Object.keys(KEYWORDS).map((name) => [name, controlOf(name)]));
  const edited = new Set();
  for (const [name, {control}] of Object.entries(parts)) {
    for (const type of ["input", "change"]) control.addEventListener(type, () => edited.add(name) && changed());
  }
  const layout = (keywords) => {
    const of = (flags) => Object.keys(keywords).filter((name) => (keywords[name] === FLAG) === flags);
    return [of(true).map((name) => parts[name].element), h("div", {class: "form"}, of(false).map((name) => parts[name].element))];
  };
  const summary = h("summary");

  /** The value that a control shows until the user edits it. */
  function initial(name, {name: scope, stored, effective}) {
    if (KEYWORDS[name].unit) return stored[name];
    if (KEYWORDS[name] !== FLAG) return String(stored[name] ?? "");
    if (name === "declared" && declares && !isWideScope(scope)) return true;
    return stored[name] ?? effective[name] ?? false;
  }

  return {
    body: [layout(COMMON), h("details", {}, summary, h("div", {class: "body"}, layout(OTHERS)))],
    fill(state) {
      for (const [name, {control}] of Object.entries(parts)) {
        if (!edited.has(name)) control[propertyOf(name)] = initial(name, state);
      }
      parts.durable.control.disabled = state.name.startsWith("$queue/") && Boolean(state.queue);
      // For several queues, it would make each one store messages for ever. It is offered only for its removal.
      parts.declared.element.hidden = isWideScope(state.name) && !state.stored.declared;
      const n = Object.keys(OTHERS).filter((name) => name in state.stored && name !== "declared").length;
      setText(summary, t(n > 0 ? "policy.more.set" : "policy.more", {n}));
    },
    showDefaults(predicted, draft) {
      for (const [name, {control}] of Object.entries(parts).filter(([name]) => KEYWORDS[name] !== FLAG)) {
        // The default of durable depends on the QoS of the consumers.
        const text = name in draft || name === "durable" ? t("policy.default") : t("policy.default.is", {value: defaultText(name, predicted)});
        if (control.options) setText(control.options[0], text);
        else control.placeholder = text;
      }
    },
    /** The stored policy with the user's changes. */
    draft(state) {
      const draft = {...state.stored};
      delete draft.paused;  // the node keeps it
      // A policy for one queue declares it unless it says otherwise.
      if (!isWideScope(state.name)) draft.declared = initial("declared", state);
      for (const name of edited) {
        const {control, element} = parts[name];
        const value = control[propertyOf(name)];
        if (value === initial(name, state) || element.hidden || control.disabled) continue;
        if (value === "" || value === undefined || (name === "declared" && state.name === "$share")) delete draft[name];
        else draft[name] = name === "durable" ? value === "true" : value;
      }
      return draft;
    },
  };
}

/** A $queue, and a group with durable=true, are meant to store messages. */
const declaresShare = ({name, effective}, draft) =>
  name.startsWith("$share/") && !isWideScope(name) && draft.declared && !draft.durable && !effective.declared;

async function store({name, stored, effective}, draft) {
  const before = {...!isWideScope(name) && {declared: effective.declared ?? false}, ...stored, paused: undefined};
  if (Object.keys({...before, ...draft}).every((key) => before[key] === draft[key])) return;
  if (Object.keys(draft).length > 0) await api.change(pathOf(name), draft);
  else if ("paused" in stored) await api.change(pathOf(name), {paused: stored.paused});
  else await api.remove(pathOf(name));
}

/**
 * @param {string | undefined} subscription undefined asks for a name
 * @param {(subscription: string) => unknown} done
 */
export const policyDialog = (subscription, done) => attempt(async () => {
  const showDefaults = async () => {
    const [asked, draft] = [state, form.draft(state)];
    setText(warning, declaresShare(state, draft) ? t("policy.declares") : "");
    const predicted = await predict(state.name, draft).catch(() => undefined);  // saving reports the error
    if (predicted && asked === state && JSON.stringify(draft) === JSON.stringify(form.draft(state)))
      form.showDefaults(predicted, draft);
  };
  const form = policyForm(subscription === undefined, settled(showDefaults));
  const note = h("p", {class: "notice", role: "status"});
  const warning = h("p", {class: "notice", role: "status"});
  const showExisting = async () => {
    const found = await load(name.value).catch(() => undefined);
    if (found?.name !== name.value) return;
    state = found;
    form.fill(state);
    setText(note, state.exists ? t("policy.exists") : "");
    await showDefaults();
  };
  const name = input({value: subscription, required: true, placeholder: "$queue/jobs", onchange: showExisting});
  const save = async () => {
    const current = await load(name.value);
    await store(current, form.draft(current));
  };
  let state = subscription ?
    await onThisPage(load(subscription)) :
    {name: UNNAMED, stored: {}, effective: (await onThisPage(predict(UNNAMED, {}))).policy};
  form.fill(state);
  await onThisPage(showDefaults());
  dialog({
    title: subscription ?? t("policy.new"),
    wide: true,
    body: [
      subscription === undefined ? [field(t("subscription"), name, t("policy.name.hint")), note] :
                                   isWideScope(subscription) && h("p", {}, scopeText(subscription)),
      warning,
      form.body,
      h("small", {}, t("policy.empty")),
    ],
    action: t("save"),
    submit: () => attempt(save, t("saved")).then((saved) => saved && done(name.value)),
  });
});

/** @param {string} scope for which isWideScope() holds */
export const scopeText = (scope) => scope === "$share" ? t("policies.all") : t("policies.named", {scope});
