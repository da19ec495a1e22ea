import {parameter, remembered} from "../lib/address.js";
import * as api from "../lib/api.js";
import {disconnectsPanel, readDisconnects, reasonBadge} from "../lib/disconnects.js";
import {h, patch, put} from "../lib/dom.js";
import {bytes, duration, number, when} from "../lib/format.js";
import {may} from "../lib/permissions.js";
import {exactFirst, readByCursor} from "../lib/search.js";
import {t, textOr} from "../lib/text.js";
import {attempt, badge, button, code, confirm, dialog, facts, field, fromBase64, input, link, localTable, nodeFilter, pagedTable, payloadView, search, section, select} from "../lib/ui.js";

import {banDialog} from "./banned.js";
import {traceDialog} from "./trace.js";

const PROTOCOLS = {
  3: "MQTT 3.1",
  4: "MQTT 3.1.1",
  5: "MQTT 5.0"
};

const kick = (id, done) => confirm(
  t("kick"), t("kick.ask", {client: id}), t("kick"),
  () => attempt(() => api.remove(api.path`/clients/${id}`), t("kick.done")).then((well) => well && done()));

const endSession = ({clientid: id, mqueue_len: waiting = 0, inflight_cnt: sent = 0}, done) => confirm(
  t("session.end"), t("session.end.ask", {client: id, n: waiting + sent}), t("session.end"),
  () => attempt(() => api.remove(api.path`/clients/${id}/session`), t("session.end.done")).then((well) => well && done()));

const stateOf = (c) => c.connected ? badge(t("connected"), "good") : badge(t("disconnected"));

/* ---- the list */

/** A clean session is in no list once it has disconnected, but the nodes remember how it ended. */
function formerClient() {
  const element = h("p", {class: "former", hidden: true});
  let asked;
  const find = async (id) => {
    asked = id;
    const last = id && (await readDisconnects(id)).data[0];
    if (asked !== id) return;
    element.hidden = id === "";
    patch(element, last ?
      [link(`clients/${encodeURIComponent(id)}`, id), " ", t("ends.last", {time: when(last.disconnected_at)}), " ", reasonBadge(last)] :
      t("ends.whole"));
  };
  return {element, find};
}

/** A team may not list clients. */
function lookupPage(page) {
  const former = formerClient();
  const find = () => attempt(() => former.find(text.value.trim()));
  const text = search(t("clientid.whole"), find);
  find();
  page.root.append(
    h("p", {class: "lead"}, t("ends.team")), section("", h("div", {class: "filters"}, text), former.element));
}

function listPage(page) {
  const former = formerClient();
  const text = search(t("clients.search"), () => rows.restart());
  const by = remembered("by", select(
    [["like_clientid", t("clientid")], ["like_username", t("user")], ["ip_address", t("address")]],
    {"aria-label": t("clients.by"), onchange: () => rows.restart()}));
  const state = remembered("state", select(
    [["", t("clients.all")], ["connected", t("connected")], ["disconnected", t("disconnected")]],
    {"aria-label": t("clients.state"), onchange: () => rows.restart()}));
  const {control: node, offer} = nodeFilter(() => rows.restart());
  const wanted = () => text.value.trim();
  const read = (query) => api.get(`/clients${api.query({...query, conn_state: state.value, node: node.value})}`);
  const source = {
    key: (c) => c.clientid,
    all: (page, limit) => read({page, limit, [by.value]: wanted(), with_count: true}),
    exact: async (limit) =>
      wanted() && by.value.startsWith("like_") ? (await read({limit, [by.value.replace("like_", "")]: wanted()})).data : [],
  };
  const rows = pagedTable({
    label: t("menu.clients"),
    none: t("clients.none"),
    key: (c) => c.clientid,
    read: (page, limit, preview) => exactFirst(source, page, limit, preview),
    updated: (found) => {
      const unlisted = by.value === "like_clientid" && !parameter("page") && !found.some((c) => c.clientid === wanted());
      former.find(unlisted ? wanted() : "").catch(() => {});
    },
    columns: [
      {
        title: t("clientid"),
        kind: "long",
        show: (c) => link(`clients/${encodeURIComponent(c.clientid)}`, c.clientid)
      },
      {title: t("user"), kind: "long", show: (c) => c.username ?? "–"},
      {title: t("state"), show: stateOf},
      {title: t("node"), show: (c) => c.node ?? "–"},
      {title: t("address"), show: (c) => `${c.ip_address}:${c.port}`},
      {title: t("since"), show: (c) => when(c.connected ? c.connected_at : c.disconnected_at)},
      {title: t("backlog.one"), kind: "number", show: (c) => c.is_persistent ? number(c.mqueue_len) : "–"},
      {
        title: "",
        kind: "actions",
        show: (c) =>
          api.mayChange() && c.connected &&
          button(t("kick"), () => kick(c.clientid, rows.refresh), {kind: "quiet"})
      },
    ],
  });
  page.root.append(
    h("section", {class: "panel"}, h("header", {}, h("div", {class: "filters"}, text, by, state, node)),
      former.element, rows.element));
  api.get("/nodes").then((nodes) => offer(nodes.map((n) => n.node)), () => {});
  page.every(5, rows.refresh);
}

