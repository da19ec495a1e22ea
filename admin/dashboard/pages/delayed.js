import * as api from "../lib/api.js";
import {h, setText, show} from "../lib/dom.js";
import {compact, dayAndTime, duration, number, when} from "../lib/format.js";
import {ownTenant} from "../lib/permissions.js";
import {readPage, sparingly} from "../lib/search.js";
import {t} from "../lib/text.js";
import {timeline} from "../lib/timeline.js";
import {attempt, badge, button, choice, code, confirm, dialog, facts, field, fromBase64, input, link, pagedTable, payloadView, search, select, settled, table} from "../lib/ui.js";

const SPANS = [
  [600e3, "10m"], [3600e3, "1h"], [21600e3, "6h"], [86400e3, "1d"], [604800e3, "7d"], [2592000e3, "30d"],
  [31536000e3, "1y"]
];
const ONE_BY_ONE = 60;  // messages that the time line shows as such
const LISTED = 100;
const DELAY_MAX_S = 42949669;  // the broker reads a larger number as a UNIX time
const LONG_MS = 6 * 86400e3;  // later ones do not make the first view longer

const MESSAGES = "/mqtt/delayed/messages";

/** The name of an API login starts with that login and a slash. */
const historyOf = (name, text) => link(`history/${encodeURIComponent(name.split("/").at(-1))}`, text);
const pathOf = (message) => api.path`/mqtt/delayed/messages/${message.node}/${message.msgid}`;
const dueOf = (message) => Date.parse(message.expected_at);

/* ---- dialogs */

/** Value for <input type="datetime-local">: the time as it is here. */
const localTime = (ms) => new Date(ms - new Date(ms).getTimezoneOffset() * 60e3).toISOString().slice(0, 19);

function moveDialog(message, due, done) {
  const at = input({type: "datetime-local", step: 1, value: localTime(due), required: true});
  const later = [60e3, 600e3, 3600e3, 86400e3].map(
    (ms) => button(`+ ${duration(ms)}`, () => at.value = localTime(Date.parse(at.value) + ms)));
  dialog({
    title: t("delayed.move.title", {topic: message.topic}),
    body: [field(t("delayed.due"), at), h("div", {class: "filters"}, later)],
    action: t("delayed.move"),
    submit: () =>
      attempt(() => api.change(pathOf(message), {expected_at: Date.parse(at.value)}), t("delayed.moved"))
        .then((well) => well && done()),
  });
}

const cancelDialog = (message, done) => confirm(
  t("delayed.cancel.title"), message.topic, t("delayed.cancel"),
  () => attempt(() => api.remove(pathOf(message)), t("delayed.cancelled")).then(done));

async function openMessage(message, done) {
  const one = await api.get(pathOf(message));
  dialog({
    title: one.topic,
    wide: true,
    body: [
      facts([
        [t("delayed.due"), when(one.expected_at)],
        [t("published"), when(one.publish_at)],
        [t("client"), one.from_clientid || "–"],
        ["QoS", one.qos],
        [t("delayed.name"), one.delayed_id ?? undefined],
        [t("delayed.every"), repeats(one) ?? undefined],
      ]),
      one.payload === "PAYLOAD_TOO_LARGE" ? h("p", {class: "quiet"}, t("payload.large")) :
                                            payloadView(fromBase64(one.payload)),
    ],
    action: api.mayChange() && t("delayed.move"),
    submit: async () => moveDialog(one, dueOf(one), done),
  });
}

function newDialog(done) {
  const topic = input({required: true, placeholder: "orders/42/close"});
  const payload = h("textarea", {rows: 3});
  const seconds = input({type: "number", min: 0, max: DELAY_MAX_S, value: 900, required: true});
  const every = input({type: "number", min: 1});
  const name = input({maxlength: 64, pattern: "[^/;+#]*"});
  const qos = select([["0", "0"], ["1", "1"], ["2", "2"]], {value: "1"});
  const prefix = () =>
    `$delayed/${seconds.value}${name.value && `;id=${name.value}`}${every.value && `;every=${every.value}`}`;
  dialog({
    title: t("delayed.new"),
    body: [
      field(t("topic"), topic),
      field(t("payload"), payload),
      h("div", {class: "form"}, field(t("delayed.in"), seconds), field("QoS", qos),
        field(t("delayed.every.s"), every), field(t("delayed.name"), name)),
    ],
    action: t("delayed.new.send"),
    submit: () =>
      attempt(
        () => api.post(
          "/publish", {topic: `${prefix()}/${topic.value}`, payload: payload.value, qos: Number(qos.value)}),
        t("delayed.new.done"))
        .then((well) => well && done()),
  });
}

