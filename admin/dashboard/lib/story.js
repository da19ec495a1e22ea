// An order's state in one sentence, from the records of its time-out and from what the cluster still knows.
import {number, when} from "./format.js";
import {readPage} from "./search.js";
import {t} from "./text.js";
import {stateOfName} from "./timeout_state.js";

const OWNERS_MAX = 5;  // a fleet of devices may use one name
const ENDS = {settled: "good", fired: "rust", cancelled: "", dropped: "bad"};
const SET_ENDS = {finished: "good", deadline: "rust", cancelled: ""};
const SET_RECORD = /^job set (finished|deadline|cancelled): .* (\d+) failed/;

/** @typedef {{owner?: string, colour: string, text: string}} Verdict */

/** As the API's ?owner= takes it. The history has an MQTT user without its prefix. */
export const ownerOf = ({owner = ""}) => (/^(key|user):/.test(owner) ? owner : `mqtt:${owner}`);

/** A node of version 0.9.0 still reports a payment as a cancellation. */
export const outcomeOf = ({kind, outcome, reason}) => kind === "timer" && reason === "step" ? "settled" : outcome;

/** Whether the job that followed the time-out's end is now a dead letter in any queue. */
function hasFailed(end, later) {
  const isPaid = outcomeOf(end) === "settled";
  const jobs = later.filter((r) => r.kind === "job" &&
    (isPaid ? r.step && ownerOf(r) === ownerOf(end) : !r.step && r.timer_id === end.timer_id));
  return [...new Map(jobs.map((r) => [r.group, r.outcome])).values()].includes("dead_letter");
}

/** A job set is a time-out too, but no order. Only a running one needs `size`, `unfinished` and `due`. */
function verdictOfSet({state, size, unfinished, failed}, due) {
  const values = state === "running" ? {ended: number(size - unfinished), size: number(size), time: when(due)} : {};
  const text = [t(`story.set.${state}`, values), failed > 0 && t("story.set.failed", {n: failed, count: number(failed)})];
  return {colour: failed > 0 ? "bad" : SET_ENDS[state] ?? "blue", text: text.filter(Boolean).join(" ")};
}

/** @returns {Verdict} */
function verdictOfPending(message) {
  const {owner, job_set: set, expected_at: due} = message;
  const key = message.delayed_every || message.delayed_cron ? "story.repeats" : "story.pending";
  return {owner: owner ?? "mqtt:", ...set ? verdictOfSet(set, due) : {colour: "blue", text: t(key, {time: when(due)})}};
}

/** @returns {Verdict} */
function verdictOfEnd(end, records) {
  const outcome = outcomeOf(end);
  const later = records.slice(records.indexOf(end) + 1);
  const failed = hasFailed(end, later);
  const [, state, failedJobs] = SET_RECORD.exec(end.reason ?? "") ?? [];
  if (state) {
    const set = verdictOfSet({state, failed: Number(failedJobs)});
    return {owner: ownerOf(end), ...failed ? {colour: "bad", text: `${set.text} ${t("story.failed.set")}`} : set};
  }
  const refused = outcome !== "settled" && later.findLast((r) => r.outcome === "refused");
  const text = [
    t(`story.${outcome}`, {time: when(end.ended_at)}), failed && t(`story.failed.${outcome}`),
    refused && t("story.refused", {time: when(refused.ended_at)}),
  ];
  return {owner: ownerOf(end), colour: failed ? "bad" : ENDS[outcome], text: text.filter(Boolean).join(" ")};
}

/** @returns {Promise<Verdict | undefined>} */
async function verdictOfName(name, wantedOwner) {
  const {state, owner, endedSet} = await stateOfName(name, wantedOwner);
  if (endedSet) return {owner, ...verdictOfSet(endedSet)};
  return state in ENDS ? {owner, colour: ENDS[state], text: t(`story.${state}.undated`)} : undefined;
}

/**
 * One verdict for each owner of the name; none if nothing is known.
 * @param {string} name
 * @param {{data: object[], meta: {hasnext: boolean}}} history its first records
 * @param {AbortSignal} signal
 * @returns {Promise<Verdict[]>}
 */
export async function readVerdicts(name, {data: records, meta}, signal) {
  const {data: pending} = await readPage("/mqtt/delayed/messages", {delayed_id: name, limit: OWNERS_MAX}, signal);
  const verdicts = pending.map(verdictOfPending);
  const timers = records.filter((r) => r.kind === "timer" && r.outcome !== "refused");
  for (const [owner, last] of new Map(timers.map((r) => [ownerOf(r), r]))) {
    if (verdicts.length >= OWNERS_MAX || verdicts.some((one) => one?.owner === owner)) continue;
    const isFinal = !meta.hasnext && outcomeOf(last) in ENDS;
    verdicts.push(isFinal ? verdictOfEnd(last, records) : await verdictOfName(name, owner));
  }
  if (verdicts.length === 0) verdicts.push(await verdictOfName(name));
  return verdicts.filter(Boolean);
}
