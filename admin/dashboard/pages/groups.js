import * as api from "../lib/api.js";
import {meter} from "../lib/chart.js";
import {h, show} from "../lib/dom.js";
import {bounded, bytes, duration, number, when} from "../lib/format.js";
import {endGroupDialog} from "../lib/group_end.js";
import {groupCharts} from "../lib/history.js";
import {sizeColumn, topicColumn} from "../lib/messages.js";
import {t, textOr} from "../lib/text.js";
import {attempt, badge, button, check, code, confirm, dialog, facts, field, input, link, pagedTable, say, section, select, table} from "../lib/ui.js";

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

const pathOf = (subscription) => api.path`/shared_groups/${subscription}`;
const strategyName = (name) => textOr(`strategy.${name}`, name);
const members = (g) => g.online === g.member_count ?
  number(g.member_count) :
  t("groups.online", {online: g.online, all: g.member_count});

/* ---- the list */

function listPage(page) {
  const rows = pagedTable({
    label: t("menu.groups"),
    none: t("groups.none"),
    key: (g) => g.subscription,
    read: (number_, limit) => api.get(`/shared_groups?page=${number_}&limit=${limit}`),
    columns: [
      {
        title: t("subscription"),
        kind: "long",
        show: (g) =>
          [link(`groups/${encodeURIComponent(g.subscription)}`, code(g.subscription)),
           g.durable && [" ", badge(t("durable"), "blue")], g.paused && [" ", badge(t("groups.paused"), "bad")]]
      },
      {title: t("strategy"), show: (g) => strategyName(g.strategy)},
      {title: t("groups.members"), kind: "number", show: members},
      {title: t("queue.waiting"), kind: "number", show: (g) => g.durable || g.ending ? bounded(g, "depth") : "–"},
      {title: t("inflight"), kind: "number", show: (g) => g.durable ? number(g.inflight) : "–"},
      {
        title: t("groups.oldest"),
        kind: "number",
        show: (g) => g.unfinished > 0 ? duration(g.oldest_age * 1000) : "–"
      },
      {
        title: t("groups.dead"),
        kind: "number",
        show: (g) => g.dead_letters_stored > 0 ?
          link(`letters/${encodeURIComponent(g.subscription)}`, number(g.dead_letters_stored)) : "–"
      },
    ],
  });
  page.aside(
    api.mayChange() &&
    button(
      t("policy.new"),
      () => policyDialog(NEW, (name) => location.hash = `#/groups/${encodeURIComponent(name)}`),
      {kind: "primary", icon: "plus"}));
  page.root.append(h("p", {class: "lead"}, t("groups.about")), h("section", {class: "panel"}, rows.element));
  page.every(3, rows.refresh);
}

/* ---- one group */

/**
 * The group's policy; `group` has at least {subscription, policy, setting}. What
 * was not changed here stays as more general policies have it.
 */
function policyDialog(group, done) {
  const {policy} = group;
  const subscription = input({value: group.subscription, required: true, placeholder: "$share/workers/jobs"});
  const numbers = Object.fromEntries(NUMBERS.map(
    (name) => [name, input({type: "number", min: 0, ...RANGES[name], value: policy[name], required: true})]));
  const strategy = select(STRATEGIES.map((s) => [s, strategyName(s)]), {value: policy.strategy});
  const overflow = select(OVERFLOWS.map((o) => [o, t(`overflow.${o}`)]), {value: policy.overflow});
  const deadLetter = input({value: policy.dead_letter, pattern: "[^ +#]*"});
  const declared = check(t("policy.declared"), {checked: policy.declared});
  const onMaxAge = select(MAX_AGE_ACTIONS.map((a) => [a, t(`on_max_age.${a}`)]), {value: policy.on_max_age});
  const jobProperties = check(t("policy.job_properties"), {checked: policy.job_properties});
  const history = check(t("policy.history"), {checked: policy.history});
  const ordered = check(t("policy.ordered"), {checked: policy.ordered});
  const fair = check(t("policy.fair"), {checked: policy.fair});
  const key = input({value: policy.key, pattern: "[^ ]*"});
  const wanted = () => ({
    history: history.querySelector("input").checked,
    ordered: ordered.querySelector("input").checked,
    fair: fair.querySelector("input").checked,
    key: key.value,
    on_max_age: onMaxAge.value,
    job_properties: jobProperties.querySelector("input").checked,
    strategy: strategy.value,
    overflow: overflow.value,
    dead_letter: deadLetter.value,
    declared: declared.querySelector("input").checked,
    ...Object.fromEntries(NUMBERS.map((name) => [name, Number(numbers[name].value)])),
  });
  dialog({
    title: group.subscription || t("policy.new"),
    wide: true,
    body: [
      group.subscription ? null : field(t("subscription"), subscription),
      field(t("strategy"), strategy, t("strategy.hint")),
      declared,
      jobProperties,
      history,
      ordered,
      fair,
      h("div", {class: "form"}, NUMBERS.map((name) => field(t(`policy.${name}`), numbers[name])),
        field(t("policy.overflow"), overflow), field(t("policy.on_max_age"), onMaxAge),
        field(t("policy.dead_letter"), deadLetter), field(t("policy.key"), key)),
      h("small", {}, t("policy.zero")),
    ],
    action: t("save"),
    submit: () => {
      const changed = Object.entries(wanted()).filter(([name, value]) => value !== policy[name]);
      const body = {...group.setting, declared: wanted().declared, ...Object.fromEntries(changed)};
      delete body.paused;  // the node keeps it, and it may have changed since
      return attempt(() => api.change(pathOf(subscription.value), body), t("saved"))
        .then((well) => well && done(subscription.value));
    },
  });
}

