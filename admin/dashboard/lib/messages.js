// Table columns for the stored messages that the API lists with their payloads.
import {h} from "./dom.js";
import {bytes, when} from "./format.js";
import {t} from "./text.js";
import {code, dialog, facts, fromBase64, payloadView} from "./ui.js";

/** @param {string} error a consumer's text, which may be a stack trace */
const errorView = (error) =>
  h("pre", {class: "block", tabindex: "0", role: "group", "aria-label": t("jobs.error")}, error);

const openMessage = (message) => dialog({
  title: message.topic,
  wide: true,
  body: [
    facts([
      [t("published"), when(message.publish_at)], ["QoS", message.qos], [t("size"), bytes(message.payload_size)],
      [t("letters.deliveries"), message.deliveries],
    ]),
    message.error ?
      [h("h3", {}, t("jobs.error")), errorView(message.error_trace ?? message.error), h("h3", {}, t("payload"))] : null,
    message.payload === undefined ? h("p", {class: "quiet"}, t("payload.large")) :
                                    payloadView(fromBase64(message.payload)),
  ],
});

/** The topic opens a dialog with the payload. */
export const topicColumn = {
  title: t("topic"),
  kind: "long main",
  show: (message) =>
    h("button", {type: "button", class: "text", onclick: () => openMessage(message)}, code(message.topic)),
};

/**
 * The line of the error that names it, which opens the whole text. Python puts that line last.
 * @param {{error: ?string, error_trace?: string}} message
 */
export function errorSummary(message) {
  const lines = (message.error_trace ?? message.error ?? "").split("\n").filter((line) => line.trim() !== "");
  if (lines.length === 0) return null;
  const line = lines[0].startsWith("Traceback") ? lines.findLast((one) => /^\S/.test(one)) : lines[0];
  return h("button", {type: "button", class: "text error", onclick: () => openMessage(message)}, h("span", {}, line));
}

export const sizeColumn = {title: t("size"), kind: "number", show: (message) => bytes(message.payload_size)};
