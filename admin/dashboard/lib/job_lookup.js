// Finds one job of a queue by its deduplication key or its job id.
import * as api from "./api.js";
import {h, patch} from "./dom.js";
import {number, when} from "./format.js";
import {MSGID} from "./messages.js";
import {t, textOr} from "./text.js";
import {attempt, badge, button, code, dialog, facts, field, input, link} from "./ui.js";

const TONES = {done: "good", dead: "bad", dropped: "bad", running: "blue"};

/** Why a job that the queue's pages show may not be found. */
function hint(job, id, subscription) {
  if (MSGID.test(id)) return t("lookup.message_id");
  return !job.history && [t("lookup.no_history"), " ", link(`letters/${encodeURIComponent(subscription)}`, t("lookup.letters"))];
}

const notice = (content) => content && h("p", {class: "notice"}, content);

const details = (job, id, subscription) => [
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
  notice(!job.complete && t("lookup.incomplete")),
  notice(job.state === "unknown" && hint(job, id, subscription)),
];

/** @param {string} subscription */
export const findJobButton = (subscription) => button(t("lookup.title"), () => {
  const id = input({required: true, maxlength: 128});
  const answer = h("div", {class: "body", role: "status"});
  const find = async () => {
    const path = api.path`/shared_groups/${subscription}/job`;
    const wanted = id.value.trim();
    patch(answer, details(await api.get(path + api.query({id: wanted})), wanted, subscription));
  };
  dialog({
    title: t("lookup.title"),
    subject: subscription,
    body: [field(t("lookup.id"), id), answer],
    action: t("lookup.find"),
    submit: () => attempt(find).then(() => false),  // it stays open
  });
});
