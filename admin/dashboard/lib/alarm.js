// Shows the parts of a row of GET /alarms.
import {h} from "./dom.js";
import {t, textOr} from "./text.js";
import {badge, code} from "./ui.js";

const COLOURS = new Map([["notice", "blue"], ["warning", "rust"], ["critical", "bad"]]);

/** @typedef {{kind: string, severity: string, remedy: string, commands: string[]}} Alarm */

/** @param {Alarm} alarm */
export const colourOf = (alarm) => COLOURS.get(alarm.severity);

/** @param {Alarm} alarm */
export const titleOf = (alarm) => textOr(`alarm.${alarm.kind}`, alarm.kind);

/** @param {Alarm} alarm */
export const severityOf = (alarm) => badge(t(`severity.${alarm.severity}`), colourOf(alarm));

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
