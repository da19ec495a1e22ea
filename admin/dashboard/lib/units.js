// Sizes and durations as the configuration and avocetctl take them; see base/units.h.

const SIZES = [
  [2 ** 40, "TiB", "Ti", "T"], [1e12, "TB"], [2 ** 30, "GiB", "Gi", "G"], [1e9, "GB"], [2 ** 20, "MiB", "Mi", "M"],
  [1e6, "MB"], [1e3, "kB"], [2 ** 10, "KiB", "Ki", "K"], [1, "B", "byte", "bytes", ""],
];
const DURATIONS_MS = [
  [365 * 86400e3, "y", "year", "years"], [7 * 86400e3, "w", "week", "weeks"], [86400e3, "d", "day", "days"],
  [3600e3, "h", "hr", "hrs", "hour", "hours"], [60e3, "m", "min", "mins", "minute", "minutes"],
  [1e3, "s", "sec", "secs", "second", "seconds"], [1, "ms", "msec", "millisecond", "milliseconds"],
];
const PART = /(\d+(?:\.\d+)?)\s*([a-z]*)\s*/gi;

const factorOf = (units, name) =>
  units.find(([, ...names]) => names.some((one) => one.toLowerCase() === name.toLowerCase()))?.[0] ?? NaN;

/** Pairs of a number and a unit; none if the text has anything else. */
function partsOf(text) {
  const parts = [...text.matchAll(PART)];
  return parts.map(([all]) => all).join("") === text ? parts.map(([, n, unit]) => [Number(n), unit]) : [];
}

/** The bytes in "20GB" or "1.5 GiB"; NaN for other text. */
export function parseSize(text) {
  const parts = partsOf(text.trim());
  if (parts.length !== 1) return NaN;
  const [[n, unit]] = parts;
  const factor = factorOf(SIZES, unit);
  return factor === 1 ? n : Math.round(n * factor);
}

/** The seconds in "90", "15m" or "1h30m"; NaN for other text. */
export function parseSeconds(text) {
  const parts = partsOf(text.trim());
  if (parts.length === 1 && parts[0][1] === "") return parts[0][0];
  const factors = parts.map(([, unit]) => factorOf(DURATIONS_MS, unit));
  if (parts.length === 0 || factors.some((factor, i) => factor >= factors[i - 1])) return NaN;
  return Math.round(parts.reduce((ms, [n], i) => ms + n * factors[i], 0)) / 1000;
}

function largestExact(units, n) {
  const [factor, name] = units.find(([size]) => n % size === 0);
  return [n / factor, name];
}

/** A number and the largest unit that is exact: [20, "GB"]. */
export const exactSize = (bytes) => largestExact(SIZES, bytes);
/** The same up to days: [90, "m"]. */
export const exactDuration = (seconds) => largestExact(DURATIONS_MS.slice(2), seconds * 1000);

export const sizeText = (bytes) => bytes === 0 ? "0" : exactSize(bytes).join("");
export const secondsText = (seconds) => seconds === 0 ? "0" : exactDuration(seconds).join("");
