import * as api from "../lib/api.js";
import {h, put, show} from "../lib/dom.js";
import {form} from "../lib/form.js";
import {timeOfDay} from "../lib/format.js";
import {Client, TYPE} from "../lib/mqtt.js";
import {quantity} from "../lib/quantity.js";
import {t, textOr} from "../lib/text.js";
import {badge, button, check, code, empty, field, input, payloadView, say, section, select} from "../lib/ui.js";

const LOG_MAX = 200;  // entries
const QOS = [["0", "0"], ["1", "1"], ["2", "2"]];

/**
 * The first listener for WebSocket; "" without one. A page that came over TLS
 * may only use one with TLS.
 */
async function addressHere() {
  const listeners = await api.get("/listeners").catch(() => []);
  const types = location.protocol === "https:" ? ["wss"] : ["ws", "wss"];
  const one = types.map((type) => listeners.find((l) => l.type === type)).find(Boolean);
  return one ? `${one.type}://${location.hostname}:${one.bind.split(":").at(-1)}/mqtt` : "";
}

const reasonOf = (p) => [`0x${p.reason.toString(16).padStart(2, "0")}`,
                         textOr(`reason.${p.reason}`, ""),
                         p.properties?.reason,
].filter(Boolean).join(" ");

/* ---- what went and came */

function messageLog() {
  const list = h("ol", {class: "log"});
  const none = empty(t("try.log.none"));
  const element = h("div", {}, none, list);
  const keep = (entry) => {
    none.hidden = true;
    list.prepend(entry);
    if (list.childElementCount > LOG_MAX) list.lastChild.remove();
  };
  const time = () => h("time", {}, timeOfDay(Date.now()));
  return {
    element,
    note: (text, kind) => keep(h("li", {class: `note ${kind ?? ""}`}, time(), " ", text)),
    message: (way, m) => keep(
      h("li", {class: way},
        h("details", {open: m.payload.length <= 400},
          h("summary", {}, time(), " ", badge(t(`try.${way}`), way === "in" ? "blue" : "rust"), " ",
            code(m.topic), " ", h("small", {}, `QoS ${m.qos}${m.retain ? `, ${t("retain")}` : ""}`)),
          payloadView(m.payload), propertiesOf(m.properties)))),
    clear: () => {
      list.replaceChildren();
      none.hidden = false;
    },
  };
}

const propertiesOf = (p = {}) => Object.entries(p).map(
  ([name, value]) =>
    h("small", {},
      `${name}: ${
        Array.isArray(value) ? value.map(([k, v]) => `${k} = ${v}`).join(", ") :
          value instanceof Uint8Array ? new TextDecoder().decode(value) :
                                        value}`));

/* ---- the page */

