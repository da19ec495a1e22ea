// Shows a policy's keyword with its value. Durations and sizes get the largest unit that is exact.
import {h} from "./dom.js";
import {bytes} from "./format.js";
import {t} from "./text.js";

const DURATIONS = [[86400, "unit.day"], [3600, "unit.hour"], [60, "unit.minute"], [1, "unit.second"]];
const SIZES = [
  [2 ** 40, "TiB"], [1e12, "TB"], [2 ** 30, "GiB"], [1e9, "GB"], [2 ** 20, "MiB"], [1e6, "MB"], [1e3, "kB"], [2 ** 10, "KiB"],
];

function withUnit(name, value) {
  if (!Number.isInteger(value) || value === 0) return value;
  const exact = (units) => units.find(([size]) => value % size === 0);
  if (name.endsWith("_s")) {
    const [size, unit] = exact(DURATIONS);
    return t(unit, {n: value / size});
  }
  if (!name.endsWith("_bytes")) return value;
  const [size, unit] = exact(SIZES) ?? [];
  return size ? `${value / size} ${unit}` : bytes(value);
}

/**
 * Its tooltip has the value as the API gives it.
 * @param {string} tag
 * @param {string} name
 * @param {string | number | boolean} value
 */
export const keyword = (tag, name, value) => h(tag, {title: `${name}=${value}`}, `${name}=${withUnit(name, value)}`);
