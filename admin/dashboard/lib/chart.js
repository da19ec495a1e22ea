// Charts over time, drawn as SVG in the pixels there are.
import {h, svg} from "./dom.js";
import {axisTime, compact, dayAndTime} from "./format.js";

const FOOT = 20;  // px for the times

/** The next of 1, 2, 5, 10, … that holds n. */
export function roundUp(n) {
  const power = 10 ** Math.floor(Math.log10(Math.max(n, 1)));
  return [1, 2, 5, 10].map((f) => f * power).find((f) => f >= n) ?? 10 * power;
}

const STEPS_S = [
  1,    2,    5,     10,    15,    30,    60,     120,    300,     600,     900,     1800,
  3600, 7200, 10800, 21600, 43200, 86400, 172800, 604800, 1209600, 2592000, 7776000, 31536000
];

/** Round times between two, at most `most` of them: {step, at: [ms, …]}. */
export function timeMarks(from, to, most) {
  const step = 1000 * (STEPS_S.find((s) => (to - from) / (s * 1000) <= most) ?? STEPS_S.at(-1));
  const zone = new Date(from).getTimezoneOffset() * 60e3;  // midnight is here, not in Greenwich
  const at = [];
  for (let ms = Math.ceil((from - zone) / step) * step + zone; ms <= to; ms += step) at.push(ms);
  return {step, at};
}

/**
 * Areas over time. Each of `series` {name, color, down} has one value in a
 * point; those with `down` hang from the middle, on the same scale.
 *
 * update(points, span): points {at (ms), values, gap}; the line is broken where more
 * than `gap` ms lie before one. The span's `gap` is for points without their own.
 */
export function timeChart({label, series, height = 180, format = compact}) {
  const picture = svg("svg", {role: "img", "aria-label": label, height});
  const tip = h("div", {class: "tip", "aria-hidden": "true"});
  const cross = h("div", {class: "cross"});
  const element = h("div", {class: "chart"}, picture, cross, tip);
  const mirrored = series.some((s) => s.down);
  const bottom = height - FOOT;
  const zero = mirrored ? bottom / 2 : bottom;
  let drawn = {points: [], from: 0, to: 1, gap: Infinity};
  let width = 0;

  const x = (at) => ((at - drawn.from) / (drawn.to - drawn.from)) * width;

  function areaOf(i, scale) {
    const sign = series[i].down ? 1 : -1;
    const room = (mirrored ? zero : bottom) - 14;
    const y = (v) => zero + sign * (v / scale) * room;
    let line = "";
    let area = "";
    let before;
    for (const point of drawn.points) {
      const px = x(point.at).toFixed(1);
      const py = y(point.values[i]).toFixed(1);
      if (before === undefined || point.at - before.at > (point.gap ?? drawn.gap)) {
        if (before) area += `L${x(before.at).toFixed(1)},${zero}Z`;
        line += `M${px},${py}h0`;
        area += `M${px},${zero}L${px},${py}`;
      } else {
        line += `L${px},${py}`;
        area += `L${px},${py}`;
      }
      before = point;
    }
    if (before) area += `L${x(before.at).toFixed(1)},${zero}Z`;
    const top = y(scale);
    const firstOfItsSide = series.findIndex((s) => s.down === series[i].down) === i;
    return [
      ...firstOfItsSide ? [
        svg("line", {class: "grid", x1: 0, x2: width, y1: top, y2: top}),
        svg("text", {class: "scale", x: 0, y: series[i].down ? top - 5 : top - 4}, format(scale)),
      ] : [],
      svg("path", {class: `area ${series[i].color}`, d: area}),
      svg("path", {class: `line ${series[i].color}`, d: line}),
    ];
  }

  function draw() {
    width = element.clientWidth;
    if (width === 0) return;
    picture.setAttribute("width", width);
    const scale = roundUp(Math.max(1, ...drawn.points.flatMap((p) => p.values)));
    const marks = timeMarks(drawn.from, drawn.to, Math.max(2, Math.floor(width / 90)));
    picture.replaceChildren(
      ...series.flatMap((s, i) => areaOf(i, scale)),
      svg("line", {class: "axis", x1: 0, x2: width, y1: zero, y2: zero}),
      ...marks.at.filter((at) => x(at) > 20 && x(at) < width - 20)
        .map(
          (at) => svg("text", {x: x(at), y: height - 5, "text-anchor": "middle"}, axisTime(at, marks.step))));
  }

  element.addEventListener("pointermove", (event) => {
    const at = drawn.from + (event.offsetX / width) * (drawn.to - drawn.from);
    const near = drawn.points.reduce(
      (best, p) => best === undefined || Math.abs(p.at - at) < Math.abs(best.at - at) ? p : best, undefined);
    if (near === undefined || event.target === tip) return;
    tip.replaceChildren(
      h("time", {}, dayAndTime(near.at)),
      ...series.map(
        (s, i) => h("div", {}, h("i", {class: s.color}), s.name, h("b", {}, format(near.values[i])))));
    const left = x(near.at);
    for (const one of [tip, cross]) one.classList.add("on");
    cross.style.translate = `${left}px 0`;
    tip.style.translate = `${left > width / 2 ? left - tip.offsetWidth - 10 : left + 10}px 0`;
  });
  element.addEventListener("pointerleave", () => {
    for (const one of [tip, cross]) one.classList.remove("on");
  });
  new ResizeObserver(draw).observe(element);

  function update(points, {from, to, gap = Infinity}) {
    drawn = {points, from, to, gap};
    const last = points.at(-1);
    picture.setAttribute(
      "aria-label",
      last === undefined ?
        label :
        `${label}: ${series.map((s, i) => `${s.name} ${format(last.values[i])}`).join(", ")}`);
    draw();
  }
  return {element, update};
}

/** A line without axes; update(values) keeps the last `length`. */
export function sparkline(color, length = 40) {
  const line = svg("path", {class: `line ${color}`});
  const element = svg(
    "svg", {class: "spark", viewBox: "0 0 100 24", preserveAspectRatio: "none", "aria-hidden": "true"}, line);
  const values = [];
  function add(...more) {
    values.push(...more);
    values.splice(0, values.length - length);
    const top = Math.max(1, ...values);
    const from = length - values.length;
    line.setAttribute(
      "d",
      values
        .map(
          (v, i) => `${i === 0 ? "M" : "L"}${(((from + i) / (length - 1)) * 100).toFixed(1)},${
            (22 - (v / top) * 20).toFixed(1)}`)
        .join(""));
  }
  return {element, add};
}

/** A share of a whole, as a bar; the words stand beside it. */
export function meter(share, text) {
  const fill = h("i");
  fill.style.width = `${Math.min(100, Math.max(0, share * 100))}%`;
  return h(
    "div", {class: "meter"}, h("span", {class: "bar", "aria-hidden": "true"}, fill), h("span", {}, text));
}
