import * as api from "../lib/api.js";
import {h} from "../lib/dom.js";
import {bytes, when} from "../lib/format.js";
import {quantity} from "../lib/quantity.js";
import {t} from "../lib/text.js";
import {attempt, badge, button, code, confirm, dialog, field, input, localTable, select} from "../lib/ui.js";

const TYPES = ["clientid", "topic", "ip_address"];
const SHOWN = 65536;  // bytes of a log, from its end

const subjectOf = (trace) => trace[trace.type];

const nameFor = (clientid) =>
  `client-${clientid.replace(/[^\w.@-]/g, "_").slice(0, 40)}-${new Date().toISOString().slice(5, 19).replace(/\D/g, "")}`;

/** With `clientid`, the fields are filled in for that client. */
export function traceDialog(refresh, clientid) {
  const name = input({value: clientid && nameFor(clientid), required: true, maxlength: 64, pattern: "[A-Za-z0-9_.@\\-]+"});
  const type = select(TYPES.map((one) => [one, t(`trace.${one}`)]), {onchange: () => subject.name = type.value});
  const subject = input({name: "clientid", required: true, value: clientid});
  const length = quantity("seconds", {min: 60, max: 86400, value: 600, required: true});
  const payload = select(["hidden", "text", "hex"].map((one) => [one, t(`trace.${one}`)]));
  const send = () => attempt(() => api.post("/trace", {
                       name: name.value,
                       type: type.value,
                       [type.value]: subject.value,
                       end_at: Math.round(Date.now() / 1000) + length.amount,
                       payload_encode: payload.value,
                     }))
                       .then((done) => done && refresh());
  dialog({
    title: t("trace.new"),
    body: [
      field(t("name"), name, t("keys.name.hint")), field(t("trace.what"), type),
      field(t("trace.subject"), subject), field(t("trace.duration"), length, t("duration.hint")),
      field(t("payload"), payload)
    ],
    action: t("trace.begin"),
    submit: send,
  });
}

/** The end of what one node wrote. */
async function read(trace, node) {
  const from = Math.max(0, trace.log_size[node] - SHOWN);
  const where = api.path`/trace/${trace.name}/log`;
  const {items} = await api.get(`${where}${api.query({node, position: from, bytes: SHOWN})}`);
  dialog({
    title: `${trace.name}, ${node}`,
    body:
      h("div", {class: "payload"},
        h("pre", {tabindex: "0", "aria-label": trace.name}, items || t("trace.empty"))),
    wide: true
  });
}

async function save(trace) {
  const parts = await Promise.all(
    Object.keys(trace.log_size)
      .map((node) => api.getText(`${api.path`/trace/${trace.name}/download`}${api.query({node})}`)));
  const url = URL.createObjectURL(new Blob(parts, {type: "text/plain"}));
  h("a", {href: url, download: `${trace.name}.txt`}).click();
  URL.revokeObjectURL(url);
}

export default {
  group: "watch",
  place: 3,
  icon: "trace",
  needs: "GET /trace",
  open(page) {
    const change = (work) => attempt(work).then(refresh);
    const remove = (trace) => confirm(
      t("trace.delete"), t("trace.delete.ask", {name: trace.name}), t("delete"),
      () => change(() => api.remove(api.path`/trace/${trace.name}`)));
    const rows = localTable({
      label: t("menu.trace"),
      none: t("trace.none"),
      key: (trace) => trace.name,
      columns: [
        {title: t("name"), kind: "whole", show: (trace) => trace.name},
        {title: t("trace.what"), show: (trace) => [t(`trace.${trace.type}`), " ", code(subjectOf(trace))]},
        {
          title: t("state"),
          show: (trace) => badge(t(`trace.${trace.status}`), trace.status === "running" ? "good" : "")
        },
        {title: t("trace.until"), show: (trace) => when(trace.end_at)},
        {
          title: t("trace.log"),
          show: (trace) =>
            Object.entries(trace.log_size)
              .map(
                ([node, size]) =>
                  button(`${node} ${bytes(size)}`, () => attempt(() => read(trace, node)), {kind: "quiet"}))
        },
        {
          title: "",
          kind: "actions",
          show: (trace) =>
            [trace.status === "running" &&
               button(
                 t("trace.stop"), () => change(() => api.change(`${api.path`/trace/${trace.name}`}/stop`))),
             button(t("trace.save"), () => attempt(() => save(trace))),
             button(t("delete"), () => remove(trace))]
        },
      ],
    });
    const refresh = async () => rows.update(await api.get("/trace"));
    page.aside(button(t("trace.new"), () => traceDialog(refresh), {kind: "primary", icon: "plus"}));
    page.root.append(h("p", {class: "lead"}, t("trace.about")), h("section", {class: "panel"}, rows.element));
    page.every(3, refresh);
  },
};
