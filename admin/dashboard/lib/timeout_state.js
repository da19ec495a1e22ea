// What the cluster knows about the name of a time-out, also without records in the history.
import * as api from "./api.js";
import {may} from "./permissions.js";

/** @param {string} name that of an API login starts with that login and a slash */
export const shortName = (name) => name.split("/").at(-1);

/**
 * @param {string} name a short one
 * @param {string} [owner] such as mqtt:shop; by default, this login
 * @returns {Promise<{state: string, owner?: string, pending?: object, endedSet?: object}>}
 *   pending, settled, cancelled, fired or unknown
 */
export async function stateOfName(name, owner) {
  const isOwn = owner === undefined || owner === `user:${api.userName()}`;
  if (!may("GET /mqtt/delayed/names/{name}") || (!isOwn && !api.mayChange())) return {state: "unknown"};
  try {
    const pending = await api.get(api.path`/mqtt/delayed/names/${name}` + api.query(isOwn ? {} : {owner}));
    return {state: "pending", owner: pending.owner, pending};
  } catch (error) {
    if (error.status === 400) return {state: "unknown"};  // the text cannot be a name
    if (error.status !== 404) throw error;
    const {timeout_state: state = "unknown", settled_for: settler, job_set: endedSet} = error.answer ?? {};
    return isOwn && settler ? {state: "settled", owner: settler} : {state, owner, endedSet};
  }
}
