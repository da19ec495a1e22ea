// A band of time, from now on, that shows what is due when: messages one by one
// while there are few, as columns when there are many. It can be moved and
// zoomed with pointer, wheel and keys; a message can be dragged to another time.
import {roundUp, timeMarks} from "./chart.js";
import {escaped, h, setText, svg} from "./dom.js";
import {axisTime, compact, dayAndTime, duration} from "./format.js";
import {t} from "./text.js";

const HEIGHT = 210;
const FOOT = 24;
const LANE = 25;  // px, of one label above another
const LANES = 6;
const STRIP = 14;     // px above the axis, for those without a label
const REPEATS = 200;  // of one message, drawn at most
const LABEL = 150;    // px, widest
const SHORTEST_MS = 10e3;
const LONGEST_MS = 2 * 365 * 86400e3;
const LEFT = 0.04;  // of the span, before now

const WIDTHS_MS = [
  100,   200,   500,    1e3,    2e3,    5e3,     10e3,    15e3,    30e3,    60e3,     120e3,   300e3,
  600e3, 900e3, 1800e3, 3600e3, 7200e3, 10800e3, 21600e3, 43200e3, 86400e3, 172800e3, 604800e3
];

/**
 * now() is the cluster's time in ms. `changed` hears when another span is to be
 * seen, `opened` that a message is wanted, `moved` that it was dragged to a time.
 * `span` and `start` are its first view; without a start, it runs with time.
 */
