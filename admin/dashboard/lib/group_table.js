// The list of groups, with their backlogs and rates.
import * as api from "./api.js";
import {sparkline} from "./chart.js";
import {h, setText} from "./dom.js";
import {bounded, duration, number, rate} from "./format.js";
import {waitBadge} from "./group_wait.js";
import {t} from "./text.js";
import {badge, code, link, search, sortedTable} from "./ui.js";

/** @param {{online: number, member_count: number}} g */
export const members = (g) =>
  g.online === g.member_count ? number(g.member_count) : t("groups.online", {online: g.online, all: g.member_count});

/**
 * Whether a group stores its messages, and for how long it exists.
 * @param {{durable: boolean, ends_at: ?string, policy: {declared: boolean}}} g
 */
export function kindBadges(g) {
  if (!g.durable) return badge(t("groups.transient.short"));
  const left = g.ends_at && duration(Date.parse(g.ends_at) - Date.now());
  return [
    badge(t("durable"), "good"), " ",
    g.policy.declared ? badge(t("groups.declared"), "good") : badge(t("groups.undeclared")),
    left && [" ", badge(t("groups.ends", {left}), "rust")],
  ];
}

const linkTo = (page, g, text) => link(`${page}/${encodeURIComponent(g.subscription)}`, text);
const numeric = (title, sort, show) => ({title: t(title), kind: "number", sort, show});
const rateOf = (title, name) => numeric(title, name, (g) => g.trend ? t("persecond", {n: rate(g.trend[name])}) : "–");

function trendOf({trend}) {
  const samples = trend?.unfinished ?? [];
  if (samples.length < 2) return "–";
  const line = sparkline("blue", samples.length);
  line.add(...samples);
  return [line.element, h("span", {class: "hidden"}, t("groups.trend.text", {from: samples[0], to: samples.at(-1)}))];
}

const COLUMNS = [
  {
    title: t("subscription"),
    kind: "long main",
    sort: "subscription",
    show: (g) => [
      linkTo("groups", g, code(g.subscription)),
      !g.ending && [" ", kindBadges(g)],
      (g.paused || g.wait_reason) && [" ", waitBadge(g)],
    ],
  },
  numeric("groups.members", "online", members),
  numeric("queue.waiting", "depth", (g) => g.durable || g.ending || g.unfinished > 0 ? bounded(g, "depth") : "–"),
  {title: t("groups.trend"), show: trendOf},
  numeric("inflight", "inflight", (g) => g.durable || g.unfinished > 0 ? number(g.inflight) : "–"),
  rateOf("flow.in", "received_rate"),
  rateOf("groups.finished", "finished_rate"),
  numeric("groups.oldest.short", "oldest_age", (g) => g.unfinished > 0 ? duration(g.oldest_age * 1000) : "–"),
  numeric(
    "groups.dead", "dead_letters_stored",
    (g) => g.dead_letters_stored > 0 ? linkTo("letters", g, number(g.dead_letters_stored)) : "–"),
];

/** @param {{sort: string, limit?: number}} options the initial order, and the rows on a page */
export function groupsPanel(options) {
  const name = search(t("groups.search"), () => rows.restart());
  const rows = sortedTable({
    ...options,
    label: t("menu.groups"),
    key: (g) => g.subscription,
    columns: COLUMNS,
    read: (page, limit, sort) =>
      api.get(`/shared_groups${api.query({page, limit, sort, like_subscription: name.value.trim(), trend: true})}`),
    updated: () => setText(rows.element.querySelector(".empty"), t(name.value ? "groups.nomatch" : "groups.none")),
  });
  const element = h("section", {class: "panel"}, h("header", {}, h("div", {class: "filters"}, name)), rows.element);
  return {element, refresh: rows.refresh};
}
