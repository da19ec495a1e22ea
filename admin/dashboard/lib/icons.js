// Icons: strokes on a field of 20 by 20.
import {svg} from "./dom.js";

const PATHS = {
  overview: "M3 13.5 7 9l3 3 7-8M3 17h14",
  metrics: "M4 17V9M8 17V4M12 17v-6M16 17V7",
  nodes:
    "M10 3.5a2 2 0 1 0 0 4 2 2 0 0 0 0-4ZM4.5 12.5a2 2 0 1 0 0 4 2 2 0 0 0 0-4ZM15.5 12.5a2 2 0 1 0 0 4 2 2 0 0 0 0-4ZM9 7.2l-3.4 5.5M11 7.2l3.4 5.5M6.6 14.5h6.8",
  alarms: "M10 3a5 5 0 0 0-5 5v4l-1.5 2.5h13L15 12V8a5 5 0 0 0-5-5ZM8 17h4",
  slow: "M4 3h12M4 17h12M6 3c0 4 4 5 4 7s-4 3-4 7M14 3c0 4-4 5-4 7s4 3 4 7",
  trace: "M4 3h12v14H4zM7 7h6M7 10h6M7 13h3",
  clients: "M5 3h10v14H5zM8.5 14.5h3",
  subscriptions: "M4 5h8M4 10h12M4 15h5M15 3v4M13 5h4",
  topics: "M4 3v11.5h4M4 8.5h4M10 6.5h7v4h-7zM10 12.5h7v4h-7z",
  retained: "M5 3h10v14l-5-3.5L5 17z",
  groups: "M3 10h4M7 10c4 0 3-5 7-5h3M7 10c4 0 3 5 7 5h3M7 10h10",
  delayed: "M10 3a7 7 0 1 0 0 14 7 7 0 0 0 0-14ZM10 6v4l3 2",
  letters: "M3 5h14v10H3zM3 5.5l7 5.5 7-5.5",
  streams: "M3 6h14M3 10h14M3 14h14M13 3v14",
  history: "M3.5 7A7 7 0 1 1 3 10M3 3.5V7h3.5M10 6.5V10l2.5 2",
  bridges: "M2 7h16M3 7v9M17 7v9M3 16c2-7 12-7 14 0",
  sinks: "M2 10h8M7 7l3 3-3 3M9 4h8v12H9",
  try: "M3 4h14v9h-7l-4 3.5V13H3z",
  users: "M10 3.5a3 3 0 1 0 0 6 3 3 0 0 0 0-6ZM4 16.5c0-3 2.5-5 6-5s6 2 6 5",
  logins: "M8 3.5a3 3 0 1 0 0 6 3 3 0 0 0 0-6ZM2.5 16.5c0-3 2.3-5 5.5-5M11 12.5h6v4.5h-6zM12.5 12.5V11a1.5 1.5 0 0 1 3 0v1.5",
  banned: "M10 3a7 7 0 1 0 0 14 7 7 0 0 0 0-14ZM5.2 5.2l9.6 9.6",
  audit: "M5 3h10v14H5zM8 7h4M8 10h4M8 13h2",
  keys: "M7 9.5a3.5 3.5 0 1 0 0 7 3.5 3.5 0 0 0 0-7ZM9.5 10.5 16 4M13 7l2.5 2.5",
  settings: "M3 6h8M15 6h2M3 14h2M9 14h8M11 4v4h4V4zM5 12v4h4v-4z",
  menu: "M3 5.5h14M3 10h14M3 14.5h14",
  close: "M5 5l10 10M15 5 5 15",
  back: "M12 4 6 10l6 6",
  next: "M8 4l6 6-6 6",
  sun:
    "M10 7a3 3 0 1 0 0 6 3 3 0 0 0 0-6ZM10 2v2M10 16v2M2 10h2M16 10h2M4.5 4.5l1.4 1.4M14.1 14.1l1.4 1.4M4.5 15.5l1.4-1.4M14.1 5.9l1.4-1.4",
  leave: "M8 3H4v14h4M12 6l4 4-4 4M16 10H8",
  plus: "M10 4v12M4 10h12",
  minus: "M4 10h12",
  page: "M5 3h7l3 3v11H5zM8 9h4M8 12h4",
};

/** Decoration: what it stands for is said in text beside it or in a label. */
export function icon(name) {
  return svg(
    "svg", {class: "icon", viewBox: "0 0 20 20", "aria-hidden": "true"},
    svg("path", {d: PATHS[name] ?? PATHS.page}));
}
