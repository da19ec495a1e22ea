// Sinks: their state, and the controls to create, pause, test and delete them.
import * as api from "../lib/api.js";
import {h, show} from "../lib/dom.js";
import {FieldError, validate} from "../lib/form.js";
import {bounded, duration, number, rate, when} from "../lib/format.js";
import {parseExactly} from "../lib/json.js";
import {t, textOr} from "../lib/text.js";
import {
  attempt, badge, button, check, code, confirm, dialog, field, input, link, pagedTable, say, section, select,
} from "../lib/ui.js";

// A node waits up to 8 s for the destination, which is as long as other requests may take in all.
const TEST_TIMEOUT_MS = 20000;
const STATE_KINDS = {running: "good", retrying: "bad", rejecting: "bad", starting: "blue"};

// The first choice is the default, which is not sent.
const BODY_CHOICES = {escaping: ["", "json", "influxdb", "csv", "spreadsheet", "url", "none"]};
const BODY_EXAMPLE = '{"device": "${clientid}", "celsius": "${payload.c}"}';

// For each type: the settings that have their own input or list, and an example of the others.
const TYPES = {
  http: {
    label: "HTTP",
    inputs: {
      url: {required: true, placeholder: "https://shop.example.com/orders/close"},
      hmac_secret: {type: "password", autocomplete: "new-password"},
      bearer_token_file: {placeholder: "shop-token"},
    },
    choices: {
      method: ["POST", "PUT", "PATCH", "DELETE", "GET"],
      batch_format: ["", "array", "lines"],
      ...BODY_CHOICES,
    },
    more: {headers: {Authorization: "Bearer TOKEN"}},
  },
  postgresql: {
    label: "PostgreSQL",
    inputs: {
      connection: {required: true, placeholder: "host=db dbname=iot user=avocet"},
      password: {type: "password", autocomplete: "new-password"},
      password_file: {placeholder: "db-password"},
      table: {placeholder: "avocet_messages"},
    },
    more: {timeout_s: 30},
  },
  kafka: {
    label: "Kafka",
    inputs: {
      bootstrap_servers: {required: true, placeholder: "kafka1:9092,kafka2:9092"},
      topic: {required: true, placeholder: "mqtt.${topic.1}"},
      key: {placeholder: "${topic}"},
      password_file: {placeholder: "kafka-password"},
    },
    choices: BODY_CHOICES,
    more: {tls: true},
  },
  otlp: {
    label: "OpenTelemetry",
    filter: "$stream/avocet.history",
    inputs: {
      url: {required: true, placeholder: "http://collector:4318"},
      bearer_token_file: {placeholder: "collector-token"},
    },
    more: {service_name: "avocet"},
  },
};

const pathOf = (name) => api.path`/sinks/${name}`;

async function test(name, definition) {
  say(t("sinks.testing", {name}));
  await attempt(async () => {
    const result = await api.post(`${pathOf(name)}/test`, definition, TEST_TIMEOUT_MS);
    if (!result.ok) throw new Error(result.error);
  }, t("sinks.tested", {name}));
}

function parseObject(control, complaint) {
  try {
    const value = parseExactly(control.value.trim() || "{}");
    if (value?.constructor === Object) return value;
  } catch {
    // The parser's message would quote the text, which may contain a secret.
  }
  throw new FieldError(control, t(complaint));
}

function choiceField(key, values) {
  const options = values.map((value, index) => [index === 0 ? "" : value, value || t(`sinks.default.${key}`)]);
  return field(t(`sinks.field.${key}`), select(options, {name: key, value: ""}));
}

// One comparison on each line.
function whereOf(text) {
  const where = text.split("\n").map((line) => line.trim()).filter(Boolean);
  return where.length > 0 ? {where} : {};
}

function bodyOf(control, escaping) {
  if (control.value.trim() === "") return {};
  return {body: escaping ? control.value : parseObject(control, "sinks.body.invalid")};
}

// The input SETTING_file names the secret file of SETTING.
function addInputs(settings, controls) {
  for (const {name, value} of controls.filter((control) => control.value !== "")) {
    if (name.endsWith("_file")) {
      settings.secret_files = {...settings.secret_files, [name.replace(/_file$/, "")]: value};
    } else {
      settings[name] = value;
    }
  }
  return settings;
}

// PUT replaces a sink, which this dialog must not do by accident.
async function requireUnused(control) {
  const name = control.value;
  const exists = await api.get(`/sinks${api.query({limit: 100})}`)
    .then(({data}) => data.some((sink) => sink.name === name));
  if (exists) throw new FieldError(control, t("sinks.exists", {name}));
}

