// Publishes a message through the HTTP API, which needs no WebSocket listener.
import * as api from "./api.js";
import {h} from "./dom.js";
import {t} from "./text.js";
import {attempt, dialog, field, fromBase64, input, payloadView, say, select} from "./ui.js";

const NO_SUBSCRIBERS = 0x10;
/** Longer than the node waits for a reply. */
const REQUEST_TIMEOUT_MS = 20000;

async function showReply(place, message) {
  const reply = await api.post("/request", message, REQUEST_TIMEOUT_MS);
  const bytes = reply.payload_encoding === "base64" ? fromBase64(reply.payload) : new TextEncoder().encode(reply.payload);
  place.append(h("h2", {}, t("publish.reply")), payloadView(bytes));
}

/**
 * @param {string} filter the form suggests a topic that matches it
 * @param {HTMLElement} [replyPlace] with it, the form can wait for a reply, and shows it there
 */
export function publishForm(filter, replyPlace) {
  const topic = input({name: "topic", required: true, value: filter.replace(/[+#]/g, "test"), pattern: "[^+#]+"});
  const payload = h("textarea", {rows: 6, spellcheck: "false"});
  const qos = select([["", t("publish.qos.default")], ...["0", "1", "2"].map((n) => [n, n])], {value: ""});
  const responseTopic = input({name: "response_topic", pattern: "[^$+#][^+#]*"});
  return {
    body: [
      field(t("topic"), topic, t("publish.hint")), field(t("payload"), payload), field("QoS", qos),
      replyPlace ? field(t("publish.response"), responseTopic, t("publish.response.hint")) : null,
    ],
    submit: () => attempt(async () => {
      const message = {topic: topic.value, payload: payload.value, ...(qos.value && {qos: Number(qos.value)})};
      replyPlace?.replaceChildren();
      if (responseTopic.value) {
        await showReply(replyPlace, {...message, response_topic: responseTopic.value});
        return;
      }
      const answer = await api.post("/publish", {qos: 1, ...message});
      if (answer.duplicate) say(t("publish.duplicate"), "warning");
      else if (answer.reason_code === NO_SUBSCRIBERS) say(t("publish.unmatched"), "warning");
      else say(t("publish.done"), "good");
    }),
  };
}

/** @param {{subscription: string, topic: string}} group */
export const testJobDialog = ({subscription, topic}) =>
  dialog({...publishForm(topic), title: t("publish.job"), subject: subscription, action: t("try.publish"), wide: true});
