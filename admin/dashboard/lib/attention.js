// The overview's list of what needs attention. Each row links to the page that shows the cause.
import * as api from "./api.js";
import {h} from "./dom.js";
import {bounded, duration, number} from "./format.js";
import {t, textOr} from "./text.js";
import {badge, code, link, section, table} from "./ui.js";

const ALARMS_SHOWN = 6;
const CLIENTS_SHOWN = 3;
const CLIENT_BEHIND_MS = 10000;
const SINK_GROUP = /^\$share\/\$sink\.([^/]+)\//;

const pageOf = (page, name) => `${page}/${encodeURIComponent(name)}`;
const sinksPage = () => api.mayChange() ? "sinks" : "alarms";
const age = (seconds) => duration(seconds * 1000);

function causeOf(kind, subject) {
  if (/^(group_(stalled|ended|full|qos0)|qos2_unconfirmed)$/.test(kind)) return pageOf("groups", subject);
  if (kind === "consumer_silent") return pageOf("clients", subject);
  if (kind === "delayed_full" || kind === "delayed_held") return "delayed";
  if (kind === "dead_letters_at_risk") return "letters";
  if (kind.startsWith("sink_")) return sinksPage();
  return /^(node_|link_|cluster_|disk_|snapshot_|no_quorum|.*memory)/.test(kind) ? "nodes" : "alarms";
}

/** Several nodes often raise the same alarm. Dead letters have items of their own. */
function alarmItems(alarms) {
  const distinct = [...new Map(alarms.map((a) => [a.name, a])).values()]
    .filter((a) => !a.name.startsWith("dead_letters/"));
  const items = distinct.slice(0, ALARMS_SHOWN).map((alarm) => {
    const [kind, ...parts] = alarm.name.split("/");
    const subject = parts.join("/");
    return {
      key: alarm.name,
      severity: "bad",
      what: textOr(`alarm.${kind}`, kind),
      to: causeOf(kind, subject),
      subject: subject || alarms.filter((a) => a.name === alarm.name).map((a) => a.node).join(", "),
      detail: alarm.message,
    };
  });
  return [...items, ...more("alarms", "bad", distinct.length - items.length)];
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

function consumersOf(group) {
  if (group.paused) return t("attention.paused");
  if (SINK_GROUP.test(group.subscription)) return "";
  if (group.online === 0) return t("attention.noconsumer");
  return t("attention.consumers", {online: number(group.online), inflight: number(group.inflight)});
}

function backlogItems({groups, largest, oldest}) {
  const listed = new Map([...largest, ...oldest].map((g) => [g.subscription, g]));
  const items = [...listed.values()].map((group) => ({
    key: `backlog/${group.subscription}`,
    what: t("sinks.backlog"),
    to: pageOf("groups", group.subscription),
    subject: group.subscription,
    detail: [t("attention.backlog", {n: bounded(group, "unfinished"), age: age(group.oldest_age)}), " ", consumersOf(group)],
  }));
  return [...items, ...more("groups", "rust", groups - items.length)];
}

/** The backlog of a device that is offline is no trouble. */
const clientItems = (clients) => clients
  .filter((c) => c.node !== null && (c.silent_ms > 0 || c.timespan >= CLIENT_BEHIND_MS))
  .slice(0, CLIENTS_SHOWN)
  .map((client) => ({
    key: `client/${client.clientid}`,
    what: t("attention.client"),
    to: pageOf("clients", client.clientid),
    subject: client.clientid,
    detail: t("attention.backlog", {
      n: number(client.mqueue_len + client.inflight_cnt),
      age: duration(Math.max(client.timespan ?? 0, client.silent_ms ?? 0)),
    }),
  }));

function letterItems({dead_letters: queues, dead_letter_groups: groups}) {
  const items = queues.map(({subscription, count}) => ({
    key: `letters/${subscription}`,
    what: t("menu.letters"),
    to: pageOf("letters", subscription),
    subject: subscription,
    detail: t(subscription === "$delayed" ? "attention.unmatched" : "attention.letters", {n: number(count)}),
  }));
  return [...items, ...more("letters", "rust", groups - items.length)];
}

const lateItems = ({delayed_late: n, delayed_late_s: seconds}) => n === 0 ? [] : [{
  key: "late",
  what: t("attention.late"),
  to: "delayed",
  subject: t("menu.delayed"),
  detail: t("attention.late.detail", {n: number(n), age: age(seconds)}),
}];

/** Calls `changed` with "bad", "rust" or "good" after each refresh. */
export function attentionPanel(page, changed) {
  const rows = table({
    label: t("attention"),
    key: (item) => item.key,
    columns: [
      {title: t("attention.what"), kind: "whole", show: (item) => badge(item.what, item.severity ?? "rust")},
      {title: t("name"), kind: "long", show: (item) => link(item.to, code(item.subject))},
      {title: t("alarms.message"), kind: "long", show: (item) => item.detail},
    ],
  });
  const element = h("div", {class: "attention", hidden: true}, section(t("attention"), rows.element));
  const lists = {alarms: [], sinks: [], backlogs: [], clients: []};

  // Each list refreshes alone, so that alarms still appear when other routes need a quorum.
  const follow = (name, seconds, read) => page.every(seconds, async () => {
    lists[name] = await read();
    const items = Object.values(lists).flat();
    rows.update(items);
    element.hidden = items.length === 0;
    changed(items.some((item) => item.severity === "bad") ? "bad" : element.hidden ? "good" : "rust");
  });
  follow("alarms", 3, async () => alarmItems((await api.get("/alarms?limit=1000")).data));
  follow("backlogs", 3, async () => {
    const answer = await api.get("/backlogs");
    return [...lateItems(answer), ...backlogItems(answer), ...letterItems(answer)];
  });
  follow("clients", 15, async () => clientItems((await api.get("/slow_subscriptions")).data));
  if (api.mayChange()) follow("sinks", 10, async () => sinkItems((await api.get("/sinks")).data));
  return element;
}
