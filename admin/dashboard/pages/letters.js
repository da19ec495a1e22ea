// Dead letters of shared groups, and unmatched and misaddressed messages.
import {remembered} from "../lib/address.js";
import * as api from "../lib/api.js";
import {h, patch, setText} from "../lib/dom.js";
import {bytes, number, when} from "../lib/format.js";
import {errorSummary, payloadColumn, topicColumn} from "../lib/messages.js";
import {may, ownTenant} from "../lib/permissions.js";
import {exactFirst, noMatch, readPage, sparingly, topicFilter} from "../lib/search.js";
import {t, textOr} from "../lib/text.js";
import {
  attempt, button, code, confirm, field, input, link, pagedTable, say, section, select, settled,
} from "../lib/ui.js";

const GROUPLESS = new Map([
  ["$delayed", {path: "/mqtt/delayed/unmatched", title: () => t("letters.unmatched")}],
  ["$misaddressed", {path: "/mqtt/misaddressed", title: () => t("letters.misaddressed")}],
]);
const PAGE_SIZE = 20;
const BATCH = 240;  // ids in one request; the audit log shows no more
const PINNED_MAX = 1000;  // letters that "all" names by id, so that later ones are left alone
const REASONS = [
  "max_deliveries", "rejected", "unconfirmed", "denied", "no_consumer", "no_subscriber", "max_age", "misaddressed",
  "not_authorized", "too_large", "invalid_topic", "plugin", "not_retained", "bad_request",
];
// The fields of a replay's answer that count the letters that stay.
const CAUSES = ["denied", "ambiguous", "too_large", "unreplayable", "replaced"];

/** The time-out that it was, or that it has paid. */
const nameOf = (letter) => letter.delayed_id ?? letter.settles ?? undefined;

const linkTo = (name, text) => link(`letters/${encodeURIComponent(name)}`, text);

function summaryPage(page) {
  const rows = pagedTable({
    label: t("menu.letters"),
    none: t("letters.none"),
    key: (row) => row.subscription,
    read: (index, limit) => api.get(`/dead_letters${api.query({page: index, limit})}`),
    columns: [
      {title: t("group"), kind: "long", show: (row) => linkTo(row.subscription, code(row.subscription))},
      {title: t("letters.count"), kind: "number", show: (row) => number(row.count)},
      {title: t("size"), kind: "number", show: (row) => bytes(row.bytes)},
    ],
  });
  page.root.append(
    h("p", {class: "lead"}, t("letters.about"),
      [...GROUPLESS].filter(([, {path}]) => may(`GET ${path}`))
        .flatMap(([name, {title}], i) => [i === 0 ? " " : ", ", linkTo(name, title())])),
    section("", rows.element));
  page.every(5, rows.refresh);
}

/** The search form. values() returns the API's query parameters. */
function searchForm(changed) {
  const oninput = settled(changed);
  const topic = input({type: "search", placeholder: "orders/#", oninput});
  const name = input({type: "search", oninput});
  const id = input({type: "search", oninput});
  const error = input({type: "search", oninput});
  const reason = select([["", t("letters.any")], ...REASONS.map((r) => [r, t(`letter.${r}`)])], {oninput});
  const [from, to] = [0, 1].map(() => input({type: "datetime-local", oninput}));
  for (const [key, control] of Object.entries({id, topic, name, error, reason, from, to})) remembered(key, control);
  const time = (control, extraMs) => control.value && new Date(Date.parse(control.value) + extraMs).toISOString();
  const values = () => ({
    topic: topicFilter(topic.value),
    like_delayed_id: name.value.trim(),
    with_steps: name.value.trim() ? true : "",  // the buttons act on the letters that the list shows
    msgid: id.value.trim(),
    like_error: error.value.trim(),
    reason: reason.value,
    gte_dead_at: time(from, 0),
    lte_dead_at: time(to, 59999),  // the whole minute
  });
  const others = [
    field(t("letters.error"), error),
    field(t("letters.name"), name), field(t("letters.reason"), reason),
    field(t("letters.from"), from), field(t("letters.to"), to), field(t("id"), id),
  ];
  // Only a narrow screen folds them. A filter that is in use always stays visible.
  const toggle = h("button", {type: "button", class: "quiet fold", onclick: () => unfold(toggle.ariaExpanded !== "true")});
  function unfold(open) {
    toggle.ariaExpanded = String(open);
    setText(toggle, t(open ? "letters.filters.fewer" : "letters.filters.more"));
    for (const one of others) one.classList.toggle("folded", !open && one.querySelector("input, select").value === "");
  }
  unfold(false);
  const element = h("div", {class: "search", role: "search"}, field(t("sinks.filter"), topic), toggle, others);
  return {element, values, isUsed: () => Object.values(values()).some(Boolean)};
}

/** The list of a queue that has ended goes with its last letter. A team then gets 403. */
const isGone = (error) => error.status === 404 || error.code === "UNAUTHORIZED_TENANT";

