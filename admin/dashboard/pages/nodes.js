import * as api from "../lib/api.js";
import {backlogFacts, diskBudget, diskUsage, memoryUsage, refusalNotice} from "../lib/capacity.js";
import {meter} from "../lib/chart.js";
import {h, patch, show} from "../lib/dom.js";
import {duration, number, when} from "../lib/format.js";
import {addNodeDialog, backupDialog, memberButtons} from "../lib/membership.js";
import {quantity} from "../lib/quantity.js";
import {t} from "../lib/text.js";
import {attempt, badge, button, code, confirm, dialog, dot, facts, field, input, section, select, table,} from "../lib/ui.js";

const TYPES = ["tcp", "ws", "ssl", "wss"];

function handOver(node, refresh) {
  confirm(
    t("handover"), t("handover.ask", {node: node.node}), t("handover.do"),
    () => attempt(() => api.post("/cluster/transfer", {id: node.node_id}), t("handover.done")).then(refresh));
}

const evacuationOf = (node, what) => api.path`/load_rebalance/${node.node}/evacuation/` + what;

function evacuate(node, refresh) {
  const rate = quantity("count", {min: 1, max: 1000000, value: 500, required: true});
  const to = input({name: "redirect_to"});
  dialog({
    title: t("evacuate"),
    subject: node.node,
    body: [
      h("p", {}, t("evacuate.about")),
      field(t("evacuate.rate"), rate),
      field(t("evacuate.to"), to, t("evacuate.to.hint")),
    ],
    action: t("evacuate.do"),
    kind: "danger",
    submit: () => attempt(
                    () => api.post(evacuationOf(node, "start"), {
                      conn_evict_rate: rate.amount,
                      redirect_to: to.value,
                    }),
                    t("evacuate.done"))
                    .then((well) => well && refresh()),
  });
}

/** How far it is; what an administrator may do about it. */
function evacuation(node, {state, stats}, refresh) {
  const {initial_connected: all, current_connected: n} = stats;
  const over = state === "prohibiting";
  return h(
    "div", {class: "after"},
    over ? h("p", {}, t("evacuate.over")) : meter(n / Math.max(all, 1), t("evacuate.left", {n, all})),
    api.mayChange() &&
      h("p", {class: "after"},
        button(
          t("evacuate.stop"),
          () =>
            attempt(() => api.post(evacuationOf(node, "stop"), {}), t("evacuate.stopped")).then(refresh))));
}

/** One node; `lag` is how many log entries it is behind. */
function nodeCard(node, member, lag, leaving, alone, refresh) {
  const runs = node.node_status === "running";
  const leads = node.raft_role === "leader";
  const changing = member?.state && member.state !== "active";
  const absent = member?.linked ? t("notserving") : t("stopped");
  const role = changing ? badge(t(`member.${member.state}`), "blue") : !runs ? badge(absent, "bad") :
    leaving          ? badge(t("evacuating"), "blue") :
                       badge(t(`role.${member?.role === "replica" ? "replica" : node.raft_role}`), leads && "rust");
  const fault = member?.data && member.data !== "ok" && badge(t(`data.${member.data}`), "bad");
  const mayLead = runs && !fault && !leads && !leaving && member?.voter && api.mayChange();
  const mayEmpty = runs && !leaving && member && api.mayChange();
  const mayResize = member && !alone && api.mayChange();
  return h(
    "section", {class: "panel", "data-node": node.node, "data-key": node.node, "aria-label": node.node},
    h("header", {}, h("h2", {}, runs ? dot("good", t("running")) : dot("bad", absent), node.node),
      fault || role),
    runs ? facts([
      [t("uptime"), duration(node.uptime)],
      [t("version"), node.version],
      [t("connections"), number(node.live_connections)],
      [t("memory"), memoryUsage(node)],
      [t("disk"), diskUsage(node)],
      [t("disk.budget"), diskBudget(node)],
      [t("load"), t("load.of", {load: node.load1.toFixed(2), workers: node.workers})],
      [t("term"), number(node.term)],
      [t("applied"), number(node.applied_index)],
      [t("lag"), lag === 0 ? t("lag.none") : t("lag.entries", {n: lag})],
      [t("address"), member && code(member.address)],
    ]) :
           h("p", {class: "quiet"}, member?.linked ? t("notserving.about") : t("stopped.about")),
    leaving && evacuation(node, leaving, refresh),
    (mayLead || mayEmpty || mayResize) &&
      h("p", {class: "after filters", "data-key": "actions"}, mayLead && button(t("handover"), () => handOver(node, refresh)),
        mayEmpty && button(t("evacuate"), () => evacuate(node, refresh)),
        mayResize && memberButtons(member, refresh)));
}

const act = (listener, action, refresh) =>
  attempt(
    () => api.post(api.path`/listeners/${listener.id}/${action}?node=${listener.node}`, {}),
    t(`listener.${action}.done`))
    .then(refresh);

function addListener(node, refresh) {
  const name = input({required: true, maxlength: 24, pattern: "[A-Za-z0-9_.@\\-]+"});
  const bind = input({name: "bind", required: true});
  const type = select(TYPES.map((one) => [one, one]), {value: "tcp"});
  dialog({
    title: t("listener.add"),
    body: [
      h("p", {}, t("listener.add.about", {node})),
      h("div", {class: "form"}, field(t("type"), type), field(t("name"), name)),
      field(t("address"), bind, t("listener.add.bind.hint")),
    ],
    action: t("listener.add"),
    submit: () => attempt(
                    () => api.post(
                      api.path`/listeners?node=${node}`, {type: type.value, name: name.value, bind: bind.value}),
                    t("listener.add.done"))
                    .then((good) => {
                      refresh();
                      return good;
                    }),
  });
}

