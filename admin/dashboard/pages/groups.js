import * as api from "../lib/api.js";
import {meter} from "../lib/chart.js";
import {onThisPage} from "../lib/clicks.js";
import {h, patch, put} from "../lib/dom.js";
import {bounded, bytes, duration, number, when} from "../lib/format.js";
import {endGroupDialog} from "../lib/group_end.js";
import {groupsPanel, kindBadges, members} from "../lib/group_table.js";
import {effectivePolicy, waitBadge, waitRemedy} from "../lib/group_wait.js";
import {groupCharts} from "../lib/history.js";
import {findJobButton} from "../lib/job_lookup.js";
import {errorSummary, payloadColumn, topicColumn} from "../lib/messages.js";
import {may} from "../lib/permissions.js";
import {isWideScope, policyDialog, strategyName} from "../lib/policy.js";
import {policiesPanel} from "../lib/policy_table.js";
import {testJobDialog} from "../lib/publish.js";
import {t} from "../lib/text.js";
import {attempt, badge, button, code, confirm, facts, link, localTable, pagedTable, say, section, table} from "../lib/ui.js";

const mayConfigure = () => may("PUT /shared_groups/{subscription}");
const pathOf = (subscription) => api.path`/shared_groups/${subscription}`;

/* ---- the list */

function listPage(page) {
  const rows = groupsPanel({sort: "subscription"});
  const policies = may("GET /shared_policies") && policiesPanel();
  const saved = (name) => isWideScope(name) ? policies.refresh() : location.hash = `#/groups/${encodeURIComponent(name)}`;
  page.aside(mayConfigure() && button(t("policy.new"), () => policyDialog(undefined, saved), {kind: "primary", icon: "plus"}));
  put(page.root, h("p", {class: "lead"}, t("groups.about")), policies && policies.element, rows.element);
  page.every(3, rows.refresh);
  if (policies) page.every(15, policies.refresh);
}

/* ---- one group */

/** A purge up to a mark keeps later jobs, and also announced ones that have moved to disk since. */
async function reportPurge(subscription) {
  const n = await api.get(pathOf(subscription))
    .then(({depth = 0}) => depth, (error) => error.status === 404 ? 0 : undefined);  // a purge can end a queue
  if (n === 0) say(t("drain.done", {subscription}), "good");
  else say(t(n === undefined ? "drain.unchecked" : "drain.left", {n, subscription}), "warning");
}

/** With the queue's mark, it purges only the jobs that the question counts, also if it is confirmed twice. */
const drain = (subscription, done) => attempt(async () => {
  const {depth: n, purge_mark: until} = await onThisPage(api.get(pathOf(subscription)));
  if (!n) return say(t("jobs.waiting.none"));
  const path = `${pathOf(subscription)}/drain${api.query(until ? {until, max_messages: n} : {})}`;
  confirm(
    t("drain"), t(until ? "drain.ask" : "drain.ask.all", {n, subscription}), t("drain"),
    () => attempt(() => api.post(path, {}).then(() => reportPurge(subscription))).then(done));
});

/** Sends a retry or a deletion, and reports how many messages it has reached. */
const changeJobs = (request, outcome, done) => attempt(async () => {
  const answer = await request();
  say(answer.pending ? t("jobs.pending") : t(`jobs.${outcome}`, {n: answer[outcome]}), "good");
}).then(done);

function jobActions(subscription, message, done) {
  const path = pathOf(subscription) + api.path`/messages/${message.msgid}`;
  const retry = () => changeJobs(() => api.post(`${path}/retry`), "retried", done);
  const remove = () => confirm(
    t("jobs.delete"), t("letters.delete.ask", {...message, id: message.job_id ?? message.msgid}), t("delete"),
    () => changeJobs(() => api.remove(path), "deleted", done));
  return [
    message.retry_at && button(t("jobs.retry"), retry, {kind: "quiet"}),
    button(t("delete"), remove, {kind: "quiet"}),
  ];
}

function groupState(g) {
  if (g.ending) return t("groupend.ending");
  return waitBadge(g) ?? (g.durable && g.depth === 0 ? t("wait.none") : undefined);
}

const isUndeclared = (g) => g.durable && !g.ending && !g.policy.declared;

const lettersOf = (g) => link(`letters/${encodeURIComponent(g.subscription)}`, number(g.dead_letters_stored));

/** Only its policy or its dead letters exist. */
const absentFacts = (g) => facts([[t("state"), t("groups.absent")], [t("groups.dead"), lettersOf(g)]]);

/** These counters are neither stored nor replicated. */
const sinceStart = (n) => t("groups.since_start", {count: number(n)});

const groupFacts = (g) => facts([
  [t("state"), groupState(g)],
  [t("type"), g.ending ? undefined : kindBadges(g)],
  [t("groupend.at"), g.ends_at ? when(g.ends_at) : undefined],
  [t("strategy"), strategyName(g.strategy)],
  [t("groups.members"), members(g)],
  [
    t("queue.waiting"),
    t(g.durable || g.ending ? "traffic" : "groups.transient", {n: bounded(g, "depth"), bytes: bytes(g.bytes)})
  ],
  [t("groups.retrying"), g.retrying > 0 ? number(g.retrying) : undefined],
  [t("groups.oldest"), g.unfinished > 0 ? duration(g.oldest_age * 1000) : undefined],
  [t("inflight"), g.durable || g.unfinished > 0 ? number(g.inflight) : undefined],
  [t("groups.delivered"), g.durable ? sinceStart(g.delivered) : undefined],
  [t("groups.redelivered"), g.durable ? sinceStart(g.redelivered) : undefined],
  [t("groups.dead"), lettersOf(g)],
  [t("history.dropped"), g.durable ? sinceStart(Object.values(g.dropped).reduce((a, b) => a + b, 0)) : undefined],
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
    patch(summary, t("groupkeys.summary", {keys: number(keys), blocked: number(blocked)}));
    rows.update(data);
  };
  return {element, refresh};
}

