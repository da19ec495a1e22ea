// The dialog that declares a group or edits its policy.
import * as api from "./api.js";
import {h, setText} from "./dom.js";
import {t, textOr} from "./text.js";
import {attempt, check, dialog, field, input, select} from "./ui.js";

const STRATEGIES =
  ["round_robin", "random", "least_inflight", "local", "sticky", "hash_topic", "hash_clientid"];

const NUMBERS = [
  "max_messages", "max_age_s", "max_deliveries", "ack_timeout_s", "retry_min_s", "retry_max_s", "grace_s",
  "linger_s", "prefetch", "priority", "max_inflight", "max_inflight_per_key", "rate_messages", "rate_period_s"
];
const RANGES = {
  prefetch: {max: 1024},
  priority: {max: 2},
  rate_messages: {max: 1e9},
  rate_period_s: {min: 1, max: 86400},
};
const MAX_AGE_ACTIONS = ["drop", "dead_letter"];
const OVERFLOWS = ["reject", "drop_oldest", "drop_newest"];
const FLAGS = ["declared", "durable", "job_properties", "history", "ordered", "fair"];

const DEFAULTS = {
  ...Object.fromEntries([...NUMBERS.map((name) => [name, 0]), ...FLAGS.map((name) => [name, false])]),
  strategy: "round_robin",
  overflow: "reject",
  on_max_age: "drop",
  rate_period_s: 1,
  dead_letter: "",
  key: "",
  tenant: "",
};

/** @param {string} name */
export const strategyName = (name) => textOr(`strategy.${name}`, name);

const pathOf = (subscription) => api.path`/shared_groups/${subscription}`;
const find = (subscription) => api.get(pathOf(subscription)).catch((error) => {
  if (error.status !== 404) throw error;
});

function valueOf(control) {
  if (control.type === "checkbox") return control.checked;
  return control.type === "number" ? Number(control.value) : control.value;
}

function policyForm() {
  const strategy = select(STRATEGIES.map((s) => [s, strategyName(s)]));
  const flags = FLAGS.map((name) => check(t(`policy.${name}`)));
  const fields = Object.entries({
    ...Object.fromEntries(NUMBERS.map((name) => [name, input({type: "number", min: 0, ...RANGES[name], required: true})])),
    overflow: select(OVERFLOWS.map((o) => [o, t(`overflow.${o}`)])),
    on_max_age: select(MAX_AGE_ACTIONS.map((a) => [a, t(`on_max_age.${a}`)])),
    dead_letter: input({pattern: "[^ +#]*"}),
    key: input({pattern: "[^ ]*"}),
    tenant: input({maxlength: 64}),
  });
  const controls = [["strategy", strategy], ...FLAGS.map((name, i) => [name, flags[i].control]), ...fields];
  const edited = new Set();
  for (const [name, control] of controls) {
    for (const type of ["input", "change"]) control.addEventListener(type, () => edited.add(name));
  }
  return {
    body: [
      field(t("strategy"), strategy, t("strategy.hint")),
      flags,
      h("div", {class: "form"}, fields.map(([name, control]) => field(t(`policy.${name}`), control))),
      h("small", {}, t("policy.zero")),
    ],
    /** Shows a policy in the controls that the user has not edited. */
    fill(policy) {
      for (const [name, control] of controls.filter(([name]) => !edited.has(name)))
        control[control.type === "checkbox" ? "checked" : "value"] = policy[name] ?? DEFAULTS[name];
    },
    /** A policy declares its group unless it says otherwise, so `declared` is always included. */
    changes: () => Object.fromEntries(controls
      .filter(([name]) => edited.has(name) || name === "declared").map(([name, control]) => [name, valueOf(control)])),
  };
}

/**
 * Saves only the fields that the user edits. The others stay as stored or inherited.
 * @param {{subscription: string, policy?: object, setting?: object} | undefined} group undefined asks for a name
 * @param {(subscription: string) => unknown} done
 */
export function policyDialog(group, done) {
  const form = policyForm();
  const note = h("p", {class: "notice", role: "status"});
  const showExisting = async () => {
    const asked = name.value;
    const found = await find(asked).catch(() => undefined);  // saving reports the error
    if (asked !== name.value) return;
    form.fill({...found?.setting, ...found?.policy, declared: true});
    setText(note, found?.subscription ? t("policy.exists") : "");
  };
  const name =
    input({value: group?.subscription, required: true, placeholder: "$share/workers/jobs", onchange: showExisting});
  const save = async () => {
    const body = {...(await find(name.value))?.setting, ...form.changes()};
    delete body.paused;  // the node keeps it
    await api.change(pathOf(name.value), body);
  };
  form.fill(group ? {...group.setting, ...group.policy} : {declared: true});
  dialog({
    title: group?.subscription ?? t("policy.new"),
    wide: true,
    body: [!group && [field(t("subscription"), name), note], form.body],
    action: t("save"),
    submit: () => attempt(save, t("saved")).then((saved) => saved && done(name.value)),
  });
}
