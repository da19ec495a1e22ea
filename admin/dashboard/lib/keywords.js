// Shows a policy's keyword with its value. Durations and sizes get the largest unit that is exact.
import {h} from "./dom.js";
import {bytes} from "./format.js";
import {t} from "./text.js";
import {exactDuration, exactSize} from "./units.js";

const UNITS = {d: "unit.day", h: "unit.hour", m: "unit.minute", s: "unit.second"};

function withUnit(name, value) {
  if (!Number.isInteger(value) || value === 0) return value;
  if (name.endsWith("_s")) {
    const [n, unit] = exactDuration(value);
    return t(UNITS[unit], {n});
  }
  if (!name.endsWith("_bytes")) return value;
  const [n, unit] = exactSize(value);
  return unit === "B" ? bytes(value) : `${n} ${unit}`;
}

/**
 * Its tooltip has the value as the API gives it.
 * @param {string} tag
 * @param {string} name
 * @param {string | number | boolean} value
 */
export const keyword = (tag, name, value) => h(tag, {title: `${name}=${value}`}, `${name}=${withUnit(name, value)}`);
