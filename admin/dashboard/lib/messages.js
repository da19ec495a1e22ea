// Table columns for the stored messages that the API lists with their payloads.
import {h} from "./dom.js";
import {bytes, number, when} from "./format.js";
import {t} from "./text.js";
import {badge, code, dialog, facts, fromBase64, link, payloadLine, payloadView} from "./ui.js";

export const MSGID = /^([0-9a-f]{16}){1,2}$/i;

/** @typedef {(message: object) => object} Actions further options for a message's dialog(), such as buttons */

/** @param {string} error a consumer's text, which may be a stack trace */
const errorView = (error) =>
  h("pre", {class: "block", tabindex: "0", role: "group", "aria-label": t("jobs.error")}, error);

/** @param {{payload?: string, payload_preview?: string}} message */
export const messagePayload = ({payload, payload_preview: preview}) => payload !== undefined ?
  payloadView(fromBase64(payload)) :
  [h("p", {class: "quiet"}, t(preview ? "payload.cut" : "payload.large")), preview ? payloadView(fromBase64(preview)) : null];

const openMessage = (message, actions) => dialog({
  title: message.topic,
  wide: true,
  body: [
    facts([
      [t("jobs.id"), message.job_id ?? undefined], [t("id"), message.msgid ?? message.id],
      [t("letters.id"), message.dead_at && message.msgid ? message.id : undefined],
      [t("published"), when(message.publish_at)], ["QoS", message.qos], [t("size"), bytes(message.payload_size)],
      [t("letters.deliveries"), message.deliveries], [t("letters.consumer"), message.last_consumer ?? undefined],
    ]),
    message.error ?
      [h("h3", {}, t("jobs.error")), errorView(message.error_trace ?? message.error), h("h3", {}, t("payload"))] : null,
    messagePayload(message),
  ],
  ...actions?.({...message}),
});

/** The history knows a message's id. A job also has the id that its consumers see, once it has been read from disk. */
export function idLine({job_id: job, id, msgid}) {
  const shown = msgid ?? id;
  return [job && h("small", {}, t("jobs.id"), " ", job), shown && h("small", {}, t("id"), " ", shown)];
}

/** @param {{state: string, size: number, unfinished: number, failed: number}} set */
export const progressOf = ({state, size, unfinished, failed}) => [
  badge(t("jobset.progress", {ended: number(size - unfinished), size: number(size)}), "blue"),
  state === "cancelled" && [" ", badge(t("jobset.cancelled"))],
  failed > 0 && [" ", badge(t("jobset.failed", {n: number(failed)}), "bad")],
];

const setLine = ({job_set_name: name, job_set: set}) =>
  set && h("small", {class: "set"}, t("jobset"), " ", link(`history/${encodeURIComponent(name)}`, name), " ", progressOf(set));

/**
 * The topic opens a dialog with the payload.
 * @param {Actions} [actions]
 */
export const topicColumn = (actions) => ({
  title: t("topic"),
  kind: "long main",
  show: (message) => [
    h("button", {type: "button", class: "text", onclick: () => openMessage(message, actions)}, code(message.topic)),
    idLine(message),
    setLine(message),
  ],
});

export const payloadColumn = {
  title: t("payload"),
  kind: "long",
  show: (message) => {
    const start = message.payload ?? message.payload_preview;
    return start ? payloadLine(start, message.payload_size) : "–";
  },
};

/**
 * The line of the error that names it, which opens the whole text. Python puts that line last.
 * @param {{error: ?string, error_trace?: string}} message
 * @param {Actions} [actions]
 */
export function errorSummary(message, actions) {
  const lines = (message.error_trace ?? message.error ?? "").split("\n").filter((line) => line.trim() !== "");
  if (lines.length === 0) return null;
  const line = lines[0].startsWith("Traceback") ? lines.findLast((one) => /^\S/.test(one)) : lines[0];
  return h(
    "button", {type: "button", class: "text error", onclick: () => openMessage(message, actions)}, h("span", {}, line));
}

export const sizeColumn = {title: t("size"), kind: "number", show: (message) => bytes(message.payload_size)};