export function timeline({now, changed, opened, moved, span = 3600e3, start}) {
  const picture = svg("svg", {height: HEIGHT, "aria-hidden": "true"});
  const pins = h("div", {class: "pins"});
  const tip = h("div", {class: "tip", "aria-hidden": "true"});
  const element =
    h("div", {
      class: "timeline",
      tabindex: "0",
      role: "group",
      "aria-label": t("timeline"),
      "aria-describedby": "timeline-help",
    },
      picture, pins, tip);
  span = Math.min(LONGEST_MS, Math.max(SHORTEST_MS, span));
  let width = 0;
  let columns = {from: 0, width: 1, counts: []};
  let messages =
    [];  // {id, due, topic, every, times, until}, times in ms; undefined: too many to be told apart
  const buttons = new Map();

  const from = () => start ?? now() - span * LEFT;
  const x = (at) => ((at - from()) / span) * width;
  const timeAt = (px) => from() + (px / width) * span;

  /* ---- what is to be seen */

  const view = () => ({from: from(), to: from() + span});

  /**
   * Spans for the columns, 5 px wide or some more, that stay where they are when the
   * band moves.
   */
  function columnsWanted() {
    const each = WIDTHS_MS.find((w) => (w / span) * width >= 5) ?? WIDTHS_MS.at(-1);
    const first = Math.floor(from() / each) * each;
    return {from: first, width: each, count: Math.min(1000, Math.ceil(span / each) + 2)};
  }

  function look(newStart, newSpan) {
    span = Math.min(LONGEST_MS, Math.max(SHORTEST_MS, newSpan));
    start = newStart === undefined || newStart <= now() - span * LEFT ? undefined : newStart;
    draw();
    changed();
  }
  const zoom = (factor, px = width * LEFT) => {
    const wanted = Math.min(LONGEST_MS, Math.max(SHORTEST_MS, span * factor));
    look(start === undefined && px <= width * LEFT ? undefined : timeAt(px) - (px / width) * wanted, wanted);
  };
  const move = (share) => look(from() + span * share, span);

  /* ---- drawing */

  function drawColumns(parts) {
    const most = roundUp(Math.max(1, ...columns.counts));
    const room = HEIGHT - FOOT - 26;
    const each = Math.max(1, (columns.width / span) * width - 1.5);
    columns.counts.forEach((n, i) => {
      const left = x(columns.from + i * columns.width);
      if (n === 0 || left + each < 0 || left > width) return;
      const tall = Math.max(2, (n / most) * room);
      parts.push(svg("rect", {
        class: "column",
        x: left,
        y: HEIGHT - FOOT - tall,
        width: each,
        height: tall,
        rx: Math.min(2, each / 2)
      }));
    });
    parts.push(
      svg("line", {class: "grid", x1: 0, x2: width, y1: HEIGHT - FOOT - room, y2: HEIGHT - FOOT - room}),
      svg("text", {x: width - 4, y: HEIGHT - FOOT - room - 5, "text-anchor": "end"}, compact(most)));
  }

  function pinOf(message) {
    const known = buttons.get(message.id);
    if (known) return known;
    const pin = h("button", {type: "button", class: "pin"}, h("span", {}, message.topic));
    pin.addEventListener(
      "click", () => pin.dataset.dragged ? delete pin.dataset.dragged : opened(message.id));
    dragged(pin, () => messages?.find((m) => m.id === message.id));
    buttons.set(message.id, pin);
    return pin;
  }

  /** When a message comes again, as far as is to be seen. */
  function drawRepeats({due, every, times, until}, parts) {
    const last = Math.min(from() + span, until ?? Infinity);
    const most = Math.min(times ?? REPEATS, REPEATS);
    for (let n = 1, at = due + every; n < most && at <= last; n++, at += every) {
      parts.push(svg("circle", {class: "repeat", cx: x(at), cy: HEIGHT - FOOT - 7, r: 3}));
    }
  }

  /** Labels side by side where there is room, else one above another. */
  function drawPins(parts) {
    const ends = Array(LANES).fill(-Infinity);
    const shown = new Set();
    for (const message of messages) {
      const left = x(message.due);
      if (left < -LABEL || left > width) continue;
      const pin = pinOf(message);
      const room = Math.min(LABEL, width - left);
      const lane = room < 40 ? -1 : ends.findIndex((end) => end < left);
      const top = HEIGHT - FOOT - STRIP - (lane + 1) * LANE;
      pin.classList.toggle("bare", lane < 0);
      pin.classList.toggle("again", Boolean(message.every));
      pin.setAttribute(
        "aria-label", t("timeline.pin", {topic: escaped(message.topic), when: dayAndTime(message.due)}));
      if (!pin.classList.contains("held")) pin.style.left = `${left}px`;
      pin.style.top = `${top}px`;
      pin.style.maxWidth = `${room}px`;
      if (lane >= 0) ends[lane] = left + Math.min(room, 22 + message.topic.length * 7);
      if (!pin.isConnected) pins.append(pin);
      if (message.every) drawRepeats(message, parts);
      shown.add(message.id);
      parts.push(svg("line", {class: "stem", x1: left, x2: left, y1: top + 10, y2: HEIGHT - FOOT}));
    }
    return shown;
  }

  function draw() {
    width = element.clientWidth;
    if (width === 0) return;
    picture.setAttribute("width", width);
    const marks = timeMarks(from(), from() + span, Math.max(2, Math.floor(width / 90)));
    const parts =
      marks.at.map((at) => svg("line", {class: "tick", x1: x(at), x2: x(at), y1: 0, y2: HEIGHT - FOOT}));
    parts.push(
      ...marks.at.filter((at) => x(at) > 26 && x(at) < width - 26)
        .map(
          (at) => svg("text", {x: x(at), y: HEIGHT - 7, "text-anchor": "middle"}, axisTime(at, marks.step))));
    let shown = new Set();
    if (messages === undefined) drawColumns(parts);
    else shown = drawPins(parts);
    for (const [id, pin] of buttons) {
      if (shown.has(id)) continue;
      pin.remove();
      buttons.delete(id);
    }
    parts.push(svg("line", {class: "axis", x1: 0, x2: width, y1: HEIGHT - FOOT, y2: HEIGHT - FOOT}));
    const here = x(now());
    if (here >= 0) {
      parts.push(
        svg("rect", {class: "past", x: 0, y: 0, width: here, height: HEIGHT - FOOT}),
        svg("line", {class: "now", x1: here, x2: here, y1: 0, y2: HEIGHT - FOOT}),
        svg("circle", {class: "now", cx: here, cy: HEIGHT - FOOT, r: 3.5}));
    }
    picture.replaceChildren(...parts);
  }

  /* ---- pointer, wheel, keys */

  function say(px, text) {
    setText(tip, text);
    tip.classList.add("on");
    tip.style.translate = `${Math.min(Math.max(0, px - tip.offsetWidth / 2), width - tip.offsetWidth)}px 4px`;
  }
  const hush = () => tip.classList.remove("on");

  /** Calls step(dx) while the pointer is held, then end(dx, whether it moved). */
  function hold(event, on, step, end) {
    const began = event.clientX;
    let far = false;
    const stop = new AbortController();
    on.setPointerCapture(event.pointerId);
    on.addEventListener("pointermove", (e) => {
      far ||= Math.abs(e.clientX - began) > 4;
      if (far) step(e.clientX - began);
    }, {signal: stop.signal});
    const finish = (e) => {
      stop.abort();
      end(e.clientX - began, far && e.type === "pointerup");
    };
    for (const type of ["pointerup", "pointercancel"])
      on.addEventListener(type, finish, {signal: stop.signal});
  }

  function dragged(pin, messageOf) {
    pin.addEventListener("pointerdown", (event) => {
      event.stopPropagation();
      const message = messageOf();
      if (moved === undefined || event.button !== 0 || message === undefined) return;
      const left = x(message.due);
      const timeOf = (dx) => Math.max(now(), Math.round(timeAt(left + dx) / 1000) * 1000);
      hold(
        event, pin,
        (dx) => {
          pin.classList.add("held");
          pin.style.left = `${left + dx}px`;
          say(left + dx, t("timeline.move", {when: dayAndTime(timeOf(dx))}));
        },
        (dx, far) => {
          pin.classList.remove("held");
          hush();
          if (!far) return;
          pin.dataset.dragged = "yes";  // no click
          moved(message.id, timeOf(dx));
        });
    });
  }

  element.addEventListener("pointerdown", (event) => {
    if (event.button !== 0) return;
    const began = from();
    const px = event.clientX - element.getBoundingClientRect().left;
    element.classList.add("held");
    hold(
      event, element,
      (dx) => {
        start = began - (dx / width) * span;
        draw();
      },
      (dx, far) => {
        element.classList.remove("held");
        if (far) look(start, span);
        else if (messages === undefined) zoom(0.25, px);
      });
  });
  element.addEventListener("pointermove", (event) => {
    if (element.classList.contains("held") || messages !== undefined) return;
    const px = event.clientX - element.getBoundingClientRect().left;
    const i = Math.floor((timeAt(px) - columns.from) / columns.width);
    if (!columns.counts[i]) return hush();
    const at = columns.from + i * columns.width;
    say(
      px,
      t("timeline.column", {n: columns.counts[i], from: dayAndTime(at), length: duration(columns.width)}));
  });
  element.addEventListener("pointerleave", hush);
  element.addEventListener("wheel", (event) => {
    const px = event.clientX - element.getBoundingClientRect().left;
    if (event.ctrlKey || event.metaKey) zoom(Math.exp(event.deltaY / 200), px);
    else if (Math.abs(event.deltaX) > Math.abs(event.deltaY)) move(event.deltaX / width);
    else return;
    event.preventDefault();
  }, {passive: false});
  const KEYS = {
    ArrowLeft: () => move(-0.2),
    ArrowRight: () => move(0.2),
    "+": () => zoom(0.5),
    "-": () => zoom(2),
    Home: () => look(undefined, span),
  };
  element.addEventListener("keydown", (event) => {
    if (!(event.key in KEYS) || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    KEYS[event.key]();
  });
  new ResizeObserver(draw).observe(element);

  /**
   * Either messages to be shown one by one, or undefined and how many there are
   * in each span: {from, width, counts}.
   */
  function update(newMessages, newColumns) {
    messages = newMessages;
    columns = newColumns ?? columns;
    draw();
  }
  return {
    element,
    view,
    columnsWanted,
    update,
    draw,
    zoom,
    show: (ms) => look(undefined, ms),
    home: () => look(undefined, span),
    span: () => span,
    start: () => start,
  };
}
