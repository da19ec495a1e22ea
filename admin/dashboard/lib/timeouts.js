// The dialogs that show, schedule, move and delete time-outs. A change that fires one at once asks first.
import * as api from "./api.js";
import {onThisPage} from "./clicks.js";
import {h, setText} from "./dom.js";
import {FieldError} from "./form.js";
import {dayAndTime, duration, when} from "./format.js";
import {messagePayload} from "./messages.js";
import {quantity} from "./quantity.js";
import {readPage} from "./search.js";
import {t} from "./text.js";
import {shortName, stateOfName} from "./timeout_state.js";
import {attempt, button, confirm, dialog, facts, field, input, say, select} from "./ui.js";

/** @typedef {{node: string, msgid: string, topic: string, expected_at: string, delayed_id: ?string}} Timeout */

export const MESSAGES = "/mqtt/delayed/messages";
const DELAY_MAX_S = 42949669;  // the broker reads a larger number as a UNIX time
const POSTPONEMENTS_MS = [600e3, 3600e3, 86400e3];

const pathOf = (message) => api.path`/mqtt/delayed/messages/${message.node}/${message.msgid}`;
/** @param {Timeout} message */
export const dueOf = (message) => Date.parse(message.expected_at);
const nameOf = (message) => message.delayed_id ? shortName(message.delayed_id) : message.topic;

export const repeats = (m) => m.delayed_cron ?
  `${m.delayed_cron} (${m.delayed_timezone})` :
  m.delayed_every && t("delayed.again", {every: duration(m.delayed_every * 1000)});

/** Value for <input type="datetime-local">. */
const localTime = (ms) => new Date(ms - new Date(ms).getTimezoneOffset() * 60e3).toISOString().slice(0, 19);

/**
 * Sends a request about one time-out. If that has ended meanwhile, the error says how.
 * @param {Timeout} message
 * @param {(path: string) => Promise<object>} request
 */
const whilePending = (message, request) => request(pathOf(message)).catch(async (error) => {
  if (error.status !== 404 && error.code !== "UNAUTHORIZED_TENANT") throw error;
  const name = nameOf(message);
  const {state} = message.delayed_id ? await stateOfName(name, message.owner ?? "mqtt:") : {state: "unknown"};
  throw new Error(t(`delayed.ended.${state}`, {name}));
});

/**
 * @param {Timeout} row
 * @param {number} due the time that the dialog proposes, in UNIX ms
 * @param {() => unknown} done
 */
export function moveDialog(row, due, done) {
  const message = {...row};  // a refresh changes the row
  const at = input({type: "datetime-local", step: 1, value: localTime(due), required: true});
  const dueField = field(t("delayed.due"), at, t("delayed.due.hint", {time: when(message.expected_at)}));
  const move = async (body, text) => {
    await whilePending(message, (path) => api.change(path, body));
    say(text, "good");
    box.close();
    done();
  };
  const moveTo = (current, to, body = {expected_at: to}) =>
    move(body, t("delayed.moved", {name: nameOf(current), from: when(current.expected_at), to: when(to)}));

  // It counts from the time that the dialog shows, so a repeat after a lost answer changes nothing.
  const requested = new Set();
  const postpone = async (ms) => {
    const current = await whilePending(message, api.get);
    if (dueOf(current) !== dueOf(message) && !requested.has(dueOf(current))) {
      const time = when(Object.assign(message, current).expected_at);
      setText(dueField.querySelector("small"), t("delayed.due.hint", {time}));
      throw new Error(t("delayed.changed", {name: nameOf(message), time}));
    }
    if (current.delayed_remaining === 0) return moveTo(message, Date.now() + ms, {delayed_remaining: ms / 1000});
    requested.add(dueOf(message) + ms);
    return moveTo(message, dueOf(message) + ms);
  };
  const submit = async () => {
    const [current, to] = [await whilePending(message, api.get), Date.parse(at.value)];
    // The cluster's clock decides, and it may be ahead of the browser's.
    const now = Math.max(Date.now(), dueOf(current) - current.delayed_remaining * 1000);
    if (to > now) return moveTo(current, to);
    const values = {name: nameOf(current), from: when(current.expected_at), to: dayAndTime(to), ago: duration(now - to)};
    confirm(
      t("delayed.past"), t("delayed.past.ask", values), t("delayed.fire"),
      () => attempt(() => move({delayed_remaining: 0}, t("delayed.fired", values))));
  };
  const presets = h("fieldset", {class: "filters", "aria-label": t("delayed.postpone")}, POSTPONEMENTS_MS.map(
    (ms) => button(t("delayed.postpone.by", {time: duration(ms)}), async () => {
      presets.disabled = true;
      await attempt(() => postpone(ms));
      presets.disabled = false;
    })));
  const box = dialog({
    title: t("delayed.move.title", {name: nameOf(message)}),
    wide: true,
    body: [dueField, presets],
    action: t("delayed.move"),
    submit: () => attempt(submit).then(() => false),
  });
}

/** @param {Timeout} message */
export function cancelDialog(message, done) {
  const [title, question, outcome] = message.job_set ? ["jobset.cancel.title", "jobset.cancel.ask", "jobset.cancel.done"] :
    ["delayed.cancel.title", "delayed.cancel.ask", "delayed.cancelled"];
  const values = {name: nameOf(message), time: when(message.expected_at), n: 1};
  confirm(
    t(title), t(question, values), t("delete"),
    () => attempt(() => whilePending(message, api.remove), t(outcome, values)).then(done));
}