const removeListener = (listener, refresh) => confirm(
  t("listener.remove"), t("listener.remove.ask", listener), t("listener.remove"),
  () =>
    attempt(() => api.remove(api.path`/listeners/${listener.id}?node=${listener.node}`), t("listener.remove.done"))
      .then(refresh));

function switchOf(listener, refresh) {
  if (!api.mayChange()) return null;
  if (listener.source === "api") return button(t("listener.remove"), () => removeListener(listener, refresh));
  if (!listener.status.running) return button(t("listener.start"), () => act(listener, "start", refresh));
  return button(
    t("listener.stop"),
    () => confirm(
      t("listener.stop"), t("listener.stop.ask", listener), t("listener.stop"),
      () => act(listener, "stop", refresh)));
}

function listenersTable(refresh) {
  const rows = table({
    label: t("listeners"),
    key: (l) => l.node + l.id + l.bind,
    columns: [
      {title: t("name"), show: (l) => l.name},
      {title: t("type"), show: (l) => badge(l.type)},
      {title: t("address"), show: (l) => code(l.bind)},
      {title: t("connections"), kind: "number", show: (l) => number(l.status.current_connections)},
      {
        title: t("most"),
        kind: "number",
        show: (l) => l.status.max_connections === "infinity" ? "∞" : number(l.status.max_connections)
      },
      {
        title: t("state"),
        show: (l) =>
          badge(t(l.status.running ? "running" : "listener.stopped"), l.status.running ? "good" : "bad")
      },
      {title: "", kind: "actions", show: (l) => switchOf(l, refresh)},
    ],
  });
  return rows;
}

/** How many more failures the cluster survives. */
function tolerance({name, members, lease}) {
  const voters = members.filter((m) => m.voter).length;
  const live = members.filter((m) => m.voter && m.live).length;
  const may = Math.max(0, live - Math.floor(voters / 2) - 1);
  if (!lease) return t("cluster.stopped", {name});
  return live < voters ? t("cluster.degraded", {name, live, voters, may}) : t("cluster.about", {name, voters, may});
}

export default {
  group: "daily",
  place: 3,
  icon: "nodes",
  needs: "GET /listeners",
  open(page) {
    const reload = () => refreshListeners().catch(() => {});  // the next refresh reports it
    const cards = h("div", {class: "halves"});
    const listeners = listenersTable(reload);
    const about = h("p", {class: "lead"});
    // Behind a load balancer, each request reaches another node, so requests name theirs.
    const chosen = select([], {"aria-label": t("node"), onchange: reload});
    const refusal = refusalNotice();
    const backlog = h("div");
    const backup = h("p", {class: "quiet"});
    page.root.append(
      refusal.element, about, backup, cards, section(t("backlog"), backlog),
      h("section", {class: "panel"}, h("header", {}, h("h2", {}, t("listeners")), chosen), listeners.element));
    page.aside(api.mayChange() && [
      button(t("backup"), backupDialog),
      button(t("member.add"), () => addNodeDialog(() => refresh()), {icon: "plus"}),
      button(t("listener.add"), () => addListener(chosen.value, reload), {icon: "plus"}),
    ]);

    /** Offers the running nodes, and keeps the choice while it is among them. */
    function offer(nodes, self) {
      const names = nodes.filter((n) => n.node_status === "running").map((n) => n.node);
      if (String(names) === String([...chosen.options].map((option) => option.value))) return;
      const kept = names.includes(chosen.value) ? chosen.value : self;
      show(chosen, names.map((value) => h("option", {value, selected: value === kept}, value)));
    }

    async function refreshListeners() {
      const node = chosen.value;
      const rows = await api.get(`/listeners${api.query({node})}`).catch((error) => {
        listeners.update([]);
        if (error.status !== 404) throw error;
        return [];  // the node has just been removed
      });
      if (node === chosen.value) listeners.update(rows);
    }

    async function refresh() {
      const [nodes, cluster, {evacuations}] =
        await Promise.all(["/nodes", "/cluster", "/load_rebalance/global_status"].map(api.get));
      const newest = Math.max(...nodes.map((n) => n.commit_index ?? 0));
      offer(nodes, cluster.self);
      refusal.update(cluster);
      const self = nodes.find((n) => n.node_id === cluster.self_id) ?? {};
      patch(backlog, [facts(backlogFacts(self)), h("p", {class: "quiet after"}, t("backlog.about"))]);
      patch(about, tolerance(cluster) + (cluster.frozen ? ` ${t("cluster.frozen")}` : ""));
      patch(
        cards,
        nodes.map(
          (n) => nodeCard(
            n, cluster.members.find((m) => m.id === n.node_id), newest - n.applied_index,
            evacuations.find((e) => e.node === n.node), cluster.members.length === 1, refresh)));
    }
    page.every(2, () => refresh().then(refreshListeners));
    page.every(10, async () => {
      const {verified_at: at} = await api.get("/data/export/verified");
      patch(backup, at ? t("backup.last", {time: when(at)}) : t("backup.none"));
    });
  },
};