const NEW = {
  subscription: "",
  policy: {
    strategy: "round_robin",
    overflow: "reject",
    dead_letter: "",
    declared: true,
    max_messages: 0,
    max_age_s: 0,
    max_deliveries: 0,
    ack_timeout_s: 0,
    retry_min_s: 0,
    retry_max_s: 0,
    grace_s: 0,
    linger_s: 0,
    prefetch: 0,
    priority: 0,
    max_inflight: 0,
    max_inflight_per_key: 0,
    ordered: false,
    fair: false,
    key: "",
    rate_messages: 0,
    rate_period_s: 1,
    on_max_age: "drop",
    job_properties: false,
    history: false,
  },
};

const drain = (group, done) => confirm(
  t("drain"), t("drain.ask", {n: group.depth_bound ? bounded(group, "depth") : group.depth}), t("drain"),
  () => attempt(() => api.post(`${pathOf(group.subscription)}/drain`, {}), t("drain.done")).then(done));

/** Sends a retry or a deletion, and reports how many messages it has reached. */
const changeJobs = (request, outcome, done) => attempt(async () => {
  const answer = await request();
  say(answer.pending ? t("jobs.pending") : t(`jobs.${outcome}`, {n: answer[outcome]}), "good");
}).then(done);

function jobActions(subscription, message, done) {
  const path = pathOf(subscription) + api.path`/messages/${message.msgid}`;
  const retry = () => changeJobs(() => api.post(`${path}/retry`), "retried", done);
  const remove = () => confirm(
    t("jobs.delete"), t("letters.delete.ask", message), t("delete"),
    () => changeJobs(() => api.remove(path), "deleted", done));
  return [
    message.retry_at && button(t("jobs.retry"), retry, {kind: "quiet"}),
    button(t("delete"), remove, {kind: "quiet"}),
  ];
}

function groupState(g) {
  if (g.ending) return t("groupend.ending");
  if (!g.durable) return undefined;
  return g.paused ? badge(t("groups.paused"), "bad") : t("groups.running");
}

const groupFacts = (g) => facts([
  [t("state"), groupState(g)],
  [t("groupend.at"), g.ends_at ? when(g.ends_at) : undefined],
  [t("strategy"), strategyName(g.strategy)],
  [t("groups.members"), members(g)],
  [
    t("queue.waiting"),
    g.durable || g.ending ? t("traffic", {n: bounded(g, "depth"), bytes: bytes(g.bytes)}) : t("groups.transient")
  ],
  [t("groups.retrying"), g.retrying > 0 ? number(g.retrying) : undefined],
  [t("groups.oldest"), g.unfinished > 0 ? duration(g.oldest_age * 1000) : undefined],
  [t("inflight"), g.durable ? number(g.inflight) : undefined],
  [t("groups.delivered"), g.durable ? number(g.delivered) : undefined],
  [t("groups.redelivered"), g.durable ? number(g.redelivered) : undefined],
  [t("groups.dead"), link(`letters/${encodeURIComponent(g.subscription)}`, number(g.dead_letters_stored))],
  [t("history.dropped"), g.durable ? number(Object.values(g.dropped).reduce((a, b) => a + b, 0)) : undefined],
]);

/** The blocked and the largest keys. It is hidden while the group has none. */
function keysPanel(subscription) {
  const summary = h("p");
  const rows = table({
    label: t("groupkeys"),
    key: (k) => k.hash,
    columns: [
      {title: t("groupkeys.key"), kind: "long", show: (k) => code(k.key ?? k.hash)},
      {title: t("state"), show: (k) => k.blocked ? badge(t(`groupkeys.${k.blocked}`), "bad") : "–"},
      {title: t("queue.waiting"), kind: "number", show: (k) => number(k.depth)},
      {title: t("inflight"), kind: "number", show: (k) => number(k.inflight)},
      {
        title: t("clientid"),
        kind: "long",
        show: (k) => k.clientid ? link(`clients/${encodeURIComponent(k.clientid)}`, k.clientid) : "–"
      },
    ],
  });
  const element = section(t("groupkeys"), h("div", {}, summary, rows.element));
  element.hidden = true;
  const refresh = async () => {
    const {data, keys, blocked} = await api.get(`${pathOf(subscription)}/keys`);
    element.hidden = keys === 0;
    show(summary, t("groupkeys.summary", {keys: number(keys), blocked: number(blocked)}));
    rows.update(data);
  };
  return {element, refresh};
}

const errorColumn = {title: t("jobs.error"), kind: "long", show: (job) => job.error ?? "–"};

