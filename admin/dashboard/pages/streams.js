// Streams: their size and retention, the lag of each reader, and their messages.
import {remembered} from "../lib/address.js";
import * as api from "../lib/api.js";
import {h, patch} from "../lib/dom.js";
import {bounded, bytes, duration, number, when} from "../lib/format.js";
import {payloadColumn, sizeColumn, topicColumn} from "../lib/messages.js";
import {may} from "../lib/permissions.js";
import {readByCursor, sparingly} from "../lib/search.js";
import {t} from "../lib/text.js";
import {attempt, badge, button, code, confirm, dialog, facts, field, input, link, localTable, pagedTable, section} from "../lib/ui.js";

const PAGE_SIZE = 20;

const pathOf = (name) => api.path`/stream/${name}`;
const sizeOf = ({status, limits}) =>
  t("streams.size", {used: bytes(status.bytes), limit: bytes(limits.max_shard_message_bytes)});
const skippedOf = (row) => (row.skipped > 0 ? badge(bounded(row, "skipped"), "bad") : "0");

// Creates a stream, or changes `stream`. A field that is left empty is not sent.
function editDialog(stream, refresh) {
  const name = input({name: "name", required: true, maxlength: 64, pattern: "[A-Za-z0-9_.\\-]+"});
  const filter = input({name: "topic_filter", required: true, placeholder: "orders/#"});
  const retention = input({name: "data_retention_period", placeholder: stream ? duration(stream.data_retention_period) : "7d"});
  const size = input({name: "max_shard_message_bytes", placeholder: stream ? bytes(stream.limits.max_shard_message_bytes) : "1GiB"});
  const submit = () => attempt(async () => {
    const body = {
      data_retention_period: retention.value || undefined,
      limits: {max_shard_message_bytes: size.value || undefined},
    };
    if (stream) await api.change(pathOf(stream.name), body);
    else await api.post("/streams", {name: name.value, topic_filter: filter.value, ...body});
    refresh();
  }, t("saved"));
  dialog({
    title: stream ? stream.name : t("streams.new"),
    body: [
      !stream && [field(t("name"), name), field(t("streams.filter"), filter)],
      field(t("streams.retention"), retention, t("streams.retention.hint")),
      field(t("streams.limit"), size, t("streams.limit.hint")),
    ],
    action: t(stream ? "streams.save" : "streams.create"),
    submit,
  });
}

function actions(stream, refresh) {
  const remove = () => attempt(() => api.remove(pathOf(stream.name)), t("streams.deleted")).then(refresh);
  const question = () => t("streams.delete.ask", {name: stream.name, n: number(stream.status.messages)});
  return may("PUT /stream/{name}") && !stream.built_in && [
    button(t("streams.edit"), () => editDialog(stream, refresh), {kind: "quiet"}),
    button(t("delete"), () => confirm(t("streams.delete"), question(), t("delete"), remove), {kind: "quiet"}),
  ];
}

function listPage(page) {
  const rows = pagedTable({
    label: t("menu.streams"),
    none: t("streams.none"),
    key: (stream) => stream.name,
    read: (index, limit) => api.get(`/streams${api.query({page: index, limit})}`),
    columns: [
      {
        title: t("name"),
        kind: "long",
        show: (stream) =>
          [link(`streams/${encodeURIComponent(stream.name)}`, code(stream.name)), h("small", {}, stream.topic_filter)],
      },
      {title: t("streams.messages"), kind: "number", show: ({status}) => number(status.messages)},
      {title: t("size"), kind: "number", show: sizeOf},
      {title: t("streams.retention"), kind: "number", show: (stream) => duration(stream.data_retention_period)},
      {title: t("streams.readers"), kind: "number", show: ({status}) => number(status.readers)},
      {title: t("streams.lag.max"), kind: "number", show: ({status}) => bounded(status, "max_lag")},
      {title: t("streams.skipped"), kind: "number", show: ({status}) => skippedOf(status)},
      {title: "", kind: "actions", show: (stream) => actions(stream, rows.refresh)},
    ],
  });
  page.aside(may("POST /streams") &&
    button(t("streams.new"), () => editDialog(undefined, rows.refresh), {kind: "primary", icon: "plus"}));
  page.root.append(h("p", {class: "lead"}, t("streams.about")), section("", rows.element));
  page.every(2, rows.refresh);
}