async function findIds(path, filters, signal) {
  const ids = [];
  let cursor;
  do {
    const {data, meta} = await api.get(path + api.query({...filters, payload: "none", limit: 10000, cursor}));
    ids.push(...data.map((letter) => letter.id));
    cursor = meta.cursor;
  } while (cursor && !signal.aborted);
  return ids;
}

/**
 * Replays or deletes in batches, and sums up the answers. A request without ids waits for the last one.
 * After `signal` it sends no further batch, and throws an error that says how far it got.
 */
async function inBatches(ids, outcome, signal, send) {
  let total = {[outcome]: 0};
  const left = Object.fromEntries(CAUSES.map((cause) => [cause, 0]));
  for (let i = 0; i < ids.length && !total.group_full; i += BATCH) {
    if (signal.aborted) throw new Error(t(`letters.stopped.${outcome}`, {n: total[outcome], count: ids.length}));
    // One letter that has expired meanwhile must not stop the others.
    const answer = await send({ids: ids.slice(i, i + BATCH), ignore_missing: ids.length > 1});
    total = {...answer, [outcome]: total[outcome] + answer[outcome]};
    for (const cause of CAUSES) left[cause] += answer[cause] ?? 0;
    while (total.pending) {
      const later = await send({ids: []}).catch((error) => {
        if (!isGone(error)) throw error;
        return {remaining: 0};
      });
      total = {...later, [outcome]: total[outcome] + Math.max(0, total.remaining - later.remaining || 0)};
    }
  }
  return {...total, ...left};
}

/** Names each reason for which letters have stayed. Without ids, the replay was for all letters. */
function reportReplay(name, ids, answer) {
  const {replayed: n, remaining, pending, group_full: full} = answer;
  const causes = CAUSES.filter((cause) => answer[cause] > 0);
  const left = Math.min(remaining, ids ? ids.length - n : Infinity);
  const unmatched =
    GROUPLESS.has(name) && !pending ? causes.reduce((rest, cause) => rest - answer[cause], left) : 0;
  const reasons = [
    ...causes.map((cause) => t(`letters.left.${cause}`, {n: answer[cause]})),
    unmatched > 0 && t("letters.left.unmatched", {unmatched}),
  ].filter(Boolean);
  if (full) say(t("letters.replayed.full", {n, remaining}), "bad");
  else if (reasons.length > 0) say([t("letters.replayed.some", {n}), ...reasons].join(" "), "bad");
  else say(pending ? t("letters.replayed") : t("letters.replayed.all", {n}), "good");
}