const heldJobs = (subscription) => pagedTable({
  label: t("jobs.held"),
  none: t("jobs.held.none"),
  limit: 10,
  key: (job) => job.job_id,
  read: (index, limit) => api.get(`${pathOf(subscription)}/inflight${api.query({page: index, limit})}`),
  columns: [
    topicColumn,
    {
      title: t("clientid"),
      kind: "long",
      show: (job) => [
        link(`clients/${encodeURIComponent(job.clientid)}`, job.clientid),
        job.state === "reserved" && [" ", badge(t("jobs.reserved"))],
      ]
    },
    {title: t("jobs.age"), kind: "number", show: (job) => duration(job.age * 1000)},
    {title: t("jobs.attempt"), kind: "number", show: (job) => number(job.attempt)},
    errorColumn,
  ],
});

function groupPage(page, subscription) {
  const about = h("div");
  const omitted = h("p");
  let group;
  const rows = table({
    label: t("groups.members"),
    none: t("groups.nomembers"),
    key: (m) => m.clientid,
    columns: [
      {
        title: t("clientid"),
        kind: "long",
        show: (m) =>
          [link(`clients/${encodeURIComponent(m.clientid)}`, m.clientid), m.leaving && [" ", badge(t("groups.leaving"))]]
      },
      {title: t("node"), show: (m) => m.node ?? badge(t("disconnected"))},
      {
        title: t("inflight"),
        show: (m) => m.inflight === null ? "–" : meter(m.inflight / m.most, number(m.inflight))
      },
      {title: t("groups.window"), kind: "number", show: (m) => m.window === null ? "–" : number(m.window)},
      {
        title: t("groups.delivered"),
        kind: "number",
        show: (m) => m.delivered === null ? "–" : number(m.delivered)
      },
      {
        title: t("groups.redelivered"),
        kind: "number",
        show: (m) => m.redelivered === null ? "–" : number(m.redelivered)
      },
    ],
  });
  const queue = pagedTable({
    label: t("groups.queue"),
    none: t("jobs.waiting.none"),
    limit: 10,
    key: (m) => m.msgid,
    read: (index, limit) => api.get(`${pathOf(subscription)}/messages${api.query({page: index, limit})}`),
    columns: [
      topicColumn,
      {title: t("published"), show: (m) => when(m.publish_at)},
      {title: t("jobs.retry_at"), show: (m) => m.retry_at ? when(m.retry_at) : "–"},
      errorColumn,
      sizeColumn,
      {title: "", kind: "actions", show: (m) => api.mayChange() && jobActions(subscription, m, refresh)},
    ],
  });
  const post = (verb) => api.post(`${pathOf(subscription)}/${verb}`);
  const pause = button(t("groups.pause"), () => attempt(() => post("pause")).then(refresh));
  const resume = button(t("groups.resume"), () => attempt(() => post("resume")).then(refresh));
  const retryAll = button(t("jobs.retry.all"), () => changeJobs(() => post("retry"), "retried", refresh));
  const move = button(t("groupend.move"), () => endGroupDialog(subscription, "move"));
  const remove = button(t("groupend.delete"), () => endGroupDialog(subscription, "delete"));
  pause.hidden = resume.hidden = retryAll.hidden = move.hidden = remove.hidden = true;
  const queuePanel = section(t("groups.queue"), queue.element);
  const held = heldJobs(subscription);
  const heldPanel = section(t("jobs.held"), held.element);
  const charts = groupCharts(subscription);
  const keys = keysPanel(subscription);
  const refresh = async () => {
    group = await api.get(pathOf(subscription));
    const most = Math.max(1, ...(group.members ?? []).map((m) => m.inflight ?? 0));
    show(about, groupFacts(group));
    rows.update((group.members ?? []).map((m) => ({...m, most})));
    omitted.hidden = !group.members_omitted;
    show(omitted, t("groups.omitted", {count: number(group.members_omitted ?? 0)}));
    pause.hidden = !group.durable || group.paused;
    resume.hidden = !group.paused;
    retryAll.hidden = !group.retrying;
    move.hidden = remove.hidden = group.member_count !== 0 || group.policy.declared;
    queuePanel.hidden = heldPanel.hidden = charts.element.hidden = !group.durable;
    if (group.durable) await Promise.all([queue.refresh(), held.refresh(), keys.refresh()]);
  };
  page.title(link("groups", t("menu.groups")), " / ", subscription);
  page.aside(api.mayChange() && [
    pause,
    resume,
    retryAll,
    button(t("policy"), () => policyDialog(group, refresh)),
    button(t("drain"), () => drain(group, refresh)),
    move,
    remove,
  ]);
  page.root.append(
    section("", about), charts.element, section(t("groups.members"), h("div", {}, omitted, rows.element)),
    heldPanel, keys.element, queuePanel);
  page.every(2, refresh);
  if (/^\$(queue|share\/[^/]+)\/./.test(subscription)) page.every(5, charts.refresh);  // not a policy scope
}

export default {
  group: "work",
  place: 1,
  icon: "groups",
  open(page) {
    if (page.args.length > 0) groupPage(page, page.args[0]);
    else listPage(page);
  },
};