function newDialog(refresh) {
  const name = input({name: "name", required: true, maxlength: 64, pattern: "[A-Za-z0-9_.\\-]+"});
  const filter = input({name: "filter", required: true, placeholder: "orders/+/close"});
  const ordered = check(t("sinks.ordered"));
  const area = (key, placeholder) => h("textarea", {name: key, rows: 2, spellcheck: "false", placeholder});
  const where = area("where", "payload.c > 30");
  const template = area("body", BODY_EXAMPLE);
  const more = area("more", "");
  const bodyField = h("div", {});
  const typeFields = h("div", {class: "form"});
  const type = select(Object.entries(TYPES).map(([value, {label}]) => [value, label]), {
    value: "http",
    onchange: () => showType(),
  });
  const hasBody = () => TYPES[type.value].choices?.escaping !== undefined;
  const showType = () => {
    const {inputs, choices = {}} = TYPES[type.value];
    show(typeFields, [
      ...Object.entries(inputs).map(
        ([key, attributes]) => field(t(`sinks.field.${key}`), input({name: key, ...attributes}))),
      ...Object.entries(choices).map(([key, values]) => choiceField(key, values)),
    ]);
    show(bodyField, hasBody() ? [field(t("sinks.body"), template, t("sinks.body.hint"))] : []);
    filter.defaultValue = TYPES[type.value].filter ?? ""; // shown until the user types
    more.placeholder = JSON.stringify(TYPES[type.value].more);
  };
  const definition = () => {
    const settings = {
      ordered: ordered.querySelector("input").checked || undefined, // the default depends on the filter
      ...addInputs(parseObject(more, "sinks.more.invalid"), [...typeFields.querySelectorAll("input, select")]),
    };
    return {
      ...settings,
      ...whereOf(where.value),
      ...hasBody() && bodyOf(template, settings.escaping),
      type: type.value,
      filter: filter.value,
    };
  };
  showType();
  dialog({
    title: t("sinks.new"),
    wide: true,
    body: [
      h("div", {class: "form"},
        field(t("name"), name), field(t("type"), type), field(t("sinks.filter"), filter, t("sinks.filter.hint"))),
      typeFields,
      bodyField,
      field(t("sinks.where"), where, t("sinks.where.hint")),
      ordered,
      field(t("sinks.more"), more, t("sinks.more.hint")),
      h("div", {}, button(
        t("sinks.test"), () => validate(name.form) && attempt(() => test(name.value, definition())))),
    ],
    action: t("sinks.create"),
    submit: () => attempt(async () => {
      const body = definition();
      await requireUnused(name);
      await api.change(pathOf(name.value), body);
      refresh();
    }, t("saved")),
  });
}

function actions(sink, refresh) {
  const verb = sink.paused ? "resume" : "pause";
  const run = (request, done) => attempt(request, done).then(refresh);
  return [
    button(t(`sinks.${verb}`), () => run(() => api.post(`${pathOf(sink.name)}/${verb}`)), {kind: "quiet"}),
    button(t("sinks.test"), () => test(sink.name), {kind: "quiet"}),
    button(t("delete"), () => confirm(
      t("sinks.delete"), t("sinks.delete.ask", {name: sink.name, n: bounded(sink.status, "backlog")}), t("delete"),
      () => run(() => api.remove(pathOf(sink.name)), t("sinks.deleted"))), {kind: "quiet"}),
  ];
}

const rateOf = ({status}) =>
  [rate(status.rate), status.filtered > 0 && h("small", {}, t("sinks.filtered", {n: number(status.filtered)}))];

const columns = [
  {
    title: t("name"),
    kind: "long",
    show: (sink) => [code(sink.name), h("small", {}, `${sink.filter} → ${TYPES[sink.type]?.label ?? sink.type}`)],
  },
  {
    title: t("state"),
    show: ({status}) => [
      badge(textOr(`sinks.state.${status.state}`, status.state), STATE_KINDS[status.state]),
      status.node && h("small", {}, status.node),
    ],
  },
  {
    title: t("sinks.backlog"),
    kind: "number",
    show: ({group, status}) =>
      [link(`groups/${encodeURIComponent(group)}`, bounded(status, "backlog")),
       status.backlog > 0 && h("small", {}, duration(status.oldest_age_s * 1000))],
  },
  {title: t("sinks.rate"), kind: "number", show: rateOf},
  {
    title: t("menu.letters"),
    kind: "number",
    show: (sink) => link(`letters/${encodeURIComponent(sink.group)}`, number(sink.status.dead_letters)),
  },
  {
    title: t("sinks.error"),
    kind: "long",
    show: ({status}) => status.last_error ? [status.last_error, h("small", {}, when(status.last_error_at))] : "–",
  },
];

export default {
  group: "integration",
  place: 1,
  icon: "sinks",
  needs: "GET /sinks",
  open(page) {
    const rows = pagedTable({
      label: t("menu.sinks"),
      none: t("sinks.none"),
      key: (sink) => sink.name,
      read: (index, limit) => api.get(`/sinks${api.query({page: index, limit})}`),
      columns: [...columns, {title: "", kind: "actions", show: (sink) => actions(sink, rows.refresh)}],
    });
    page.aside(button(t("sinks.new"), () => newDialog(rows.refresh), {kind: "primary", icon: "plus"}));
    page.root.append(h("p", {class: "lead"}, t("sinks.about")), section("", rows.element));
    page.every(2, rows.refresh);
  },
};
