// Shows the parts of a row of GET /alarms.
import {h} from "./dom.js";
import {mayOpen} from "./permissions.js";
import {t, textOr} from "./text.js";
import {badge, code, link} from "./ui.js";

const COLOURS = new Map([["notice", "blue"], ["warning", "rust"], ["critical", "bad"]]);

/** @typedef {{kind: string, subject: ?string, severity: string, remedy: string, commands: string[]}} Alarm */

/** @param {Alarm} alarm */
export const colourOf = (alarm) => COLOURS.get(alarm.severity);

/** @param {Alarm} alarm */
export const titleOf = (alarm) => textOr(`alarm.${alarm.kind}`, alarm.kind);

/** @param {Alarm} alarm */
export const severityOf = (alarm) => badge(t(`severity.${alarm.severity}`), colourOf(alarm));

/**
 * The page of the dead letters that an alarm is about, if it is about any.
 * @param {Alarm} alarm
 */
export function lettersPageOf({kind, subject}) {
  if (!/^(dead_letters|group_ended|qos2_unconfirmed)/.test(kind)) return undefined;
  return subject ? `letters/${encodeURIComponent(subject)}` : "letters";
}

/**
 * A link that follows a sentence.
 * @param {string} page
 * @param {string} text its key
 */
export const action = (page, text) => h("span", {class: "action"}, link(page, t(text)));

/**
 * The summary as a sentence, and a link to the alarm's dead letters.
 * @param {Alarm & {summary: string}} alarm
 */
export function summaryOf(alarm) {
  const letters = lettersPageOf(alarm);
  // The name of an option or a node keeps its case.
  const sentence = alarm.summary.replace(/^[a-z](?=[a-z-]* )/, (first) => first.toUpperCase());
  return [sentence, ". ", letters && mayOpen("letters") && [action(letters, "alarms.letters"), " "]];
}

/**
 * The remedy, with each command on its own line.
 * @param {Alarm} alarm
 */
export function remedyOf({remedy, commands}) {
  const parts = [];
  let rest = remedy;
  for (const command of commands) {
    const at = rest.indexOf(command);
    parts.push(rest.slice(0, at), code(command));
    rest = rest.slice(at + command.length).replace(/^; /, "");
  }
  return h("small", {class: "remedy"}, parts, rest);
}
