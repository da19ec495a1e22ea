// Table columns for the stored messages that the API lists with their payloads.
import {h} from "./dom.js";
import {bytes, when} from "./format.js";
import {t} from "./text.js";
import {code, dialog, facts, fromBase64, payloadView} from "./ui.js";

const openMessage = (message) => dialog({
  title: message.topic,
  wide: true,
  body: [
    facts([[t("published"), when(message.publish_at)], ["QoS", message.qos]]),
    message.payload === undefined ? h("p", {class: "quiet"}, t("payload.large")) :
                                    payloadView(fromBase64(message.payload)),
  ],
});

/** The topic opens a dialog with the payload. */
export const topicColumn = {
  title: t("topic"),
  kind: "long",
  show: (message) =>
    h("button", {type: "button", class: "text", onclick: () => openMessage(message)}, code(message.topic)),
};

export const sizeColumn = {title: t("size"), kind: "number", show: (message) => bytes(message.payload_size)};
