// Dead letters of shared groups, and delayed messages that matched no subscriber.
import * as api from "../lib/api.js";
import {h} from "../lib/dom.js";
import {bytes, number, when} from "../lib/format.js";
import {sizeColumn, topicColumn} from "../lib/messages.js";
import {t, textOr} from "../lib/text.js";
import {attempt, button, code, confirm, link, pagedTable, say, section} from "../lib/ui.js";

const UNMATCHED = "$delayed";
const PAGE_SIZE = 20;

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
    h("p", {class: "lead"}, t("letters.about"), " ", linkTo(UNMATCHED, t("letters.unmatched"))),
    section("", rows.element));
  page.every(5, rows.refresh);
}

function lettersPage(page, name) {
  const path = name === UNMATCHED ? "/mqtt/delayed/unmatched" : api.path`/shared_groups/${name}/dead_letters`;
  const run = (request, done) => attempt(request, done).then(rows.restart);
  const replay = (selection) => run(async () => {
    const {replayed: n, remaining, pending, group_full: full} = await api.post(`${path}/replay`, selection);
    if (full) say(t("letters.replayed.full", {n, remaining}), "bad");
    else say(pending ? t("letters.replayed") : t("letters.replayed.all", {n}), "good");
  });
  const remove = (question, id) => confirm(
    t("letters.delete"), question, t("delete"),
    () => run(() => api.remove(path + api.query({id})), t("letters.deleted")));
  const actions = (letter) => api.mayChange() && [
    button(t("letters.replay"), () => replay({ids: [letter.id]}), {kind: "quiet"}),
    button(t("delete"), () => remove(t("letters.delete.ask", letter), letter.id), {kind: "quiet"}),
  ];
  const rows = pagedTable({
    label: t("menu.letters"),
    none: t("letters.none"),
    limit: PAGE_SIZE,
    key: (letter) => letter.id,
    read: (index, limit) => api.get(path + api.query({page: index, limit})),
    columns: [
      topicColumn,
      {
        title: t("letters.reason"),
        show: (letter) =>
          [textOr(`letter.${letter.reason}`, letter.reason), letter.error && h("small", {}, letter.error)],
      },
      {title: t("letters.deliveries"), kind: "number", show: (letter) => number(letter.deliveries)},
      {title: t("letters.consumer"), show: (letter) => letter.last_consumer ?? "–"},
      {
        title: t("menu.history"),
        show: ({delayed_id: id}) => id === null ? "–" : link(`history/${encodeURIComponent(id)}`, id),
      },
      {title: t("since"), show: (letter) => when(letter.dead_at)},
      sizeColumn,
      {title: "", kind: "actions", show: actions},
    ],
  });
  page.title(link("letters", t("menu.letters")), " / ", name === UNMATCHED ? t("letters.unmatched") : name);
  page.aside(api.mayChange() && [
    button(t("letters.replay.all"), () => confirm(
      t("letters.replay.all"), t("letters.replay.all.ask"), t("letters.replay"), () => replay({}))),
    button(t("letters.delete.all"), () => remove(t("letters.delete.all.ask"))),
  ]);
  page.root.append(section("", rows.element));
  page.every(5, rows.refresh);
}

export default {
  group: "work",
  place: 3,
  icon: "letters",
  open(page) {
    if (page.args.length > 0) lettersPage(page, page.args[0]);
    else summaryPage(page);
  },
};