export default {
  group: "tools",
  place: 2,
  icon: "try",
  needs: "GET /listeners",
  open(page) {
    const log = messageLog();
    const subscribed = h("div", {class: "filters"});
    const waiting = new Map();  // packet id → what to do with the answer
    let client;

    const url = input({required: true, placeholder: "ws://127.0.0.1:8083/mqtt"});
    const clientId = input({value: `dashboard-${Math.random().toString(36).slice(2, 8)}`});
    const username = input({});
    const password = input({type: "password", autocomplete: "new-password"});
    const clean = check(t("try.clean"), {checked: true});
    const connect = h("button", {type: "submit", class: "primary"}, t("try.connect"));
    const disconnect = button(t("try.disconnect"), () => client.close());
    const state = badge(t("disconnected"));

    const filter = input({required: true, value: "try/#"});
    const filterQos = select(QOS, {value: "1", "aria-label": "QoS"});
    const topic = input({required: true, value: "try/hello"});
    const qos = select(QOS, {value: "1"});
    const retain = check(t("retain"), {});
    const payload = h("textarea", {rows: 4});
    payload.value = JSON.stringify({hello: "world"});
    const type = input({placeholder: "application/json"});
    const expiry = quantity("seconds", {max: 2 ** 32 - 1});
    const response = input({});
    const user = input({placeholder: "name=value; …"});
    const works = [h("fieldset", {}), h("fieldset", {})];

    function online(on) {
      show(state, t(on ? "connected" : "disconnected"));
      state.className = `badge ${on ? "good" : ""}`;
      connect.hidden = on;
      disconnect.hidden = !on;
      for (const fields of works) fields.disabled = !on;
      if (!on) subscribed.replaceChildren();
    }

    const answers = {
      [TYPE.CONNACK]: (p) => {
        online(p.reason === 0);
        log.note(t("try.connack", {reason: reasonOf(p)}), p.reason === 0 ? "good" : "bad");
      },
      [TYPE.PUBLISH]: (p) => log.message("in", p),
      [TYPE.DISCONNECT]: (p) => log.note(t("try.told", {reason: reasonOf(p)}), "bad"),
      closed: () => {
        online(false);
        log.note(t("try.closed"));
      },
    };
    function heard(p) {
      answers[p.type]?.(p);
      if (p.type === TYPE.PUBREC && p.reason < 128) return;  // PUBCOMP ends it
      waiting.get(p.id)?.(p);
      waiting.delete(p.id);
    }

    function subscribe() {
      const wanted = filter.value;
      waiting.set(client.subscribe(wanted, Number(filterQos.value)), (p) => {
        if (p.reason >= 128) return log.note(`${wanted}: ${reasonOf(p)}`, "bad");
        const chip = button(wanted, () => {
          client.unsubscribe(wanted);
          chip.remove();
        }, {label: t("try.unsubscribe", {topic: wanted}), icon: "close"});
        subscribed.append(chip);
      });
    }

    function publish() {
      const pairs =
        user.value.split(";").map((pair) => pair.split("=").map((s) => s.trim())).filter(([name]) => name);
      const message = {
        topic: topic.value,
        qos: Number(qos.value),
        retain: retain.querySelector("input").checked,
        payload: new TextEncoder().encode(payload.value),
        properties: {
          contentType: type.value || undefined,
          responseTopic: response.value || undefined,
          messageExpiry: expiry.amount,
          userProperties: pairs.length > 0 ? pairs.map(([name, value = ""]) => [name, value]) : undefined,
        },
      };
      const id = client.publish(message);
      log.message("out", {...message, properties: {}});
      if (message.qos > 0)
        waiting.set(
          id,
          (p) =>
            p.reason !== 0 && log.note(`${message.topic}: ${reasonOf(p)}`, p.reason >= 128 ? "bad" : ""));
    }

    function start() {
      const kept = !clean.querySelector("input").checked;
      try {
        client = new Client(
          url.value, {
            clientId: clientId.value,
            username: username.value,
            password: password.value,
            cleanStart: !kept,
            properties: {sessionExpiry: kept ? 3600 : 0},
          },
          heard);
      } catch (error) {
        say(error.message, "bad");
      }
    }

    put(
      works[0],
      form({class: "form"}, subscribe, field(t("topic"), filter), field("QoS", filterQos),
        h("button", {type: "submit"}, t("try.subscribe"))),
      subscribed);
    put(
      works[1],
      form({class: "form"}, publish, h("div", {class: "wide"}, field(t("topic"), topic)),
        h("div", {class: "wide"}, field(t("payload"), payload)), field("QoS", qos), retain,
        h("details", {class: "wide"}, h("summary", {}, t("try.properties")),
          h("div", {class: "form"}, field(t("try.type"), type), field(t("try.expiry"), expiry),
            field(t("try.response"), response), field(t("try.user"), user))),
        h("button", {type: "submit", class: "primary"}, t("try.publish"))));

    page.aside(state);
    page.root.append(
      h("div", {class: "halves"},
        h("div", {class: "content"},
          section(
            t("try.connection"),
            form({class: "form"}, start, h("div", {class: "wide"}, field(t("address"), url)),
              field(t("clientid"), clientId), field(t("user"), username),
              field(t("login.password"), password), clean, connect, disconnect)),
          section(t("try.subscribe"), works[0]), section(t("try.publish"), works[1])),
        h("section", {class: "panel"},
          h("header", {}, h("h2", {}, t("try.log")), button(t("try.clear"), log.clear, {kind: "quiet"})),
          log.element)));
    online(false);
    addressHere().then((address) => {
      url.value ||= address;
      if (address === "") log.note(t(location.protocol === "https:" ? "try.nolistener.tls" : "try.nolistener"), "bad");
    });
    page.signal.addEventListener("abort", () => client?.close());
  },
};