/** @param {Timeout} message */
export async function openTimeout(message, done) {
  const one = await onThisPage(whilePending(message, api.get));
  dialog({
    title: one.topic,
    wide: true,
    body: [
      facts([
        [t("delayed.name"), one.delayed_id ?? undefined],
        [t("id"), one.msgid],
        [t("delayed.due"), when(one.expected_at)],
        [t("published"), when(one.publish_at)],
        [t("client"), one.from_clientid || "–"],
        ["QoS", one.qos],
        [t("delayed.every"), repeats(one) ?? undefined],
      ]),
      messagePayload(one.payload === "PAYLOAD_TOO_LARGE" ? {payload_preview: message.payload_preview} : one),
    ],
    others: api.mayChange() && [[t("delete"), () => cancelDialog(one, done)]],
    action: api.mayChange() && t("delayed.move"),
    submit: async () => moveDialog(one, dueOf(one), done),
  });
}

/** Why to ask before a new time-out that the cluster would accept; undefined if there is no reason. */
async function questionFor(name, topic, signal) {
  const {pending} = await stateOfName(name);
  if (pending) return t("delayed.new.replaces", {name, topic: pending.topic, time: when(pending.expected_at)});
  const {data: records} = await readPage("/history", {delayed_id: name, topic, limit: 1000}, signal);
  const last = records.findLast((record) => record.kind === "timer" && record.outcome !== "refused");
  const ended = last?.outcome === "fired" || (last?.outcome === "cancelled" && last.reason !== "operator");
  return ended ? t(`delayed.new.${last.outcome}`, {name, time: when(last.ended_at)}) : undefined;
}

/** @param {AbortSignal} signal */
export function newDialog(done, signal) {
  const topic = input({name: "topic", required: true, placeholder: "orders/42/close"});
  const payload = h("textarea", {rows: 3});
  const seconds = quantity("seconds", {max: DELAY_MAX_S, value: 900, required: true});
  const every = quantity("seconds", {min: 1});
  const name = input({maxlength: 64, pattern: "[^\\/;+#]*"});
  const qos = select([["0", "0"], ["1", "1"], ["2", "2"]], {value: "1"});
  const ask = (question, overrides) =>
    confirm(t("delayed.new"), question, t("delayed.new.anyway"), () => attempt(() => schedule(overrides)));
  /** With `overrides`, the cluster accepts it also if it may close a paid order. */
  const send = (overrides) => {
    const body = {topic: topic.value, payload: payload.value, qos: Number(qos.value), delay_s: seconds.amount, every_s: every.amount};
    if (!name.value) return api.post("/publish", body);
    const path = api.path`/mqtt/delayed/names/${name.value}`;
    return overrides ? api.change(`${path}?owner=self`, {...body, once: false}) : api.change(path, body);
  };
  const schedule = (overrides) => send(overrides).then((answer) => {
    if (answer.duplicate) say(t("publish.duplicate"), "warning");
    else say(t("delayed.new.done"), "good");
    box.close();
    done();
  }, (error) => {
    if (!["settled", "owner"].includes(error.answer?.conflict)) throw error;
    ask(t(`delayed.new.${error.answer.conflict}`, {name: name.value}), true);
  });
  const submit = async () => {
    // Over MQTT, that would cancel the time-out of this name.
    if (name.value && !payload.value) throw new FieldError(payload, t("delayed.new.empty"));
    const question = name.value && await questionFor(name.value, topic.value, signal);
    if (question) ask(question, false);
    else await schedule(false);
  };
  const box = dialog({
    title: t("delayed.new"),
    body: [
      field(t("topic"), topic),
      field(t("payload"), payload),
      h("div", {class: "form"}, field(t("delayed.in"), seconds, t("duration.hint")), field("QoS", qos),
        field(t("delayed.every.s"), every), field(t("delayed.name"), name)),
    ],
    action: t("delayed.new.send"),
    submit: () => attempt(submit).then(() => false),
  });
}

async function countDue({due_from: from, due_to: to, topic}) {
  if (!topic) return (await api.get(`/mqtt/delayed/density${api.query({due_from: from, due_to: to + 1, spans: 1})}`)).counts[0];
  let n = 0;
  let cursor;
  do {
    const {data, meta} = await api.get(MESSAGES + api.query({due_from: from, due_to: to, topic, limit: 10000, cursor}));
    n += data.length;
    cursor = meta.cursor;
  } while (cursor);
  return n;
}

/** @param {{due_from: number, due_to: number, topic: string}} selection */
export async function cancelAllDialog(selection, done) {
  const cancel = async () => {
    let n = 0;
    let cursor;
    do {
      const answer = await api.remove(MESSAGES + api.query({...selection, cursor}));
      n += answer.cancelled;
      cursor = answer.cursor;
    } while (cursor);
    say(t("delayed.cancelled", {n}), "good");
  };
  const count = await onThisPage(countDue(selection));
  const values = {
    n: count,
    from: dayAndTime(selection.due_from),
    to: dayAndTime(selection.due_to),
    topic: selection.topic || "#"
  };
  confirm(t("delayed.cancel.all"), t("delayed.cancel.span", values), t("delayed.cancel.all"), () => attempt(cancel).then(done));
}
