// Fields for counts, durations and sizes. A browser's number field would drop the "m" of "1m".
import {number} from "./format.js";
import {t} from "./text.js";
import {input} from "./ui.js";
import {parseSeconds, parseSize, secondsText, sizeText} from "./units.js";

const KINDS = {
  count: {parse: (text) => /^\d+$/.test(text) ? Number(text) : NaN, write: String, show: number},
  seconds: {parse: parseSeconds, write: secondsText, show: secondsText},
  size: {parse: parseSize, write: sizeText, show: sizeText},
};

/**
 * A text field whose property `amount` is a whole number of its kind, undefined while it is empty, or
 * NaN. A form with an invalid one is not sent.
 * @param {"count" | "seconds" | "size"} kind
 * @param {{value?: number, min?: number, max?: number}} options and further attributes
 */
export function quantity(kind, {value, min = 0, max = Number.MAX_SAFE_INTEGER, ...attributes} = {}) {
  const {parse, write, show} = KINDS[kind];
  const control = input({...attributes, inputmode: kind === "count" && "numeric"});
  const text = () => control.value.trim();
  function problemOf(n) {
    if (n === undefined) return "";
    if (!Number.isInteger(n)) return t(`invalid.${kind}`, {text: text()});
    if (n < min) return t("invalid.min", {min: show(min)});
    return n > max ? t("invalid.max", {max: show(max)}) : "";
  }
  const validate = () => control.setCustomValidity(problemOf(control.amount));
  Object.defineProperty(control, "amount", {
    get: () => text() === "" ? undefined : parse(text()),
    set(n) {
      control.value = n === undefined ? "" : write(n);
      validate();
    },
  });
  control.amount = value;
  for (const type of ["input", "change"]) control.addEventListener(type, validate);
  return control;
}
