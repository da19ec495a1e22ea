// Finds one job of a queue by its deduplication key or its job id.
import * as api from "./api.js";
import {h, patch} from "./dom.js";
import {number, when} from "./format.js";
import {t, textOr} from "./text.js";
import {attempt, badge, button, code, dialog, facts, field, input} from "./ui.js";

const TONES = {done: "good", dead: "bad", dropped: "bad", running: "blue"};

const details = (job) => [
  facts([
    [t("lookup.state"), badge(t(`lookup.${job.state}`), TONES[job.state])],
    [t("topic"), job.topic && code(job.topic)],
    [t("lookup.job_id"), job.job_id],
    [t("lookup.attempts"), job.attempts && number(job.attempts)],
    [t("clientid"), job.consumer],
    [t("lookup.reason"), job.reason && textOr(`history.reason.${job.reason}`, job.reason)],
    [t("lookup.error"), job.error],
    [t("published"), job.published_at && when(job.published_at)],
    [t("jobs.retry_at"), job.retry_at && when(job.retry_at)],
    [t("lookup.ended"), job.ended_at && when(job.ended_at)],
  ]),
  !job.complete && h("p", {class: "notice"}, t("lookup.incomplete")),
  job.state === "unknown" && !job.history && h("p", {class: "notice"}, t("lookup.no_history")),
];

/** @param {string} subscription */
export const findJobButton = (subscription) => button(t("lookup.title"), () => {
  const id = input({required: true, maxlength: 128});
  const answer = h("div", {role: "status"});
  const find = async () => {
    const path = api.path`/shared_groups/${subscription}/job`;
    patch(answer, details(await api.get(path + api.query({id: id.value.trim()}))));
  };
  dialog({
    title: t("lookup.title"),
    subject: subscription,
    body: [field(t("lookup.id"), id), answer],
    action: t("lookup.find"),
    submit: () => attempt(find).then(() => false),  // it stays open
  });
});
