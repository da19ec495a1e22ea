import {parameter, setParameter} from "../lib/address.js";
import * as api from "../lib/api.js";
import {h, patch, setText} from "../lib/dom.js";
import {dayAndTime, duration, number} from "../lib/format.js";
import {idLine, payloadColumn, progressOf} from "../lib/messages.js";
import {ownTenant} from "../lib/permissions.js";
import {exactFirst, readPage, sparingly, topicFilter} from "../lib/search.js";
import {t} from "../lib/text.js";
import {timeline} from "../lib/timeline.js";
import {shortName} from "../lib/timeout_state.js";
import {cancelAllDialog, cancelDialog, dueOf, MESSAGES, moveDialog, newDialog, openTimeout, repeats} from "../lib/timeouts.js";
import {attempt, badge, button, choice, code, link, pagedTable, search, settled} from "../lib/ui.js";

const SPANS = [
  [600e3, "10m"], [3600e3, "1h"], [21600e3, "6h"], [86400e3, "1d"], [604800e3, "7d"], [2592000e3, "30d"],
  [31536000e3, "1y"]
];
const ONE_BY_ONE = 60;  // messages that the time line shows as such
const LISTED = 100;
const LONG_MS = 6 * 86400e3;  // later ones do not make the first view longer

const readDensity = (from, to, spans) => api.get(`/mqtt/delayed/density${api.query({due_from: from, due_to: to, spans})}`);
const historyOf = (name, text) => link(`history/${encodeURIComponent(shortName(name))}`, text);

/** Returns a function that reads a page of a search by name, and ends its previous search. */
function nameSearch(page) {
  let running;
  return (name, query, index, limit, preview) => {
    running?.abort();
    running = new AbortController();
    const signal = AbortSignal.any([page.signal, running.signal]);
    const read = (more, counts) => readPage(MESSAGES, {...query, sort: "due", ...more}, signal, counts);
    return exactFirst({
      key: (m) => m.msgid,
      exact: async (most) => name ? (await read({delayed_id: name, limit: most})).data : [],
      all: (number, most) => read({like_delayed_id: name, page: number, limit: most}, Boolean(name || query.topic) || ownTenant() !== null),
    }, index, limit, preview);
  };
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
          [h("button", {type: "button", class: "text", onclick: () => attempt(() => openTimeout(m, refresh))},
             code(m.topic)),
           repeats(m) && [" ", badge(repeats(m), "blue")], idLine(m)]
      },
      payloadColumn,
      {
        title: t("name"),
        kind: "long",
        show: (m) => [
          h("div", {}, m.delayed_id ? historyOf(m.delayed_id, shortName(m.delayed_id)) : "–"),
          m.owner && h("small", {}, m.owner),
          m.job_set && h("div", {}, progressOf(m.job_set)),
        ],
      },
      {
        title: "",
        kind: "actions",
        show: (m) => api.mayChange() &&
          [
            button(t("delayed.move"), () => moveDialog(m, dueOf(m), refresh), {kind: "quiet"}),
            button(t("delete"), () => cancelDialog(m, refresh), {kind: "quiet"})
          ]
      },
    ],
  };
}

/** A time-out that is not pending may have fired or been cancelled. */
const showNone = (rows, name, otherwise) => patch(
  rows.element.querySelector(".empty"),
  name === "" ? otherwise : [t("delayed.unnamed"), " ", historyOf(name, t("delayed.history"))]);

const newButton = (page, refresh) =>
  api.mayChange() && button(t("delayed.new"), () => newDialog(refresh, page.signal), {kind: "primary", icon: "plus"});

/* ---- the page */

/** A team gets no timeline, because its columns count the messages of all tenants. */
function teamPage(page) {
  const topic = search(t("delayed.filter"), () => rows.restart(), "topic");
  const name = search(t("delayed.search"), () => rows.restart());
  const find = nameSearch(page);
  const rows = pagedTable({
    ...messageList(() => rows.refresh()),
    read: (...where) => find(name.value.trim(), {topic: topicFilter(topic.value)}, ...where),
    updated: () => showNone(rows, name.value.trim(), t(topic.value ? "delayed.nomatch" : "delayed.no")),
  });
  page.aside(newButton(page, rows.refresh));
  page.root.append(
    h("section", {class: "panel"}, h("header", {}, h("div", {class: "filters"}, name, topic)), rows.element));
  page.every(5, sparingly(rows.refresh));
}