/* ---- one client */

function subscribeDialog(id, done) {
  const topic = input({name: "topic", required: true});
  const qos = select([["0", "0"], ["1", "1"], ["2", "2"]], {value: "1"});
  dialog({
    title: t("subscribe"),
    subject: id,
    body: [field(t("topic"), topic), field("QoS", qos)],
    action: t("subscribe"),
    submit: () =>
      attempt(
        () => api.post(`${api.path`/clients/${id}`}/subscribe`, {topic: topic.value, qos: Number(qos.value)}),
        t("saved"))
        .then((well) => well && done()),
  });
}

/** `list` is "mqueue" or "inflight", and count() returns its length. */
function messagesTable(id, list, label, none, count) {
  return pagedTable({
    name: list,
    label,
    none,
    read: async (page, limit) => {
      const {data, meta} = await readByCursor(`${api.path`/clients/${id}`}/${list}_messages`, {limit}, page);
      return {data, meta: {count: count(), hasnext: meta.hasnext && page * limit < count()}};
    },
    key: (m) => m.msgid,
    columns: [
      {title: t("topic"), kind: "long", show: (m) => code(m.topic)},
      {title: "QoS", kind: "number", show: (m) => m.qos},
      {title: t("published"), show: (m) => when(m.publish_at)},
      {title: t("client"), kind: "long", show: (m) => m.from_clientid || "–"},
      {
        title: "",
        kind: "actions",
        show: (m) => m.payload !== undefined &&
          button(t("payload"),
                 () => dialog({title: m.topic, body: payloadView(fromBase64(m.payload)), wide: true}),
                 {kind: "quiet"})
      },
    ],
  });
}

export const subscriptionColumns = () =>
  [{title: t("topic"), kind: "long", show: (s) => code(s.topic)},
   {title: "QoS", kind: "number", show: (s) => s.qos},
   {
     title: t("options"),
     show: (s) =>
       [s.nl === 1 && badge(t("option.nl")), " ", s.rap === 1 && badge(t("option.rap")), " ",
        s.durable && badge(t("durable"), "blue")]
   },
];

/** A node with a newer version may give a reason that has no text here. */
const pauseNotice = ({reason, message}) => h(
  "p", {class: "remedy", "data-paused": reason}, badge(t("client.paused"), "rust"), " ",
  textOr(`client.paused.${reason}`, message), ` (${reason})`);

const sessionFacts = (c) => facts([
  [t("state"), stateOf(c)],
  [t("node"), c.node ?? "–"],
  [t("user"), c.username ?? "–"],
  [t("address"), c.ip_address && `${c.ip_address}:${c.port}`],
  [t("listener"), c.listener],
  [t("protocol"), PROTOCOLS[c.proto_ver]],
  [t("keepalive"), c.keepalive === 0 ? "–" : t("unit.second", {n: c.keepalive})],
  [
    c.connected ? t("connected.at") : t("disconnected.at"),
    when(c.connected ? c.connected_at : c.disconnected_at)
  ],
  [t("session"), c.is_persistent ? t("session.kept") : t("session.ends")],
  [
    t("session.expiry"),
    c.is_persistent ? c.expiry_interval >= 4294967295 ? t("session.always") : duration(c.expiry_interval * 1000) :
                      undefined
  ],
]);