const errorColumn = {title: t("jobs.error"), kind: "long", show: (job) => errorSummary(job) ?? "–"};

const heldJobs = (subscription) => pagedTable({
  name: "held",
  label: t("jobs.held"),
  none: t("jobs.held.none"),
  limit: 10,
  key: (job) => job.job_id,
  read: (index, limit) => api.get(`${pathOf(subscription)}/inflight${api.query({page: index, limit})}`),
  columns: [
    topicColumn(),
    payloadColumn,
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
  const policy = h("div");
  const omitted = h("p");
  const counted = h("p", {class: "quiet", hidden: true}, t("groups.members.since_start"));
  let group;
  const rows = localTable({
    name: "consumers",
    minor: true,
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
      topicColumn(),
      payloadColumn,
      {title: t("published"), show: (m) => when(m.publish_at)},
      {title: t("jobs.retry_at"), show: (m) => m.retry_at ? when(m.retry_at) : "–"},
      errorColumn,
      {title: "", kind: "actions", show: (m) => api.mayChange() && jobActions(subscription, m, refresh)},
    ],
  });
  const post = (verb) => api.post(`${pathOf(subscription)}/${verb}`);
  const pause = button(t("groups.pause"), () => attempt(() => post("pause")).then(refresh));
  const resumeNow = () => attempt(() => post("resume")).then(refresh);
  const resume = button(t("groups.resume"), () => group.setting?.paused ? resumeNow() : confirm(
    t("groups.resume"), t("groups.resume.ask", {subscription}), t("groups.resume"), resumeNow));
  const unexempt = button(t("groups.exempt.end"), resumeNow);
  const retryAll = button(t("jobs.retry.all"), () => changeJobs(() => post("retry"), "retried", refresh));
  const move = button(t("groupend.move"), () => endGroupDialog(group, "move"));
  const remove = button(t("groupend.delete"), () => endGroupDialog(group, "delete"));
  const testJob = button(t("publish.job"), () => testJobDialog(group));
  const findJob = findJobButton(subscription);
  findJob.hidden = true;
  testJob.hidden = pause.hidden = resume.hidden = unexempt.hidden = retryAll.hidden = move.hidden = remove.hidden = true;
  const queuePanel = section(t("groups.queue"), queue.element);
  const held = heldJobs(subscription);
  const heldPanel = section(t("jobs.held"), held.element);
  const charts = groupCharts(subscription);
  const keys = keysPanel(subscription);
  const refresh = async () => {
    group = await api.get(pathOf(subscription));
    const most = Math.max(1, ...(group.members ?? []).map((m) => m.inflight ?? 0));
    const mayUse = !group.counts_only;
    const isExempt = group.setting?.paused === false;
    const notes = [
      waitRemedy(group), isExempt && t("groups.exempt"), isUndeclared(group) && t("groups.undeclared.about"),
      !mayUse && t("groups.counts_only"),
    ];
    patch(about, [group.policy ? groupFacts(group) : absentFacts(group), notes.map((text) => text && h("p", {class: "remedy"}, text))]);
    patch(policy, effectivePolicy(group.policy ?? group.setting ?? {}, group.durable === false));
    rows.update((group.members ?? []).map((m) => ({...m, most})));
    counted.hidden = !group.members?.some((m) => m.delivered !== null);
    omitted.hidden = !group.members_omitted;
    patch(omitted, t("groups.omitted", {count: number(group.members_omitted ?? 0)}));
    pause.hidden = !mayUse || !group.durable || group.paused;
    testJob.hidden = !mayUse || (group.topic?.startsWith("$") ?? true);  // streams and events take no publish
    resume.hidden = !mayUse || !group.paused;
    unexempt.hidden = !mayUse || !isExempt;
    retryAll.hidden = !mayUse || !group.retrying;
    move.hidden = remove.hidden = group.member_count !== 0 || group.group.startsWith("$sink.");
    charts.element.hidden = !group.durable;
    findJob.hidden = !mayUse || !group.durable;
    queuePanel.hidden = heldPanel.hidden = !mayUse || !(group.durable || group.unfinished > 0);
    if (!queuePanel.hidden) await Promise.all([queue.refresh(), held.refresh(), keys.refresh()]);
  };
  page.title(link("groups", t("menu.groups")), " / ", subscription);
  page.aside(findJob, api.mayChange() && [
    pause,
    resume,
    unexempt,
    retryAll,
    testJob,
  ], mayConfigure() && [
    button(t("policy"), () => policyDialog(subscription, refresh)),
    button(t("drain"), () => drain(subscription, refresh)),
    move,
    remove,
  ]);
  page.root.append(
    section("", about), section(t("policy.effective"), policy), charts.element,
    section(t("groups.members"), h("div", {}, omitted, counted, rows.element)),
    heldPanel, keys.element, queuePanel);
  page.every(2, refresh);
  page.every(5, charts.refresh);
}

export default {
  group: "daily",
  place: 5,
  icon: "groups",
  needs: "GET /shared_groups",
  open(page) {
    if (page.args.length > 0 && !isWideScope(page.args[0])) groupPage(page, page.args[0]);
    else listPage(page);
  },
};
