import * as api from "../lib/api.js";
import {attentionPanel} from "../lib/attention.js";
import {memoryUsed, refusalNotice} from "../lib/capacity.js";
import {meter, sparkline, timeChart} from "../lib/chart.js";
import {h, patch, setText} from "../lib/dom.js";
import {bytes, compact, number, rate} from "../lib/format.js";
import {groupsPanel} from "../lib/group_table.js";
import {perSecond, pointsOf, spans, windowOf} from "../lib/history.js";
import {may, ownTenant, ownTopics} from "../lib/permissions.js";
import {t, textOr} from "../lib/text.js";
import {badge, choice, dot, empty, link, section, table} from "../lib/ui.js";
import {workFigures} from "../lib/work.js";

const LIVE_S = 180;
const EVERY_S = 2;

/**
 * What happened per second between two answers of GET /metrics, by node; null
 * where a node is new or began anew.
 */
function speeds(before, now) {
  const seconds = (now.at - before.at) / 1000;
  return new Map(now.nodes.map((node) => {
    const old = before.nodes.find((n) => n.node === node.node);
    const went = (name) => Math.max(0, node[name] - old[name]) / seconds;
    const same = old && node["bytes.received"] >= old["bytes.received"];
    return [
      node.node,
      same ? {
        received: went("messages.accepted" in old ? "messages.accepted" : "messages.received"),
        sent: went("messages.sent"),
        dropped: went("messages.dropped") + went("delivery.dropped"),
      } :
             null
    ];
  }));
}

const sum = (speedOf, what) => [...speedOf.values()].reduce((n, s) => n + (s?.[what] ?? 0), 0);

/* ---- the parts */

function flowPanel() {
  const series = [
    {name: t("flow.in"), color: "blue"},
    {name: t("flow.out"), color: "rust", down: true},
  ];
  const chart =
    timeChart({label: t("flow"), series, height: 250, format: (n) => t("persecond", {n: rate(n)})});
  const figures = series.map((s) => {
    const value = h("b", {}, "–");
    return {
      value,
      element:
        h("div", {}, h("span", {}, h("i", {class: s.color}), s.name), value,
          h("small", {}, t("messagespersecond")))
    };
  });
  const now = (received, sent) => {
    setText(figures[0].value, rate(received));
    setText(figures[1].value, rate(sent));
  };
  const element =
    h("section", {class: "panel flow", "aria-label": t("flow")},
      h("div", {class: "flow-now"}, figures.map((f) => f.element)), chart.element);
  return {element, chart, now};
}

function figuresStrip() {
  const wanted = [
    ["live_connections", "clients"],
    ["cluster_sessions", "clients"],
    ["subscriptions", "subscriptions"],
    ["shared_subscriptions", "groups"],
    ["topics", "topics"],
    ["retained_msg_count", "retained"],
    ...may("GET /backlogs") ? [] : [["delayed_msg_count", "delayed"]],
  ];
  const values = wanted.map(() => h("b", {}, "–"));
  const element =
    h("div", {class: "figures"},
      wanted.map(([name, to], i) => link(to, [h("span", {}, t(`figure.${name}`)), values[i]])));
  const update = (now) => wanted.forEach(([name], i) => setText(values[i], compact(now[name])));
  return {element, update};
}

function nodesPanel() {
  const sparks = new Map();
  const sparkOf = (node) => sparks.get(node) ?? sparks.set(node, sparkline("blue")).get(node);
  const rows = table({
    label: t("menu.nodes"),
    key: (n) => n.node,
    columns: [
      {
        title: t("node"),
        kind: "whole",
        show: (n) =>
          [dot(n.runs ? "good" : "bad", t(n.runs ? "running" : "stopped")), link("nodes", n.node),
           n.leads && [" ", badge(t("leader"), "rust")], !n.runs && [" ", badge(t("stopped"), "bad")]]
      },
      {title: t("traffic.title"), show: (n) => n.runs && sparkOf(n.node).element},
      {title: t("flow.in"), kind: "number", show: (n) => n.runs && rate(n.received)},
      {title: t("flow.out"), kind: "number", show: (n) => n.runs && rate(n.sent)},
      {title: t("connections"), kind: "number", show: (n) => n.runs && number(n.connections)},
      {title: t("memory"), kind: "number", show: (n) => n.runs && bytes(n.memory)},
    ],
  });
  const update = (nodes, speedOf) => rows.update(nodes.map((n) => {
    const known = speedOf.get(n.node);
    if (known) sparkOf(n.node).add(known.received + known.sent);
    return {
      node: n.node,
      runs: n.node_status === "running",
      leads: n.raft_role === "leader",
      received: known?.received,
      sent: known?.sent,
      connections: n.live_connections,
      memory: memoryUsed(n),
    };
  }));
  return {element: section(t("menu.nodes"), rows.element), update};
}

const DROP_METRIC =
  /^((messages|delivery)\.dropped\..*|packets\.publish\.auth_error|messages\.misaddressed)$/;

/** Why messages were dropped since the nodes started, the most frequent first. */
function dropsPanel() {
  const list = h("div", {class: "drops"});
  const update = (nodes) => {
    const totals = new Map();
    for (const node of nodes) {
      for (const [name, n] of Object.entries(node)) {
        if (DROP_METRIC.test(name) && n > 0) totals.set(name, (totals.get(name) ?? 0) + n);
      }
    }
    const rows = [...totals].sort(([, a], [, b]) => b - a);
    const most = rows[0]?.[1];
    patch(
      list,
      rows.length === 0 ?
        empty(t("drops.none")) :
        rows.map(
          ([name, n]) =>
            h("div", {}, h("span", {}, textOr(`drop.${name}`, name)), meter(n / most, number(n)))));
  };
  return {element: section(t("drops"), list), update};
}

