// Memory, disk and backlog use, from the rows of GET /nodes.
import {meter} from "./chart.js";
import {h, setText} from "./dom.js";
import {bytes, number} from "./format.js";
import {t} from "./text.js";

/** A limit of 0 means that there is none. */
function usage(used, limit) {
  if (used === undefined) return undefined;
  return limit > 0 ? meter(used / limit, t("usage", {used: bytes(used), limit: bytes(limit)})) : bytes(used);
}

/** A node of version 0.9.0 can report 0 for the budget's figure after much memory was freed. */
export const memoryUsed = (node) => node.memory_budget_used || node.memory_used;

export const memoryUsage = (node) => usage(memoryUsed(node), node.memory_budget);

/** The total is what the store holds plus what it can still get; other programs share the disk. */
export const diskUsage = (node) => usage(node.disk_used, node.disk_used + node.disk_available);

export const diskBudget = (node) => node.disk_budget === undefined ? undefined
  : t("disk.budget.left", {budget: bytes(node.disk_budget), reserve: bytes(node.disk_reserve)});

/** Name and value pairs. Backlogs are replicated, so any running node has the figures. */
export const backlogFacts = (node) => [
  [t("backlog.memory"), usage(node.backlog_memory_bytes, node.backlog_memory_limit)],
  [t("backlog.disk"), usage(node.backlog_disk_bytes, node.backlog_disk_limit)],
  [t("backlog.messages"), number(node.backlog_disk_messages)],
];

/** A notice that is visible while the cluster refuses to store messages. update() takes GET /cluster. */
export function refusalNotice() {
  const element = h("p", {class: "notice", role: "alert", hidden: true});
  const update = ({refusal, refusal_node: node}) => {
    element.hidden = !refusal;
    setText(element, refusal ? t(`refusal.${refusal}`, {node: node ?? "–"}) : "");
  };
  return {element, update};
}