function seekDialog(reader) {
  const offset = input({name: "offset", required: true, placeholder: "earliest"});
  dialog({
    title: t("streams.seek"),
    body: [
      h("p", {}, code(reader.clientid ?? reader.subscription)),
      field(t("streams.offset"), offset, t("streams.offset.hint")),
    ],
    action: t("streams.seek"),
    submit: () => attempt(
      () => api.post(api.path`/shared_groups/${reader.subscription}/seek`, {offset: offset.value}), t("streams.moved")),
  });
}

const readersTable = () => localTable({
  name: "readers",
  minor: true,
  label: t("streams.readers"),
  none: t("streams.readers.none"),
  key: (reader) => reader.subscription,
  columns: [
    {
      title: t("streams.reader"),
      kind: "long",
      show: (reader) => [
        link(`groups/${encodeURIComponent(reader.subscription)}`, code(reader.clientid ?? reader.subscription)),
        reader.paused && badge(t("streams.paused")),
      ],
    },
    {title: t("streams.consumers"), kind: "number", show: (reader) => number(reader.consumers)},
    {title: t("streams.lag"), kind: "number", show: (reader) => bounded(reader, "lag")},
    {title: t("streams.skipped"), kind: "number", show: (reader) => skippedOf(reader)},
    {
      title: "",
      kind: "actions",
      show: (reader) => may("POST /shared_groups/{subscription}/seek") &&
        button(t("streams.seek"), () => seekDialog(reader), {kind: "quiet"}),
    },
  ],
});

function messagesSection(name) {
  const offset = remembered("from", input({name: "from", placeholder: "earliest", onchange: () => rows.restart()}));
  const rows = pagedTable({
    label: t("streams.messages"),
    none: t("streams.messages.none"),
    limit: PAGE_SIZE,
    key: (message) => message.ts,
    async read(index, limit) {
      const {data, meta} = await readByCursor(`${pathOf(name)}/messages`, {offset: offset.value, limit}, index);
      return {data, meta: offset.value ? {hasnext: meta.hasnext} : meta};  // its count is that of the whole stream
    },
    columns: [
      topicColumn(),
      payloadColumn,
      {title: t("published"), show: (message) => when(message.publish_at)},
      {title: "ts", kind: "number", show: (message) => code(String(message.ts))},
      sizeColumn,
    ],
  });
  const element = section(t("streams.messages"), field(t("streams.offset"), offset, t("streams.offset.hint")), rows.element);
  return {element, refresh: rows.refresh};
}

function streamPage(page, name) {
  const summary = h("div", {});
  const readers = readersTable();
  const messages = messagesSection(name);
  page.title(link("streams", t("menu.streams")), " / ", name);
  page.root.append(section("", summary), section(t("streams.readers"), readers.element), messages.element);
  page.every(10, sparingly(messages.refresh));
  page.every(2, async () => {
    const stream = await api.get(pathOf(name));
    patch(summary, facts([
      [t("streams.filter"), code(stream.topic_filter)],
      [t("streams.messages"), number(stream.status.messages)],
      [t("size"), sizeOf(stream)],
      [t("streams.retention"), duration(stream.data_retention_period)],
      [t("streams.newest"), when(stream.status.last_at)],
    ]));
    readers.update(stream.readers);
  });
}

export default {
  group: "integration",
  place: 2,
  icon: "streams",
  needs: "GET /streams",
  open(page) {
    if (page.args.length > 0) streamPage(page, page.args[0]);
    else listPage(page);
  },
};
