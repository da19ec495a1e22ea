// What happened to a time-out or a job: a search box, and the records as a timeline.
import * as api from "../lib/api.js";
import {h, put, show} from "../lib/dom.js";
import {duration, number, when} from "../lib/format.js";
import {t, textOr} from "../lib/text.js";
import {attempt, badge, button, code, empty, input, link} from "../lib/ui.js";

const PAGE_SIZE = 100;
const MSGID = /^([0-9a-f]{16}){1,2}$/i;
const COLOURS = {
  scheduled: "blue",
  replaced: "blue",
  moved: "blue",
  fired: "blue",
  settled: "good",
  acknowledged: "good",
  timed_out: "rust",
  rejected: "rust",
  returned: "rust",
  dead_letter: "bad",
  dropped: "bad",
};

const span = (ms) => (ms < 1000 ? t("history.ms", {n: ms}) : duration(ms));

/** The API keeps the outcomes `cancelled` and `replaced` for these two. */
function eventOf({kind, outcome, reason}) {
  if (kind === "timer" && reason === "step") return "settled";
  return outcome === "replaced" && reason === "operator" ? "moved" : outcome;
}

/** As avocetctl's --owner takes it. */
const ownerOf = ({owner}) => (/^(key|user):/.test(owner) ? owner : `mqtt:${owner}`);

function details(record) {
  const {reason, caller, started_at: started} = record;
  return [
    record.step && (record.dedup_id ? t("history.step.id", {id: record.dedup_id}) : t("history.step")),
    caller ? t("history.caller", {name: caller})
      : reason && textOr(`history.reason.${reason}`, textOr(`letter.${reason}`, reason)),
    record.error,
    record.due_at && t("history.due", {time: when(record.due_at)}),
    record.clientid && t("history.client", {name: record.clientid}),
    record.owner && t("history.owner", {name: ownerOf(record)}),
    record.consumer && t("history.consumer", {name: record.consumer}),
    record.attempt && t("history.attempt", {n: number(record.attempt)}),
    started && t("history.held", {time: span(Date.parse(record.ended_at) - Date.parse(started))}),
  ].filter(Boolean);
}

/** The list of dead letters, narrowed to the record's topic and time. */
const letterPage = ({group, topic, ended_at: ended}) =>
  ["letters", group, topic, ended].map(encodeURIComponent).join("/");

function event(record, previous) {
  const {group, ended_at: ended} = record;
  const outcome = eventOf(record);
  const colour = COLOURS[outcome] ?? "";
  const groupPage = `${outcome === "dead_letter" ? "letters" : "groups"}/${encodeURIComponent(group)}`;
  return h(
    "li", {class: colour},
    h("div", {}, h("time", {datetime: ended, title: ended}, when(ended)),
      previous && h("small", {}, `+${span(Date.parse(ended) - Date.parse(previous.ended_at))}`)),
    h("div", {}, badge(textOr(`history.${outcome}`, outcome), colour), " ",
      group ? link(groupPage, code(group)) : code(record.topic),
      outcome === "dead_letter" && [" · ", link(letterPage(record), t("history.letter"))],
      h("p", {}, details(record).join(" · ")), record.msgid && h("small", {}, code(record.msgid))));
}

/** The first filter for which the history has records, and its first page. */
async function find(text) {
  const filters = [{delayed_id: text}, MSGID.test(text) && {msgid: text}, {dedup_id: text}].filter(Boolean);
  for (const filter of filters) {
    const answer = await read(filter);
    if (answer.data.length > 0) return {filter, answer};
  }
  return undefined;
}

/** A search that takes long answers with a cursor and no records. */
async function read(filter, cursor) {
  const steps = filter.msgid ? {} : {with_steps: true};
  const answer = await api.get(`/history${api.query({...filter, ...steps, limit: PAGE_SIZE, cursor})}`);
  return answer.data.length === 0 && answer.meta.hasnext ? read(filter, answer.meta.cursor) : answer;
}

function timeline(filter, first) {
  const list = h("ol", {class: "events", "aria-label": t("menu.history")});
  const more = button(t("history.more"), () => attempt(async () => {
    more.disabled = true;
    add(await read(filter, cursor).finally(() => more.disabled = false));
  }));
  let cursor;
  let last;
  function add({data, meta}) {
    for (const record of data) {
      put(list, event(record, last));
      last = record;
    }
    cursor = meta.cursor;
    more.hidden = !meta.hasnext;
  }
  add(first);
  return [list, more];
}

export default {
  group: "daily",
  place: 8,
  icon: "history",
  needs: "GET /history",
  open(page) {
    const wanted = page.args[0] ?? "";
    const label = t("history.search");
    const box = input({type: "search", placeholder: label, "aria-label": label, value: wanted, required: true});
    const results = h("div", {});
    const load = () => attempt(async () => {
      const found = await find(wanted);
      show(results, found ? timeline(found.filter, found.answer) : empty(t("history.none", {name: wanted})));
    });
    const submit = (submitted) => {
      submitted.preventDefault();
      const text = box.value.trim();
      if (text === wanted && text !== "") load();
      else location.hash = `#/history/${encodeURIComponent(text)}`;
    };
    const form = h("form", {class: "filters", role: "search", onsubmit: submit}, box,
                   h("button", {type: "submit", class: "primary"}, t("history.find")));
    page.root.append(
      h("p", {class: "lead"}, t("history.about")), h("section", {class: "panel"}, h("header", {}, form), results));
    if (wanted !== "") load();
  },
};