const HISTORIES = [
  ["connections", "blue", (s) => s.live_connections],
  ["subscriptions", "blue", (s) => s.subscriptions],
  ["topics", "blue", (s) => s.topics],
  ["dropped", "red", perSecond("dropped")],
];

function historyCharts() {
  const charts = HISTORIES.map(
    ([name, color]) =>
      timeChart({label: t(`history.${name}`), series: [{name: t(`history.${name}`), color}], height: 110}));
  const element =
    h("div", {class: "quarters"}, charts.map((c, i) => section(t(`history.${HISTORIES[i][0]}`), c.element)));
  const update = (samples, span) =>
    charts.forEach((c, i) => c.update(pointsOf(samples, (s) => [HISTORIES[i][2](s)]), span));
  return {element, update};
}

/** How things stand: a colour and a sentence. */
function summary(nodes, members) {
  const all = nodes.length;
  const down = nodes.filter((n) => n.node_status !== "running").length;
  const leader = nodes.find((n) => n.raft_role === "leader");
  const voters = nodes.filter((n) => members.some((m) => m.voter && m.id === n.node_id));
  const running = voters.filter((n) => n.node_status === "running").length;
  if (running * 2 <= voters.length && down > 0) return ["bad", t("summary.noquorum", {down, all})];
  if (down > 0) return ["rust", t("summary.down", {down, all})];
  if (all === 1) return ["good", t("summary.one")];
  if (leader === undefined) return ["rust", t("summary.noleader", {all})];
  return ["good", t("summary.well", {all, leader: leader.node})];
}

/* ---- the page */

function teamPage(page) {
  const said = h("p", {class: "lead said", role: "status"});
  const unfinished = workFigures();
  const attention = attentionPanel(page, (state) => {
    said.dataset.state = state;
    setText(said, t(state === "good" ? "summary.team" : "summary.attention", {name: ownTenant()}));
  }, unfinished.update);
  page.aside(h("small", {class: "topics"}, t("tenants.limited", {topics: ownTopics().join(", ")})));
  page.root.append(said, attention, unfinished.element);
  if (!may("GET /shared_groups")) return;
  const groups = groupsPanel({sort: "depth", limit: 10});
  page.root.append(groups.element);
  page.every(5, groups.refresh);
}

export default {
  group: "daily",
  place: 1,
  icon: "overview",
  needs: "GET /alarms",
  open(page) {
    if (ownTenant() !== null) return teamPage(page);
    const unfinished = workFigures();
    const flow = flowPanel();
    const figures = figuresStrip();
    const nodesList = nodesPanel();
    const drops = dropsPanel();
    const histories = historyCharts();
    const said = h("p", {class: "lead said", role: "status"});
    const refusal = refusalNotice();
    const live = [];  // points of the last minutes
    const states = {nodes: "good", work: "good", sentence: ""};
    const showWorst = (change) => {
      const {nodes, work, sentence} = Object.assign(states, change);
      said.dataset.state = ["bad", "rust", "good"].find((state) => state === nodes || state === work);
      setText(said, work !== "good" && nodes === "good" ? `${t("summary.attention")} ${sentence}` : sentence);
    };
    const attention = attentionPanel(page, (work) => showWorst({work}), unfinished.update);
    let before;
    let span = 0;  // s; 0: live

    page.aside(choice(
      t("span"),
      [[0, t("span.live")], ...spans()],
      0, (seconds) => {
        span = seconds;
        drawHistory().catch(() => {});
        drawLive();
      }));
    page.root.append(
      refusal.element, said, attention, unfinished.element, flow.element, figures.element,
      h("div", {class: "columns"}, nodesList.element, drops.element),
      histories.element);

    function drawLive() {
      const to = Date.now();
      if (span === 0) flow.chart.update(live, {from: to - LIVE_S * 1000, to, gap: 25e3});
    }

    async function drawHistory() {
      const seconds = span || 3600;
      const samples = await api.get(`/monitor?latest=${seconds}`);
      const window = windowOf(samples, seconds);
      histories.update(samples, window);
      if (span > 0)
        flow.chart.update(pointsOf(samples, (s) => [perSecond("received")(s), perSecond("sent")(s)]), window);
      if (live.length === 0) {
        live.push(...pointsOf(samples, (s) => [perSecond("received")(s), perSecond("sent")(s)])
                    .filter((p) => p.at > window.to - LIVE_S * 1000));
      }
    }

    async function refresh() {
      const [counters, gauges, nodes, cluster] =
        await Promise.all(["/metrics", "/monitor_current", "/nodes", "/cluster"].map(api.get));
      const now = {at: Date.now(), nodes: counters};
      const speedOf = before ? speeds(before, now) : new Map();
      if (before) {
        const point = {at: now.at, values: [sum(speedOf, "received"), sum(speedOf, "sent")]};
        live.push(point);
        while (live[0].at < now.at - (LIVE_S + 10) * 1000) live.shift();
        flow.now(...point.values);
      } else {
        flow.now(gauges.received_msg_rate, gauges.sent_msg_rate);
      }
      before = now;
      figures.update(gauges);
      nodesList.update(nodes, speedOf);
      drops.update(counters);
      refusal.update(cluster);
      const [colour, sentence] = summary(nodes, cluster.members);
      showWorst({nodes: colour, sentence});
      drawLive();
    }

    page.every(10, drawHistory);
    page.every(EVERY_S, refresh, () => {
      showWorst({nodes: "rust", sentence: t("summary.unknown")});
      for (const figure of flow.element.querySelectorAll(".flow-now b")) setText(figure, "–");
      before = undefined;
    });
  },
};
