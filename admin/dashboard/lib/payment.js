// Finds a payment that a queue still has. The history knows its topic only once an attempt has ended.
import * as api from "./api.js";
import {may} from "./permissions.js";
import {outcomeOf} from "./story.js";

const QUEUES_MAX = 20;  // each search may read a backlog from disk
const CLOCK_SLACK_S = 60;

/** @typedef {{topic: string, subscription: string}} Payment */

/** @returns {Promise<Payment | undefined>} */
async function search({timer_id: id, ended_at: paid}, signal) {
  const {data} = await api.get(`/shared_groups${api.query({sort: "oldest_age", limit: QUEUES_MAX})}`);
  const age = (Date.now() - Date.parse(paid)) / 1000 - CLOCK_SLACK_S;
  const queues = data.filter((g) => g.unfinished > 0 && g.oldest_age >= age && !g.counts_only);
  for (const {subscription} of queues.sort((a, b) => a.unfinished - b.unfinished)) {
    if (signal.aborted) break;
    const job = await api.get(api.path`/shared_groups/${subscription}/job` + api.query({settles: id}));
    if (job.topic) return {topic: job.topic, subscription};
  }
  return undefined;
}

/**
 * Returns a function that searches the queues for the payment of the last settlement among some records.
 * It resolves to whether it has found a new one. Each settlement is searched once.
 * @param {Map<string, Payment | undefined>} payments gets the results, by the timer_id
 * @param {AbortSignal} signal
 */
export const paymentFinder = (payments, signal) => async (records) => {
  const settled = records.findLast((r) => outcomeOf(r) === "settled");
  const id = settled?.timer_id;
  if (!id || payments.has(id) || records.some((r) => r.step && r.timer_id === id) ||
      !may("GET /shared_groups/{subscription}/job")) return false;
  payments.set(id, undefined);
  // The story is true without it, and a queue may have ended meanwhile.
  payments.set(id, await search(settled, signal).catch(() => undefined));
  return payments.get(id) !== undefined;
};