function lettersPage(page, name) {
  const path = GROUPLESS.get(name)?.path ?? api.path`/shared_groups/${name}/dead_letters`;
  const selected = new Set();  // ids on the page that is shown
  const ownsList = ownTenant() === null || !GROUPLESS.has(name);
  const title = GROUPLESS.get(name)?.title() ?? name;
  let shown = [];
  const form = searchForm(() => rows.restart());

  // Without ids, these change all letters.
  const run = (request) => attempt(request).then(rows.refresh);
  const replay = (ids) => run(async () => reportReplay(name, ids, await (
    ids ? inBatches(ids, "replayed", page.signal, (body) => api.post(`${path}/replay`, body)) : api.post(`${path}/replay`, {}))));
  const remove = (ids) => run(async () => {
    const {deleted: n} =
      await (ids ? inBatches(ids, "deleted", page.signal, (body) => api.remove(path, body)) : api.remove(path));
    say(t("jobs.deleted", {n}), "good");
  });
  const askReplay = (ids, n) =>
    confirm(t("letters.replay"), t(ids ? "letters.replay.ask" : "letters.replay.all.ask", {n}), t("letters.replay"), () => replay(ids), title);
  const askRemove = (ids, n) =>
    confirm(t("letters.delete"), t(ids ? "letters.delete.some.ask" : "letters.delete.all.ask", {n}), t("delete"), () => remove(ids), title);
  const askRemoveOne = (letter) =>
    confirm(t("letters.delete"), t("letters.delete.ask", {...letter, id: letter.msgid ?? letter.id}), t("delete"), () => remove([letter.id]), title);
  const inDialog = (letter) => api.mayChange() && {
    others: [[t("delete"), () => askRemoveOne(letter)]],
    action: t("letters.replay"),
    submit: () => replay([letter.id]),
  };

  /** The buttons act on the selected letters, else on the search's result, else on all. */
  const scope = () => selected.size > 0 ? "selected" : form.isUsed() ? "matching" : "all";
  async function findTargets() {
    if (scope() === "selected") return {ids: [...selected]};
    const filters = form.values();  // as they were at the click
    if (scope() === "all" && ownsList) {
      const {count} = (await api.get(`${path}?limit=1&payload=none`)).meta;
      if (count > PINNED_MAX) return {count};
    }
    return {ids: await findIds(path, filters, page.signal)};
  }
  const inScope = (ask) => () => attempt(async () => {
    const {ids, count = ids.length} = await findTargets();
    if (!page.signal.aborted) ask(ids, count);
  });
  const replayMany = button(t("letters.replay.all"), inScope(askReplay));
  const removeMany = button(t("letters.delete.all"), inScope(askRemove));

  const checkbox = (label, ids) => h("input", {
    type: "checkbox",
    "aria-label": label,
    onchange: ({target}) => {
      for (const id of ids()) selected[target.checked ? "add" : "delete"](id);
      showSelection();
    },
  });
  const selectPage = checkbox(t("letters.select.page"), () => shown);
  function showSelection() {
    for (const box of rows.element.querySelectorAll("td input")) box.checked = selected.has(box.dataset.id);
    selectPage.checked = shown.length > 0 && selected.size === shown.length;
    selectPage.indeterminate = selected.size > 0 && !selectPage.checked;
    setText(replayMany.firstChild, t(`letters.replay.${scope()}`, {n: selected.size}));
    setText(removeMany.firstChild, t(`letters.delete.${scope()}`, {n: selected.size}));
    replayMany.disabled = removeMany.disabled = shown.length === 0;
  }
  const selectColumn = {
    title: t("letters.select"),
    head: selectPage,
    kind: "select",
    show: (letter) => {
      const box = checkbox(t("letters.select"), () => [letter.id]);
      box.dataset.id = letter.id;
      return box;
    },
  };
  const actions = (letter) => api.mayChange() && [
    button(t("letters.replay"), () => replay([letter.id]), {kind: "quiet"}),
    button(t("delete"), () => askRemoveOne(letter), {kind: "quiet"}),
  ];
  const source = ({like_delayed_id: part, ...filters}) => ({
    key: (letter) => letter.id,
    all: (index, limit) => readPage(path, {...filters, like_delayed_id: part, page: index, limit}, page.signal, true),
    exact: async (limit) => part ? (await readPage(path, {...filters, delayed_id: part, limit}, page.signal)).data : [],
  });
  const rows = pagedTable({
    label: t("menu.letters"),
    none: t("letters.none"),
    limit: PAGE_SIZE,
    key: (letter) => letter.id,
    read: (index, limit, preview) => exactFirst(source(form.values()), index, limit, preview).catch((error) => {
      if (GROUPLESS.has(name) || !isGone(error)) throw error;
      return {data: [], meta: {count: 0, hasnext: false}};
    }),
    updated: (letters) => {
      shown = letters.map((letter) => letter.id);
      for (const id of selected) if (!shown.includes(id)) selected.delete(id);
      setText(rows.element.querySelector(".empty"), noMatch(form.values().topic, t(form.isUsed() ? "letters.nomatch" : "letters.none")));
      showSelection();
    },
    columns: [
      ...api.mayChange() ? [selectColumn] : [],
      topicColumn(inDialog),
      payloadColumn,
      {
        title: t("name"),
        kind: "long",
        show: (letter) => nameOf(letter) === undefined ? "–" : [
          link(`history/${encodeURIComponent(nameOf(letter))}`, nameOf(letter)),
          letter.settles && h("small", {}, t("history.step")),
        ],
      },
      {
        title: t("letters.reason"),
        kind: "long",
        show: (letter) => [
          textOr(`letter.${letter.reason}`, letter.reason),
          letter.published_to && h("small", {}, t("letters.published", letter)),
          errorSummary(letter, inDialog),
          letter.replayable === false && h("small", {}, t("letters.final")),
          letter.last_consumer && h("small", {}, t("history.consumer", {name: letter.last_consumer})),
        ],
      },
      {title: t("since"), show: (letter) => when(letter.dead_at)},
      {title: "", kind: "actions stacked", show: actions},
    ],
  });
  page.title(link("letters", t("menu.letters")), " / ", title);
  page.aside(api.mayChange() && [replayMany, removeMany]);
  page.root.append(section("", form.element), section("", rows.element));
  const searchAgain = sparingly(rows.refresh);  // a search may read every letter
  page.every(5, () => ownsList && !form.isUsed() ? rows.refresh() : searchAgain());
}

/** A team may see only how many dead letters a group outside its topics has. */
function teamPage(page, name) {
  const note = h("div");
  page.title(link("letters", t("menu.letters")), " / ", name);
  page.root.append(note);
  page.every(5, async () => {
    if (note.parentNode === null) return;
    const group = await api.get(api.path`/shared_groups/${name}`);
    if (page.signal.aborted) return;
    if (group.counts_only) {
      const title = `${t("groups.dead")}: ${number(group.dead_letters_stored)}`;
      patch(note, section(title, h("div", {}, t("groups.counts_only"))));
    } else {
      note.remove();
      lettersPage(page, name);
    }
  });
}

export default {
  group: "daily",
  place: 7,
  icon: "letters",
  needs: "GET /dead_letters",
  open(page) {
    const [name] = page.args;
    if (name === undefined) summaryPage(page);
    else if (ownTenant() === null || GROUPLESS.has(name)) lettersPage(page, name);
    else teamPage(page, name);
  },
};