export default {
  group: "daily",
  place: 6,
  icon: "delayed",
  needs: "GET /mqtt/delayed/messages",
  open(page) {
    if (ownTenant() !== null) return teamPage(page);
    const said = h("p", {class: "lead"});
    const horizon = h("p", {class: "help"});
    const topic = search(t("delayed.filter"), () => rows.restart(), "topic");
    const name = search(t("delayed.search"), () => {
      overview.hidden = named() !== "";
      sweep.disabled = true;
      setText(counted, t("searching"));
      rows.restart();
    });
    const named = () => name.value.trim();  // is found at any time, not only in the view
    const find = nameSearch(page);
    const refresh = () => rows.refresh();
    const rows = pagedTable({...messageList(refresh), limit: LISTED, read, updated});
    const counted = h("h2", {}, t("menu.delayed"));
    const sweep = button(t("delayed.cancel.all"), () => attempt(() => cancelAllDialog(wanted(), refresh)), {kind: "quiet"});
    let ahead = 0;  // ms that the cluster's clock is before ours
    let seen = [];  // rows
    let hasSpan = parameter("span") !== "";
    const now = () => Date.now() + ahead;

    const line = timeline({
      now,
      span: Number(parameter("span")) || undefined,
      start: Number(parameter("start")) || undefined,
      changed: settled(() => {
        if (page.signal.aborted) return;
        setParameter("span", Math.round(line.span()));
        setParameter("start", Math.round(line.start()) || "");
        rows.restart();
      }, 150),
      opened: (id) => attempt(() => openTimeout(seen.find((m) => m.msgid === id), refresh)),
      moved: api.mayChange() ? (id, due) => moveDialog(seen.find((m) => m.msgid === id), due, refresh) :
                               undefined,
    });
    const spans =
      choice(t("span"), SPANS.map(([ms, name]) => [ms, t(`span.${name}`)]), Number(parameter("span")), (ms) => line.show(ms));

    page.aside(name, newButton(page, refresh));
    const overview =
      h("section", {class: "panel", hidden: named() !== ""},
        h("header", {}, spans,
          h("div", {class: "filters"}, button(t("timeline.now"), line.home, {kind: "quiet"}),
            button("", () => line.zoom(2), {label: t("timeline.out"), icon: "minus", kind: "quiet", repeats: true}),
            button("", () => line.zoom(0.5), {label: t("timeline.in"), icon: "plus", kind: "quiet", repeats: true}))),
        line.element, h("p", {class: "help", id: "timeline-help"}, t("timeline.help")));
    page.root.append(
      said, overview,
      h("section", {class: "panel"},
        h("header", {}, counted, h("div", {class: "filters"}, topic, api.mayChange() && sweep)),
        rows.element, horizon));


    /** What is asked for: the part of time that is to be seen, and the topic. */
    const wanted = () => {
      const {from, to} = line.view();
      return {due_from: Math.floor(Math.max(0, from)), due_to: Math.ceil(to), topic: topic.value.trim()};
    };

    async function read(...where) {
      const columns = line.columnsWanted();
      const selection = named() ? {topic: wanted().topic} : wanted();
      const [density, list, inView] = await Promise.all([
        readDensity(columns.from, columns.from + columns.width * columns.count, columns.count),
        find(named(), selection, ...where),
        // The columns reach beyond the view. Unlike a search, this counts millions at once.
        !named() && !selection.topic && readDensity(selection.due_from, selection.due_to + 1, 1),
      ]);
      return {data: list.data, meta: {...list.meta, ...inView && {count: inView.counts[0]}, density}};
    }

    function fitView({last_expected_at: last, now: at}) {
      hasSpan = true;
      spans.children[SPANS.findIndex(([ms]) => ms * 0.95 > Math.min(Date.parse(last) - at, LONG_MS))].click();
    }

    function updated(data, {count, density}) {
      seen = data;
      sweep.disabled = seen.length === 0 || named() !== "";
      if (density === undefined) return setText(counted, t("menu.delayed"));  // a preview, or a refusal
      ahead = density.now - Date.now();
      if (!hasSpan && density.total > 0 && !named()) fitView(density);
      const alike = topic.value !== "" || named() !== "";  // the density knows no topics
      line.update(
        count <= ONE_BY_ONE || alike ? seen.map(pinOf) : undefined,
        {from: density.from, width: density.width, counts: density.counts});
      showNone(rows, named(), [t("delayed.none"), " ", topic.value && t("filter.hint")]);
      setText(
        counted,
        count === undefined ? t("menu.delayed") : t(named() ? "delayed.containing" : "delayed.seen", {n: number(count)}));
      patch(said, ...sentence(density));
    }

    const sentence = ({total, next_expected_at: next}) => total === 0 ? [t("delayed.no")] : [
      h("b", {}, number(total)), " ", t("delayed.waiting", {n: total}), " ",
      t("delayed.next", {time: duration(Date.parse(next) - now())})
    ];

    async function showHorizon() {
      const node = (await api.get("/nodes")).find((n) => n.ended_names_horizon_s !== undefined);
      setText(
        horizon,
        node ? t("delayed.horizon", {time: duration(node.ended_names_horizon_s * 1000), names: number(node.ended_names)}) :
               "");
    }

    page.every(2, sparingly(refresh));
    page.every(10, showHorizon);
    const clock = setInterval(line.draw, 250);
    page.signal.addEventListener("abort", () => clearInterval(clock));
  },
};