/** Only a connection counts what it receives and sends. */
const trafficFacts = (c) => facts([
  [t("inflight"), `${number(c.inflight_cnt)} / ${number(c.inflight_max)}`],
  [t("backlog.one"), `${number(c.mqueue_len)} / ${c.mqueue_max === 0 ? "∞" : number(c.mqueue_max)}`],
  [t("history.dropped"), number(c.mqueue_dropped)],
  [
    t("flow.in"),
    !c.connected || c.recv_msg === undefined ? undefined : t("traffic", {n: number(c.recv_msg), bytes: bytes(c.recv_oct)})
  ],
  [
    t("flow.out"),
    !c.connected || c.send_msg === undefined ? undefined : t("traffic", {n: number(c.send_msg), bytes: bytes(c.send_oct)})
  ],
]);

function clientPage(page, id) {
  const session = h("div");
  const traffic = h("div");
  const subscriptions = localTable({
    name: "subscriptions",
    minor: true,
    label: t("subscriptions"),
    none: t("subscriptions.none"),
    key: (s) => s.topic,
    columns: [
      ...subscriptionColumns(), {
        title: "",
        kind: "actions",
        show: (s) => api.mayChange() && client?.connected &&
          button(t("unsubscribe"),
                 () =>
                   attempt(
                     () => api.post(`${api.path`/clients/${id}`}/unsubscribe`, {topic: s.topic}), t("saved"))
                     .then(refresh),
                 {kind: "quiet"})
      }
    ],
  });
  const add = button(t("subscribe"), () => subscribeDialog(id, refresh));
  let client;
  const queue = messagesTable(id, "mqueue", t("backlog.one"), t("queue.none"), () => client.mqueue_len);
  const inflight = messagesTable(id, "inflight", t("inflight"), t("inflight.none"), () => client.inflight_cnt);
  const kept =
    h("div", {class: "content"}, section(t("inflight"), inflight.element),
      section(t("queue.waiting"), queue.element));
  const ends = disconnectsPanel(id);
  const gone = h("p", {class: "lead", hidden: true}, t("ends.gone"));
  const away = () => location.hash = "#/clients";
  const kicks = button(t("kick"), () => kick(id, away));
  const end = button(t("session.end"), () => endSession(client, away), {kind: "danger"});
  const halves = h("div", {class: "halves"}, section(t("session"), session), section(t("traffic.title"), traffic));
  const subscribed = h(
    "section", {class: "panel"}, h("header", {}, h("h2", {}, t("subscriptions")), api.mayChange() && add),
    subscriptions.element);
  const ofSession = [kicks, end, halves, subscribed, kept];
  for (const part of ofSession) part.hidden = true;
  page.aside(api.mayChange() && [
    button(t("trace.client"), () => traceDialog(() => location.hash = "#/trace", id)),
    button(t("ban"), () => banDialog({as: "clientid", who: id}, away)), kicks, end,
  ]);
  put(page.root, gone, halves, ends.element, subscribed, kept);

  /** A session can end between two requests. */
  const refresh = () => showSession().catch((error) => {
    if (error.status !== 404) throw error;
    for (const part of ofSession) part.hidden = true;
    gone.hidden = false;
  });

  async function showSession() {
    client = await api.get(api.path`/clients/${id}`);
    for (const part of ofSession) part.hidden = part === kept && !client.is_persistent;
    gone.hidden = true;
    add.disabled = kicks.disabled = !client.connected;
    patch(session, [sessionFacts(client), ...(client.paused ?? []).map(pauseNotice)]);
    patch(traffic, trafficFacts(client));
    subscriptions.update(await api.get(api.path`/clients/${id}/subscriptions`));
    if (!client.is_persistent) return;
    await Promise.all([queue.refresh(), inflight.refresh()]);
  }
  page.every(3, refresh);
  page.every(3, ends.refresh);
}

function teamClientPage(page, id) {
  const ends = disconnectsPanel(id);
  page.root.append(ends.element);
  page.every(3, ends.refresh);
}

export default {
  group: "daily",
  place: 4,
  icon: "clients",
  needs: ["GET /clients", "GET /clients/{clientid}/disconnects"],
  open(page) {
    const [id] = page.args;
    const seesAll = may("GET /clients");
    if (id === undefined) return (seesAll ? listPage : lookupPage)(page);
    page.title(link("clients", t("menu.clients")), " / ", id);
    (seesAll ? clientPage : teamClientPage)(page, id);
  },
};
