// Publishes a message through the HTTP API, which needs no WebSocket listener.
import * as api from "./api.js";
import {h} from "./dom.js";
import {t} from "./text.js";
import {attempt, dialog, field, input, say, select} from "./ui.js";

const NO_SUBSCRIBERS = 0x10;

/** @param {string} filter the form suggests a topic that matches it */
export function publishForm(filter) {
  const topic = input({required: true, value: filter.replace(/[+#]/g, "test"), pattern: "[^+#]+"});
  const payload = h("textarea", {rows: 6, spellcheck: "false"});
  const qos = select(["0", "1", "2"].map((n) => [n, n]), {value: "1"});
  return {
    body: [field(t("topic"), topic, t("publish.hint")), field(t("payload"), payload), field("QoS", qos)],
    submit: () => attempt(async () => {
      const answer = await api.post("/publish", {topic: topic.value, payload: payload.value, qos: Number(qos.value)});
      if (answer.reason_code === NO_SUBSCRIBERS) say(t("publish.unmatched"), "warning");
      else say(t("publish.done"), "good");
    }),
  };
}

/** @param {string} filter of the group */
export const testJobDialog = (filter) =>
  dialog({...publishForm(filter), title: t("publish.job"), action: t("try.publish"), wide: true});
