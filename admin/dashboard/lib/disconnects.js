// How the recent connections of a client have ended.
import * as api from "./api.js";
import {h, setText} from "./dom.js";
import {duration, when} from "./format.js";
import {t, textOr} from "./text.js";
import {badge, section, table} from "./ui.js";

const ORDERLY = ["normal", "server_shutdown"];

/** @param {string} id the whole client id */
export const readDisconnects = (id) => api.get(api.path`/clients/${id}/disconnects`);

/** @param {{reason: string}} end */
export const reasonBadge = ({reason}) =>
  badge(textOr(`ends.reason.${reason}`, reason), ORDERLY.includes(reason) ? "" : "rust");

const codeOf = ({reason_code: code}) => code >= 0x80 ? ` (0x${code.toString(16).toUpperCase()})` : "";

/** @param {string} id */
export function disconnectsPanel(id) {
  const missing = h("p", {class: "help"});
  const rows = table({
    label: t("ends"),
    none: t("ends.none"),
    key: (end) => end.key,
    columns: [
      {title: t("audit.when"), kind: "whole", show: (end) => when(end.disconnected_at)},
      {title: t("ends.reason"), kind: "long main", show: (end) => [reasonBadge(end), h("small", {}, end.message, codeOf(end))]},
      {title: t("ends.duration"), kind: "number", show: (end) => end.duration_ms === null ? "–" : duration(end.duration_ms)},
      {title: t("keepalive"), kind: "number", show: (end) => end.keepalive ? t("unit.second", {n: end.keepalive}) : "–"},
      {title: t("user"), kind: "long", show: (end) => end.username ?? "–"},
      {title: t("address"), show: (end) => [end.ip_address ? `${end.ip_address}:${end.port}` : "–", h("small", {}, end.node)]},
    ],
  });
  const refresh = async () => {
    const {data, meta: {unanswered: nodes = []}} = await readDisconnects(id);
    rows.update(data.map((end, i) => ({...end, key: data.length - i})));
    setText(missing, nodes.length > 0 ? t("ends.missing", {nodes: nodes.join(", ")}) : "");
    missing.hidden = nodes.length === 0;
  };
  return {element: section(t("ends"), h("div", {}, missing, rows.element)), refresh};
}