/** A message as the time line wants it. */
const pinOf = (m) => ({
  id: m.msgid,
  topic: m.topic,
  due: dueOf(m),
  every: m.delayed_every && m.delayed_every * 1000,
  times: m.delayed_times,
  until: m.delayed_until && Date.parse(m.delayed_until),
});

/* ---- the list */

const repeats = (m) => m.delayed_cron ? `${m.delayed_cron} (${m.delayed_timezone})` :
                                        m.delayed_every && t("delayed.again", {every: duration(m.delayed_every * 1000)});

/** The options of its table. */
function messageList(refresh) {
  return {
    label: t("menu.delayed"),
    none: t("delayed.none"),
    key: (m) => m.msgid,
    columns: [
      {
        title: t("delayed.remaining"),
        kind: "whole",
        show: (m) =>
          [t("delayed.in.time", {time: duration(m.delayed_remaining * 1000)}),
           h("small", {}, dayAndTime(dueOf(m)))]
      },
      {
        title: t("topic"),
        kind: "long main",
        show: (m) =>
          [h("button", {type: "button", class: "text", onclick: () => attempt(() => openMessage(m, refresh))},
             code(m.topic)),
           repeats(m) && [" ", badge(repeats(m), "blue")]]
      },
      {title: t("name"), kind: "long", show: (m) => m.delayed_id ? historyOf(m.delayed_id, m.delayed_id) : "–"},
      {title: t("client"), kind: "long", show: (m) => m.from_clientid || "–"},
      {title: "QoS", kind: "number", show: (m) => m.qos},
      {
        title: "",
        kind: "actions",
        show: (m) => api.mayChange() &&
          [
            button(t("delayed.move"), () => moveDialog(m, dueOf(m), refresh), {kind: "quiet"}),
            button(t("delayed.cancel"), () => cancelDialog(m, refresh), {kind: "quiet"})
          ]
      },
    ],
  };
}

/** A time-out that is not pending may have fired or been cancelled. */
const showNone = (rows, name, otherwise) => show(
  rows.element.querySelector(".empty"),
  name === "" ? otherwise : [t("delayed.unnamed"), " ", historyOf(name, t("delayed.history"))]);

const newButton = (refresh) =>
  api.mayChange() && button(t("delayed.new"), () => newDialog(refresh), {kind: "primary", icon: "plus"});

/* ---- the page */

/** A team gets no timeline, because its columns count the messages of all tenants. */
function teamPage(page) {
  const topic = search(t("delayed.filter"), () => rows.restart());
  const name = search(t("letters.name"), () => rows.restart());
  const rows = pagedTable({
    ...messageList(() => rows.refresh()),
    read: (index, limit) => readPage(
      MESSAGES, {topic: topic.value, delayed_id: name.value.trim(), sort: "due", page: index, limit}, page.signal),
    updated: () => showNone(rows, name.value.trim(), t(topic.value ? "delayed.nomatch" : "delayed.no")),
  });
  page.aside(newButton(rows.refresh));
  page.root.append(
    h("section", {class: "panel"}, h("header", {}, h("div", {class: "filters"}, topic, name)), rows.element));
  page.every(5, sparingly(rows.refresh));
}

