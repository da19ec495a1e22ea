import {remembered} from "../lib/address.js";
import * as api from "../lib/api.js";
import {h} from "../lib/dom.js";
import {number, rate} from "../lib/format.js";
import {matching} from "../lib/search.js";
import {t} from "../lib/text.js";
import {check, code, nodeFilter, search, section, table} from "../lib/ui.js";

// Groups of counters by the first part of their names; the last one has the rest.
const GROUPS = [
  ["messages", ["messages", "delivery", "will", "shared", "topic"]],
  ["packets", ["packets", "bytes"]],
  ["clients", ["client", "session", "subscribe"]],
  ["rights", ["authentication", "authorization", "access"]],
  ["cluster", []],
];
const groupOf = (name) =>
  (GROUPS.find(([, parts]) => parts.includes(name.split(".")[0])) ?? GROUPS.at(-1))[0];

/** Sums over nodes: name → count. */
function sums(nodes) {
  const out = new Map();
  for (const node of nodes) {
    for (const [name, n] of Object.entries(node)) {
      if (name !== "node") out.set(name, (out.get(name) ?? 0) + n);
    }
  }
  return out;
}

const counterTable = (title) => table({
  label: title,
  none: t("metrics.none"),
  key: (c) => c.name,
  columns: [
    {title: t("name"), kind: "long", show: (c) => code(c.name)},
    {
      title: t("metrics.now"),
      kind: "number",
      show: (c) => c.speed > 0 ? t("persecond", {n: rate(c.speed)}) : ""
    },
    {title: t("metrics.total"), kind: "number", show: (c) => number(c.total)},
  ],
});

export default {
  group: "watch",
  place: 1,
  icon: "metrics",
  needs: "GET /metrics",
  open(page) {
    const draw = () => update();
    const filter = search(t("metrics.filter"), draw);
    const {control: node, offer} = nodeFilter(draw);
    const all = check(t("metrics.all"), {onchange: draw});
    remembered("zeros", all.control);
    const tables = GROUPS.map(([name]) => [name, counterTable(t(`metrics.${name}`))]);
    page.aside(filter, node, all);
    page.root.append(
      h("div", {class: "masonry"}, tables.map(([name, one]) => section(t(`metrics.${name}`), one.element))));
    let now = [];
    let before = [];
    let seconds = 1;

    function update() {
      const mine = (nodes) => nodes.filter((n) => node.value === "" || n.node === node.value);
      // A node that has just appeared or restarted has no rate yet.
      const earlier = (node) => before.find((n) => n.node === node.node && n["bytes.received"] <= node["bytes.received"]);
      const steady = mine(now).filter(earlier);
      const [old, fresh] = [sums(steady.map(earlier)), sums(steady)];
      const rows =
        [...sums(mine(now))]
          .filter(([, total]) => total > 0 || all.control.checked)
          .map(
            ([name, total]) => ({name, total, speed: old.has(name) ? (fresh.get(name) - old.get(name)) / seconds : 0}));
      for (const [group, one] of tables) one.update(matching(rows, filter.value.trim()).filter((row) => groupOf(row.name) === group));
    }

    let at;
    page.every(2, async () => {
      const answer = await api.get("/metrics");
      [before, now] = [now, answer];
      [seconds, at] = [(Date.now() - at) / 1000, Date.now()];
      offer(now.map((one) => one.node));
      update();
    });
  },
};
