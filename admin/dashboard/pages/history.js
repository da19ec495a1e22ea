// What happened to a time-out or a job: a search box, the outcome, and the records as a timeline.
import * as api from "../lib/api.js";
import {h, patch} from "../lib/dom.js";
import {duration, number, when} from "../lib/format.js";
import {MSGID} from "../lib/messages.js";
import {paymentFinder} from "../lib/payment.js";
import {LIMIT_MAX, readPage, sparingly} from "../lib/search.js";
import {outcomeOf, ownerOf, readVerdicts} from "../lib/story.js";
import {t, textOr} from "../lib/text.js";
import {shortName} from "../lib/timeout_state.js";
import {attempt, badge, button, code, empty, input, link} from "../lib/ui.js";

const PAGE_SIZE = 100;
const CLOCK_SLACK_MS = 3600e3;
const COLOURS = {
  scheduled: "blue",
  replaced: "blue",
  moved: "blue",
  fired: "rust",
  refused: "rust",
  settled: "good",
  acknowledged: "good",
  timed_out: "rust",
  rejected: "rust",
  returned: "rust",
  dead_letter: "bad",
  dropped: "bad",
};

const span = (ms) => (ms < 1000 ? t("history.ms", {n: ms}) : duration(ms));

const eventOf = (record) => record.outcome === "replaced" && record.reason === "operator" ? "moved" : outcomeOf(record);

const isOfFiredJob = (record) => record.kind === "job" && !record.step && record.delayed_id !== undefined;

function details(record) {
  const {reason, caller, started_at: started} = record;
  return [
    isOfFiredJob(record) && t("history.firedjob"),
    (record.step || record.outcome === "refused") && (record.dedup_id ? t("history.step.id", {id: record.dedup_id}) : t("history.step")),
    record.outcome === "refused" && textOr(`history.refused.${reason}`, reason),
    caller ? t("history.caller", {name: caller})
      : reason && record.outcome !== "refused" && textOr(`history.reason.${reason}`, textOr(`letter.${reason}`, reason)),
    record.error,
    record.due_at && t("history.due", {time: when(record.due_at)}),
    record.clientid && t("history.client", {name: record.clientid}),
    record.owner && t("history.owner", {name: ownerOf(record)}),
    record.consumer && t("history.consumer", {name: record.consumer}),
    record.attempt && t("history.attempt", {n: number(record.attempt)}),
    started && t("history.held", {time: span(Date.parse(record.ended_at) - Date.parse(started))}),
  ].filter(Boolean);
}

const letterPage = ({group, msgid}) => `letters/${encodeURIComponent(group)}${api.query({id: msgid})}`;

const paymentLine = ({topic, subscription}) => h(
  "p", {class: "payment"}, t("history.payment"), " ", code(topic),
  " → ", link(`groups/${encodeURIComponent(subscription)}`, code(subscription)));

function event(record, previous, payment) {
  const {group, ended_at: ended} = record;
  const outcome = eventOf(record);
  // Green is for the good end, and the job of a fired time-out closes an order.
  const colour = outcome === "acknowledged" && isOfFiredJob(record) ? "" : COLOURS[outcome] ?? "";
  const groupPage = `${outcome === "dead_letter" ? "letters" : "groups"}/${encodeURIComponent(group)}`;
  return h(
    "li", {class: colour},
    h("div", {}, h("time", {datetime: ended, title: ended}, when(ended)),
      previous && h("small", {}, `+${span(Date.parse(ended) - Date.parse(previous.ended_at))}`)),
    h("div", {}, badge(textOr(`history.${outcome}`, outcome), colour), " ", record.topic && code(record.topic),
      group && [" → ", link(groupPage, code(group))],
      outcome === "dead_letter" && record.msgid && [" · ", link(letterPage(record), t("history.letter"))],
      outcome === "settled" && payment && paymentLine(payment),
      h("p", {}, details(record).join(" · ")), record.msgid && h("small", {}, code(record.msgid))));
}

const read = (filter, limit, signal) => readPage("/history", {...filter, limit}, signal);

/** Payments have no index by id, so their search comes last. A long id begins with its message's time. */
function filtersOf(text) {
  const isId = MSGID.test(text);
  const since = isId && text.length === 32 && new Date(parseInt(text.slice(0, 16), 16) - CLOCK_SLACK_MS);
  const from = since > 0 && since < Date.now() ? since.toISOString() : undefined;
  return [
    {delayed_id: text, with_steps: true}, isId && {msgid: text}, {dedup_id: text, with_steps: true},
    isId && {msgid: text, with_steps: true, from},
  ].filter(Boolean);
}

/** The filter for all records that belong to a name or an id. An id of an order leads to the whole order. */
async function resolve(text, signal) {
  for (const filter of filtersOf(text)) {
    const {data: [first]} = await read(filter, 1, signal);
    if (first) return filter.delayed_id || !first.delayed_id ? filter : {delayed_id: first.delayed_id, with_steps: true};
  }
  return undefined;
}

const verdictLine = (name, {owner, colour, text}, several) => h(
  "p", {class: `verdict ${colour}`}, h("b", {}, text),
  h("small", {}, name, several && [" · ", t("history.owner", {name: owner})]));

/** Keeps `results` up to date with the story of `text`. */
function follow(page, text, results) {
  let filter;
  let limit = PAGE_SIZE;
  const payments = new Map();
  const findPayment = paymentFinder(payments, page.signal);
  async function refresh() {
    const found = filter ?? await resolve(text, page.signal);
    const records = found ? await read(found, limit, page.signal) : {data: [], meta: {}};
    const name = shortName((found ? found.delayed_id : text) ?? "");
    const verdicts = name ? await readVerdicts(name, records, page.signal) : [];
    const more = () => attempt(() => {
      limit = Math.min(limit * 4, LIMIT_MAX);
      return refresh();
    });
    const events = records.data.map((r, i, all) => event(r, all[i - 1], payments.get(r.timer_id)));
    keep(found);
    patch(
      results,
      verdicts.map((verdict) => verdictLine(name, verdict, verdicts.length > 1)),
      found ? h("ol", {class: "events", "aria-label": t("menu.history")}, events) :
              empty(t(verdicts.length > 0 ? "history.unrecorded" : "history.none", {name: text})),
      records.meta.hasnext && (limit < LIMIT_MAX ? button(t("history.more"), more) : empty(t("history.cut", {n: number(limit)}))));
    findPayment(records.data).then((isNew) => isNew && attempt(refresh));  // a search can take a minute
  }
  const keep = (found) => filter = found;
  const search = sparingly(refresh);  // it may read all payments
  page.every(5, () => filter ? refresh() : search());
  return refresh;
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
    const refresh = wanted !== "" && follow(page, wanted, results);
    const submit = (submitted) => {
      submitted.preventDefault();
      const text = box.value.trim();
      if (text === wanted && refresh) attempt(refresh);
      else location.hash = `#/history/${encodeURIComponent(text)}`;
    };
    const form = h("form", {class: "filters", role: "search", onsubmit: submit}, box,
                   h("button", {type: "submit", class: "primary"}, t("history.find")));
    page.root.append(
      h("p", {class: "lead"}, t("history.about")), h("section", {class: "panel"}, h("header", {}, form), results));
  },
};