export default {
  group: "work",
  place: 2,
  icon: "delayed",
  needs: "GET /mqtt/delayed/messages",
  open(page) {
    if (ownTenant() !== null) return teamPage(page);
    const said = h("p", {class: "lead"});
    const horizon = h("p", {class: "help"});
    const topic = search(t("delayed.filter"), () => attempt(refresh));
    const name = search(t("letters.name"), () => attempt(refresh));
    const rows = table(messageList(() => refresh()));
    const counted = h("h2", {}, t("menu.delayed"));
    const sweep = button(t("delayed.cancel.all"), () => cancelAll(), {kind: "quiet"});
    let ahead = 0;  // ms that the cluster's clock is before ours
    let seen = [];  // rows
    let first = true;
    const now = () => Date.now() + ahead;

    const line = timeline({
      now,
      changed: settled(() => refresh().catch(() => {}), 150),
      opened: (id) => attempt(() => openMessage(seen.find((m) => m.msgid === id), refresh)),
      moved: api.mayChange() ? (id, due) => moveDialog(seen.find((m) => m.msgid === id), due, refresh) :
                               undefined,
    });
    const spans =
      choice(t("span"), SPANS.map(([ms, name]) => [ms, t(`span.${name}`)]), undefined, (ms) => line.show(ms));

    page.aside(newButton(refresh));
    page.root.append(
      said,
      h("section", {class: "panel"},
        h("header", {}, spans,
          h("div", {class: "filters"}, button(t("timeline.now"), line.home, {kind: "quiet"}),
            button("", () => line.zoom(2), {label: t("timeline.out"), icon: "minus", kind: "quiet"}),
            button("", () => line.zoom(0.5), {label: t("timeline.in"), icon: "plus", kind: "quiet"}))),
        line.element, h("p", {class: "help", id: "timeline-help"}, t("timeline.help"))),
      h("section", {class: "panel"},
        h("header", {}, counted, h("div", {class: "filters"}, topic, name, api.mayChange() && sweep)),
        rows.element, horizon));


    /** What is asked for: the part of time that is to be seen, and the topic. */
    const wanted = () => {
      const {from, to} = line.view();
      return {due_from: Math.floor(Math.max(0, from)), due_to: Math.ceil(to), topic: topic.value};
    };

    async function refresh() {
      const columns = line.columnsWanted();
      const named = name.value.trim();  // is found at any time, not only in the view
      const [density, list] = await Promise.all([
        api.get(`/mqtt/delayed/density${api.query({
          due_from: columns.from,
          due_to: columns.from + columns.width * columns.count,
          spans: columns.count
        })}`),
        named ? readPage(MESSAGES, {delayed_id: named, topic: topic.value, sort: "due", limit: LISTED}, page.signal) :
                api.get(MESSAGES + api.query({...wanted(), sort: "due", limit: LISTED})),
      ]);
      if (named !== name.value.trim()) return;
      ahead = density.now - Date.now();
      if (first && density.total > 0) {
        first = false;
        const last = Date.parse(density.last_expected_at) - density.now;
        const span = SPANS.find(([ms]) => ms * 0.95 > Math.min(last, LONG_MS))[0];
        [...spans.children][SPANS.findIndex(([ms]) => ms === span)].click();
        return;
      }
      seen = list.data;
      const few = !list.meta.hasnext && seen.length <= ONE_BY_ONE;
      const alike = topic.value !== "" || named !== "";  // the density knows no topics
      line.update(
        few || alike ? seen.map(pinOf) : undefined,
        {from: density.from, width: density.width, counts: density.counts});
      rows.update(seen);
      showNone(rows, named, t("delayed.none"));
      const inView = density.counts.reduce((a, b) => a + b, 0);
      setText(
        counted,
        list.meta.hasnext && !alike ?
          t("delayed.first", {shown: seen.length, n: compact(inView)}) :
          t(named ? "delayed.named" : "delayed.seen", {n: number(seen.length) + (list.meta.hasnext ? "+" : "")}));
      sweep.disabled = seen.length === 0 || named !== "";
      show(said, ...sentence(density));
    }

    const sentence = ({total, next_expected_at: next}) => total === 0 ? [t("delayed.no")] : [
      h("b", {}, number(total)), " ", t("delayed.waiting", {n: total}), " ",
      t("delayed.next", {time: duration(Date.parse(next) - now())})
    ];

    function cancelAll() {
      const what = wanted();
      const from = dayAndTime(what.due_from);
      confirm(
        t("delayed.cancel.all"),
        t("delayed.cancel.span", {from, to: dayAndTime(what.due_to), topic: what.topic || "#"}),
        t("delayed.cancel.all"),
        () => attempt(() => api.remove(`/mqtt/delayed/messages${api.query(what)}`), t("delayed.cancelled"))
                .then(refresh));
    }

    async function showHorizon() {
      const node = (await api.get("/nodes")).find((n) => n.ended_names_horizon_s !== undefined);
      setText(
        horizon,
        node ? t("delayed.horizon", {time: duration(node.ended_names_horizon_s * 1000), names: number(node.ended_names)}) :
               "");
    }

    page.every(2, refresh);
    page.every(10, showHorizon);
    const clock = setInterval(line.draw, 250);
    page.signal.addEventListener("abort", () => clearInterval(clock));
  },
};
