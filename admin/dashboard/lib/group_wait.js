// Shows the broker's answer to why a group's jobs wait.
import {h} from "./dom.js";
import {keyword} from "./keywords.js";
import {t} from "./text.js";
import {badge} from "./ui.js";

/** @typedef {{wait_reason?: ?string, paused?: boolean, policy?: object}} Group */

/**
 * A pause is shown also while no job waits.
 * @param {Group} group
 */
export function waitBadge({wait_reason: reason, paused}) {
  if (paused) return badge(t("wait.paused"), "bad");
  return reason ? badge(t(`wait.${reason}`), reason === "no_consumer" ? "rust" : "blue") : undefined;
}

/** @param {Group} group */
export function waitRemedy({wait_reason: reason, policy}) {
  if (!reason) return "";
  return t(`wait.${reason === "consumers_busy" && policy.strategy === "sticky" ? "sticky" : reason}.remedy`, policy);
}

/** A declared queue never ends, and a period means nothing without a rate. */
const isUnused = (name, policy) =>
  (name === "linger_s" && policy.declared) || (name === "rate_period_s" && !policy.rate_messages);

/** A group in memory stores no ordinary message, so it has no attempts, limits or dead letters for them. */
const IN_MEMORY = ["strategy", "key", "tenant"];

/**
 * The keywords that are set, by any policy or by default, and that apply.
 * @param {Record<string, string | number | boolean>} policy
 * @param {boolean} isInMemory
 */
export const effectivePolicy = (policy, isInMemory) => h(
  "p", {class: "keywords"},
  Object.entries(policy)
    .filter(([name, value]) => value || name === "keep_dead_letters")  // the one that is on by default
    .filter(([name]) => !isUnused(name, policy) && (!isInMemory || IN_MEMORY.includes(name)))
    .map(([name, value]) => keyword("code", name, value)));
