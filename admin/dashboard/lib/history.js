// Turns the samples of the API's /monitor routes into charts.
import * as api from "./api.js";
import {timeChart} from "./chart.js";
import {h} from "./dom.js";
import {rate} from "./format.js";
import {t} from "./text.js";
import {choice} from "./ui.js";

const SAMPLE_S = 10;
const FINE_S = 3600;  // for which a queue has every sample
const SHORTEST_S = 300;  // of a chart, when there is no more history

export const spans = () => [
  [3600, t("span.hour", {n: 1})], [21600, t("span.hour", {n: 6})],
  [86400, t("span.day", {n: 1})], [604800, t("span.day", {n: 7})],
];

const endOf = (sample) => sample.time_stamp + sample.interval * 1000;

export const pointsOf = (samples, values) =>
  samples.map((s) => ({at: endOf(s), gap: 1000 * (s.interval + SAMPLE_S * 1.5), values: values(s)}));
export const perSecond = (name) => (s) => s[name] / s.interval;

/** The time range for samples of the last `seconds`, as timeChart() takes it. */
export function windowOf(samples, seconds) {
  const to = Date.now();
  const from = Math.max(to - seconds * 1000, Math.min(samples[0]?.time_stamp ?? to, to - SHORTEST_S * 1000));
  return {from, to};
}

/** The API leaves out a long interval that is unfinished or has a gap. The last hour's samples fill those in. */
async function readGroupSamples(subscription, seconds) {
  const read = (latest) => api.get(api.path`/shared_groups/${subscription}/monitor?latest=${latest}`);
  const [fine, wide] = await Promise.all([read(FINE_S), seconds > FINE_S ? read(seconds) : []]);
  const isCovered = ({time_stamp: at}) => wide.some((s) => at >= s.time_stamp && at < endOf(s));
  return [...wide, ...fine.filter((s) => !isCovered(s))].sort((a, b) => a.time_stamp - b.time_stamp);
}

/** A panel with the backlog and the rates of a durable group. */
export function groupCharts(subscription) {
  const rates = [
    {field: "received", name: t("flow.in"), color: "blue"},
    {field: "finished", name: t("groups.finished"), color: "green", down: true},
    {field: "dead_letters", name: t("groups.dead"), color: "red", down: true},
  ];
  const levels = [{name: t("groups.unfinished"), color: "blue"}];
  const backlog = timeChart({label: t("sinks.backlog"), series: levels});
  const flow = timeChart({label: t("flow"), series: rates, format: (n) => t("persecond", {n: rate(n)})});
  const figure = (chart, series) => h("div", {},
    h("p", {class: "legend"}, series.map((s) => h("span", {}, h("i", {class: s.color}), s.name))), chart.element);
  const charts = h("div", {class: "halves"}, figure(backlog, levels), figure(flow, rates));
  const none = h("p", {class: "empty", hidden: true}, t("groups.nohistory"));
  let seconds = 3600;

  async function refresh() {
    const asked = seconds;
    const samples = await readGroupSamples(subscription, asked);
    if (asked !== seconds) return;
    const window = windowOf(samples, seconds);
    charts.hidden = samples.length === 0;
    none.hidden = !charts.hidden;
    backlog.update(pointsOf(samples, (s) => [s.unfinished]), window);
    flow.update(pointsOf(samples, (s) => rates.map(({field}) => perSecond(field)(s))), window);
  }
  const range = choice(t("span"), spans(), seconds, (chosen) => {
    seconds = chosen;
    refresh().catch(() => {});
  });
  const element =
    h("section", {class: "panel"}, h("header", {}, h("h2", {}, t("groups.history")), range), charts, none);
  return {element, refresh};
}
