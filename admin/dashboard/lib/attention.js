// The overview's list of what needs attention. Each row links to the page that shows the cause.
import {action, colourOf, lettersPageOf, summaryOf, titleOf} from "./alarm.js";
import * as api from "./api.js";
import {h, setText} from "./dom.js";
import {bounded, duration, number} from "./format.js";
import {waitRemedy} from "./group_wait.js";
import {may, mayOpen, ownTenant} from "./permissions.js";
import {readPage} from "./search.js";
import {t} from "./text.js";
import {badge, code, link, section, table} from "./ui.js";

const ALARMS_SHOWN = 6;
const CLIENTS_SHOWN = 3;
const CLIENT_BEHIND_MS = 10000;
const UNMATCHED = "/mqtt/delayed/unmatched";
const SINK_GROUP = /^\$share\/\$sink\.([^/]+)\//;

const pageOf = (page, name) => `${page}/${encodeURIComponent(name)}`;
const targetOf = ({to}) => mayOpen(to.split("/")[0]) ? to : "alarms";
const age = (seconds) => duration(seconds * 1000);

function causeOf(kind, subject) {
  if (/^(group|queue)_/.test(kind) && subject) return pageOf("groups", subject);
  if (kind === "consumer_silent" || kind === "subscriber_stalled") return pageOf("clients", subject);
  if (kind === "delayed_full" || kind === "delayed_held") return "delayed";
  if (kind.startsWith("sink_")) return "sinks";
  if (kind.startsWith("tenant_")) return "tenants";
  return /^(node_|link_|cluster_|disk_|snapshot_|no_quorum|.*memory)/.test(kind) ? "nodes" : "alarms";
}

/** The most severe alarms come first. */
function alarmItems(alarms) {
  const items = alarms.slice(0, ALARMS_SHOWN).map((alarm) => ({
    key: `${alarm.node} ${alarm.name}`,
    name: alarm.name,
    severity: colourOf(alarm),
    what: titleOf(alarm),
    to: lettersPageOf(alarm) ?? causeOf(alarm.kind, alarm.subject),
    subject: alarm.subject ?? alarm.nodes.join(", "),
    detail: [summaryOf(alarm), action("alarms", "alarms.remedy")],
  }));
  const rest = alarms.slice(ALARMS_SHOWN);
  return rest.length === 0 ? items : [...items, ...more("alarms", colourOf(rest[0]), rest.length)];
}

const more = (page, severity, n) => n <= 0 ? [] : [
  {key: `more/${page}`, severity, what: t(`menu.${page}`), to: page, subject: t("attention.more", {n: number(n)})},
];

/** A sink that fails has an alarm. A paused one has none. */
const sinkItems = (sinks) => sinks.filter((sink) => sink.status.state === "paused").map((sink) => ({
  key: `sink/${sink.name}`,
  what: t("attention.sink"),
  to: "sinks",
  subject: sink.name,
  detail: t("attention.sink.paused", {n: bounded(sink.status, "backlog")}),
}));

/** A backlog is only a notice. The broker raises an alarm if it is trouble. */
function backlogItems({groups, largest, oldest}) {
  const listed = new Map([...largest, ...oldest].map((g) => [g.subscription, g]));
  const items = [...listed.values()].map((group) => ({
    key: `backlog/${group.subscription}`,
    severity: "blue",
    what: t("sinks.backlog"),
    to: pageOf("groups", group.subscription),
    subject: group.subscription,
    detail: [t("attention.backlog", {n: bounded(group, "unfinished"), age: age(group.oldest_age)}), " ", waitRemedy(group)],
  }));
  return [...items, ...more("groups", "blue", groups - items.length)];
}

/** The backlog of a device that is offline is no trouble. */
const clientItems = (clients) => clients
  .filter((c) => c.node !== null && (c.silent_ms > 0 || c.timespan >= CLIENT_BEHIND_MS))
  .slice(0, CLIENTS_SHOWN)
  .map((client) => ({
    key: `client/${client.clientid}`,
    severity: "blue",
    what: t("attention.client"),
    to: pageOf("clients", client.clientid),
    subject: client.clientid,
    detail: t("attention.backlog", {
      n: number(client.mqueue_len + client.inflight_cnt),
      age: duration(Math.max(client.timespan ?? 0, client.silent_ms ?? 0)),
    }),
  }));

const lateItems = ({delayed_late: n, delayed_late_s: seconds}) => n === 0 ? [] : [{
  key: "late",
  what: t("attention.late"),
  to: "delayed",
  subject: t("menu.delayed"),
  detail: t("attention.late.detail", {n: number(n), age: age(seconds)}),
}];

/** The alarm about this list is only for operators, because all tenants share it. */
const unmatchedItems = ({data}) => data.map((first) => ({
  key: "unmatched",
  what: t("menu.letters"),
  to: pageOf("letters", "$delayed"),
  subject: first.topic,
  detail: [t("attention.unmatched"), " ", action(pageOf("letters", "$delayed"), "alarms.letters")],
}));

const explains = (alarm, item) => (alarm.to === item.to && alarm.subject === item.subject) ||
  alarm.name === `sink_failing/${SINK_GROUP.exec(item.subject)?.[1]}`;

/** Calls `changed` with "bad", "rust" or "good" after each refresh, and `surveyed` with GET /backlogs. */
export function attentionPanel(page, changed, surveyed) {
  const rows = table({
    label: t("attention"),
    key: (item) => item.key,
    columns: [
      {title: t("attention.what"), kind: "whole", show: (item) => badge(item.what, item.severity ?? "rust")},
      {title: t("name"), kind: "long", show: (item) => link(targetOf(item), code(item.subject))},
      {title: t("alarms.message"), kind: "long", show: (item) => item.detail},
    ],
  });
  const element = h("div", {class: "attention", hidden: true}, section(t("attention"), rows.element));
  const lists = {alarms: [], unmatched: [], sinks: [], backlogs: [], clients: []};

  // Each list refreshes alone, so that alarms still appear when other routes need a quorum.
  const follow = (name, seconds, read) => page.every(seconds, async () => {
    lists[name] = await read();
    const explained = (item) => lists.alarms.some((alarm) => explains(alarm, item));
    const items = [...lists.alarms, ...Object.values(lists).flat().filter((item) => !explained(item))];
    rows.update(items);
    element.hidden = items.length === 0;
    const state = ["bad", "rust"].find((colour) => items.some((item) => (item.severity ?? "rust") === colour)) ?? "good";
    element.classList.toggle("healthy", state === "good");
    setText(element.querySelector("h2"), t(state === "good" ? "attention.notices" : "attention"));
    changed(state);
  });
  follow("alarms", 3, async () => alarmItems((await api.get("/alarms?merged=true&limit=1000")).data));
  if (may("GET /backlogs")) follow("backlogs", 3, async () => {
    const answer = await api.get("/backlogs");
    surveyed(answer);
    return [...lateItems(answer), ...backlogItems(answer)];
  });
  if (may("GET /slow_subscriptions"))
    follow("clients", 15, async () => clientItems((await api.get("/slow_subscriptions")).data));
  if (may("GET /sinks")) follow("sinks", 10, async () => sinkItems((await api.get("/sinks")).data));
  if (ownTenant() !== null && may(`GET ${UNMATCHED}`))
    follow("unmatched", 30, async () => unmatchedItems(await readPage(UNMATCHED, {limit: 1, payload: "none"}, page.signal)));
  return element;
}
