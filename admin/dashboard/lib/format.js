// Numbers, sizes, times, as the chosen language writes them.
import {language, t} from "./text.js";

const locale = language === "zh" ? "zh-CN" : "en";
const whole = new Intl.NumberFormat(locale, {maximumFractionDigits: 0});
const short = new Intl.NumberFormat(locale, {notation: "compact", maximumFractionDigits: 1});
const tenth = new Intl.NumberFormat(locale, {maximumFractionDigits: 1});
const TIME = {
  hour: "2-digit",
  minute: "2-digit",
  second: "2-digit",
  hourCycle: "h23"
};
const clock = new Intl.DateTimeFormat(locale, TIME);
const minutes = new Intl.DateTimeFormat(locale, {hour: "2-digit", minute: "2-digit", hourCycle: "h23"});
const day = new Intl.DateTimeFormat(locale, {month: "short", day: "numeric"});
const thisYear = new Intl.DateTimeFormat(locale, {month: "short", day: "numeric", ...TIME});
const full = new Intl.DateTimeFormat(locale, {year: "numeric", month: "short", day: "numeric", ...TIME});

export const number = (n) => (n === null || n === undefined ? "–" : whole.format(n));
const BOUND_SIGNS = {at_least: "≥ ", at_most: "≤ ", unknown: "? "};
/** A count of the API, with a sign if it is not exact. */
export const bounded = (row, name) => (BOUND_SIGNS[row[`${name}_bound`]] ?? "") + number(row[name]);
/** 12,345 as it is, 1.2M from a hundred thousand on. */
export const compact = (n) => (Math.abs(n) >= 100000 ? short.format(n) : number(n));
/** Per second: small rates keep a digit. */
export const rate = (n) => (n > 0 && n < 10 ? tenth.format(n) : compact(n));

export function bytes(n) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let i = 0;
  while (n >= 1024 && i < units.length - 1) {
    n /= 1024;
    i++;
  }
  return `${n < 10 && i > 0 ? tenth.format(n) : whole.format(n)} ${units[i]}`;
}

export const timeOfDay = (ms) => clock.format(ms);

/** The time, and as much of the date as it is not today's. */
export function dayAndTime(ms) {
  const [date, now] = [new Date(ms), new Date()];
  if (date.toDateString() === now.toDateString()) return clock.format(ms);
  return (date.getFullYear() === now.getFullYear() ? thisYear : full).format(ms);
}

/** For an axis: as exact as the distance of its marks needs. */
export function axisTime(ms, stepMs) {
  if (stepMs < 60e3) return clock.format(ms);
  if (stepMs < 86400e3) {
    const date = new Date(ms);
    const midnight = date.getHours() === 0 && date.getMinutes() === 0;
    return midnight ? day.format(ms) : minutes.format(ms);
  }
  return day.format(ms);
}

/** A time of the API, RFC 3339 or UNIX ms; "–" for null. */
export const when = (text) => (text ? dayAndTime(typeof text === "number" ? text : Date.parse(text)) : "–");

/** The two largest units: "3 h 20 min". */
export function duration(ms) {
  const seconds = Math.max(0, Math.round(ms / 1000));
  const parts = [
    [Math.floor(seconds / 86400), "unit.day"],
    [Math.floor(seconds / 3600) % 24, "unit.hour"],
    [Math.floor(seconds / 60) % 60, "unit.minute"],
    [seconds % 60, "unit.second"],
  ];
  const first = parts.findIndex(([n]) => n > 0);
  if (first < 0) return t("unit.second", {n: 0});
  return parts.slice(first, first + 2).filter(([n]) => n > 0).map(([n, unit]) => t(unit, {n})).join(" ");
}
