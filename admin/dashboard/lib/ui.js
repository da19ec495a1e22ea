// What pages are made of.
import {parameter, remembered, setParameter} from "./address.js";
import {hasActedHere, leavePage, oneAtATime} from "./clicks.js";
import {h, nameText, put, renew, setText, show} from "./dom.js";
import {activeForm, clearProblems, form, hasProblem, showProblem} from "./form.js";
import {number} from "./format.js";
import {icon} from "./icons.js";
import {indentJson} from "./json.js";
import {mayOpen} from "./permissions.js";
import {t} from "./text.js";

/* ---- small things */

/** With `repeats`, every click counts, as for the next page. Otherwise see clicks.js. */
export function button(text, onclick, {kind = "", label, icon: name, disabled, repeats} = {}) {
  const attributes = {type: "button", class: kind, disabled, "aria-label": label, title: label};
  return h(
    "button", {...attributes, onclick: repeats ? onclick : oneAtATime(onclick), "data-repeats": repeats},
    name && icon(name), text && h("span", {}, text));
}

export const badge = (text, kind = "") => h("span", {class: `badge ${kind}`}, text);
/** A coloured dot and what it means, for those who do not see it. */
export const dot = (kind, meaning) =>
  h("span", {class: `dot ${kind}`}, h("span", {class: "hidden"}, meaning));
const BREAKABLE_MAX = 512;  // characters
/** A topic wraps between its levels, so that an id in it stays whole. */
export const code = (text) => h(
  "code", {},
  typeof text === "string" && text.length <= BREAKABLE_MAX ?
    nameText(text).split("/").map((level, i) => i === 0 ? level : ["/", h("wbr"), level]) : nameText(text));
/** It is plain text if the login may not open that page. */
export const link = (to, text, attributes = {}) =>
  mayOpen(to.split("/")[0]) ? h("a", {href: `#/${to}`, ...attributes}, nameText(text)) : h("span", {}, nameText(text));
export const empty = (text) => h("p", {class: "empty"}, text);

/** Pairs of a name and a value (text or element); those without one are left out. */
export function facts(pairs) {
  return h(
    "dl", {class: "facts"},
    pairs.filter(([, value]) => value !== undefined)
      .map(([name, value]) => h("div", {"data-key": name}, h("dt", {}, name), h("dd", {}, value ?? "–"))));
}

export const section = (title, ...children) =>
  h("section", {class: "panel"}, title && h("header", {}, h("h2", {}, title)), ...children);

/* ---- forms */

let fields = 0;

/** A control with its label; `control` is an input, select or textarea. */
export function field(text, control, hint) {
  control.id ||= `field-${++fields}`;
  const says = hint && h("small", {id: `${control.id}-hint`}, hint);
  if (says) control.setAttribute("aria-describedby", says.id);
  return h("div", {class: "field"}, h("label", { for: control.id
           }, text), control, says);
}

/** Text that the user has entered loses the spaces around it. Passwords and prefilled names stay as they are. */
export function input({onchange, ...attributes} = {}) {
  const trim = (event) => {
    if (control.type === "text") control.value = control.value.trim();
    onchange?.(event);
  };
  const control = h("input", {type: "text", autocomplete: "off", spellcheck: "false", ...attributes, onchange: trim});
  return control;
}

/** Tells the browser's store of passwords whose password a dialog sets. */
export const passwordOwner = (name) => input({autocomplete: "username", value: name, hidden: true});

/** Calls `work` once when its own calls have paused. */
export function settled(work, ms = 250) {
  let timer;
  return () => {
    clearTimeout(timer);
    timer = setTimeout(work, ms);
  };
}

/** A field to search in: `changed` runs when typing pauses. The address keeps its text as `name`. */
export const search = (text, changed, name = "search") =>
  remembered(name, input({type: "search", placeholder: text, "aria-label": text, oninput: settled(changed)}));

/** The choice of a node, which the address keeps. offer() takes the names of the nodes. */
export function nodeFilter(changed) {
  const known = [parameter("node")].filter(Boolean).map((name) => [name, name]);
  const control = remembered("node", select([["", t("clients.everywhere")], ...known], {"aria-label": t("node"), onchange: changed}));
  const offer = (names) => control.append(
    ...names.filter((name) => ![...control.options].some(({value}) => value === name)).map((value) => h("option", {value}, value)));
  return {control, offer};
}

/** options: [[value, text], …] */
export const select = (options, attributes) =>
  h("select", attributes,
    options.map(([value, text]) => h("option", {value, selected: value === attributes?.value}, text)));

export const check = (text, attributes) =>
  h("label", {class: "check"}, h("input", {type: "checkbox", ...attributes}), h("span", {}, text));

/** One of several: options as of select(); calls `choose` with the value. */
export function choice(label, options, chosen, choose) {
  const buttons = options.map(
    ([value, text]) =>
      h("button", {
        type: "button",
        "aria-pressed": String(value === chosen),
        onclick: (event) => {
          for (const b of buttons) b.setAttribute("aria-pressed", String(b === event.currentTarget));
          choose(value);
        },
      },
        text));
  return h("div", {class: "choice", role: "group", "aria-label": label}, buttons);
}

/** A choice() that the address keeps as `name`. */
export const rememberedChoice = (name, label, options, chosen, choose) => choice(label, options, chosen, (value) => {
  setParameter(name, value);
  choose(value);
});

/* ---- messages that pass */

const toasts = h("div", {class: "toasts", popover: "manual", role: "status", "aria-live": "polite"});

export function say(text, kind = "") {
  if (!toasts.isConnected) document.body.append(toasts);
  const toast = h("div", {class: `toast ${kind}`}, text);
  // Of the things in the top layer, the latest is in front. That may be a dialog.
  toasts.togglePopover(false);
  toasts.togglePopover(true);
  toasts.append(toast);
  setTimeout(() => toast.remove(), {bad: 8000, warning: 15000}[kind] ?? 4000);
}

/** Does something and says how it went; true when it went well. A form shows its own errors. */
export async function attempt(work, done) {
  const origin = activeForm();
  if (origin && !origin.hasAttribute("aria-busy")) clearProblems(origin);
  try {
    await work();
    if (done) say(done, "good");
    return true;
  } catch (error) {
    // The dashboard's own errors are whole sentences.
    const text = error.status === undefined ? error.message : t(error.uncertain ? "uncertain" : "failed", {reason: error.message});
    if (!origin || !showProblem(origin, error, text)) say(text, "bad");
    return false;
  }
}

function unlessApiError(error) {
  if (error.status === undefined) throw error;
}

/* ---- dialogs */

/**
 * Opens a dialog. `submit` runs when its form is sent: the dialog closes unless
 * that says false or has shown an error. Without an action there is only something to read.
 * `subject` names the object, unless the title or the text does.
 * `others` has pairs of a label and a function, for buttons that close it first.
 */
export function dialog({title, subject, body, action, kind = "primary", submit, wide, others}) {
  const id = `dialog-${++fields}`;
  const close = () => box.close();
  const more = (others || []).map(([label, run]) => button(label, () => {
    close();
    run();
  }));
  const send = action && h("button", {type: "submit", class: kind}, action);
  const sent = async () => {
    // attempt() has caught the action's errors. If the refresh after it fails, the page says so.
    const kept = action && await Promise.resolve(submit()).catch(unlessApiError) === false;
    if (!kept && !hasProblem(content)) close();
  };
  const content = form(
    {method: "dialog"}, sent,
    h("header", {}, h("h2", {id}, nameText(title)), subject && code(subject)), h("div", {class: "body"}, body),
    h("footer", {}, button(t(action && !others ? "cancel" : "close"), close), more, send));
  const box = h(
    "dialog", {class: wide && "wide", "aria-labelledby": id, onclose: () => box.remove()}, content);
  if (action && !hasActedHere()) return box;
  document.body.append(box);
  box.showModal();
  return box;
}

/** A dialog belongs to its page, and must not act after the user has left that. */
export function closeDialogs() {
  leavePage();
  for (const box of document.querySelectorAll("dialog")) box.close();
}

/** Asks first, then does it. */
export const confirm = (title, text, action, work, subject) =>
  dialog({title, subject, body: h("p", {}, text), action, kind: "danger", submit: work});

/* ---- tables */

function cellOf(column, row) {
  const content = column.show(row);
  const cell = put(h("td", {class: column.kind, "data-label": column.title}), content);
  cell.classList.toggle("blank", cell.textContent === "–");
  return cell;
}

/**
 * A table whose rows are kept from one update to the next: what did not change
 * is not touched, so that nobody clicks at a button that is just replaced.
 *
 * columns: {title, show(row) → text or element, kind: "number" | "actions" | …};
 * `head` is an element to show instead of the title;
 * the row that show() gets is always up to date, also later.
 */
export function table({label, columns, key, none = t("none")}) {
  const body = h("tbody");
  const element = h(
    "div", {class: "table"},
    h("table", {"aria-label": label},
      h("thead", {},
        h("tr", {},
          columns.map(
            (c) => h(
              "th", {scope: "col", class: c.kind}, c.head || c.title || h("span", {class: "hidden"}, t("actions")))))),
      body),
    empty(none));
  let known = new Map();  // key → {row, tr}

  function renewRow(row) {
    const one = known.get(key(row)) ?? {row: {}, tr: h("tr")};
    for (const name of Object.keys(one.row)) delete one.row[name];
    Object.assign(one.row, row);
    const cells = columns.map((column) => cellOf(column, one.row));
    if (one.tr.childElementCount === 0) one.tr.append(...cells);
    else [...one.tr.children].forEach((before, i) => renew(before, cells[i]));
    return one;
  }

  function update(rows) {
    const next = new Map(rows.map((row) => [key(row), renewRow(row)]));
    for (const [id, {tr}] of known)
      if (!next.has(id)) tr.remove();
    let at = body.firstChild;
    for (const {tr} of next.values()) {
      if (tr === at) at = at.nextSibling;
      else body.insertBefore(tr, at);
    }
    known = next;
    element.classList.toggle("none", rows.length === 0);
  }
  return {element, update};
}

const REFUSED = [400, 403];  // statuses for a search that is invalid or not permitted

/**
 * A table that is read page by page. The address keeps the page as `name`.
 *
 * `read(page, limit, preview)` answers as the API's lists do: {data, meta: {count, hasnext}}.
 * A slow one may pass its first rows to `preview`. `updated(rows, meta)` runs when they are shown.
 * A table that is `minor` shows no count while it has one page.
 */
export function pagedTable({limit = 50, name = "page", read, updated, minor, ...rest}) {
  const rows = table(rest);
  const refusal = h("p", {class: "refused", role: "alert", hidden: true});
  const where = h("span", {role: "status"});
  const back = button("", () => go(page - 1), {label: t("page.back"), icon: "back", kind: "quiet", repeats: true});
  const next = button("", () => go(page + 1), {label: t("page.next"), icon: "next", kind: "quiet", repeats: true});
  const pager = h("nav", {class: "pager", hidden: true, "aria-label": `${t("page.pages")}: ${rest.label}`}, where, back, next);
  const element = h("div", {}, rows.element, refusal, pager);
  let page = Math.max(1, parseInt(parameter(name), 10) || 1);
  let asked = 0;
  let isNew = true;  // the rows on show are not of this search or page

  function draw({data, meta, problem = ""}) {
    const first = (page - 1) * limit;
    const count = meta.hasnext ? meta.count : first + data.length;
    rows.update(data);
    setText(refusal, problem);
    refusal.hidden = problem === "";
    rows.element.hidden = !refusal.hidden;
    back.disabled = page === 1;
    next.disabled = !meta.hasnext;
    back.hidden = next.hidden = back.disabled && next.disabled;
    pager.hidden = back.hidden && (minor || data.length === 0);
    const values = {from: number(first + 1), to: number(first + data.length), count: number(count)};
    setText(where, data.length === 0 ? "" : t(count === undefined ? "page.some" : "page.of", values));
    updated?.(data, {...meta, count});
  }

  function turnTo(wanted) {
    page = Math.max(1, wanted);
    if (element.isConnected) setParameter(name, page === 1 ? "" : page);
  }

  async function load() {
    const mine = ++asked;
    const preview = (data) => {
      if (mine !== asked || !isNew || data.length === 0) return;
      draw({data, meta: {hasnext: true}});
      setText(where, t("searching"));
    };
    const answer = await Promise.resolve(read(page, limit, preview)).catch((error) => {
      if (mine === asked && !REFUSED.includes(error.status)) throw error;
      return {data: [], meta: {}, problem: error.message};
    });
    if (mine !== asked) return;  // a newer question is out
    if (answer.data.length === 0 && page > 1) {  // its rows have gone
      turnTo(Math.min(page - 1, Math.ceil((answer.meta.count ?? 0) / limit)));
      return load();
    }
    isNew = false;
    draw(answer);
  }

  let going;  // the user's latest search or turn, until it ends; a refresh would restart it
  const refresh = () => going?.then(refresh) ?? load();

  function go(wanted) {
    turnTo(wanted);
    isNew = true;
    const mine = going = load().catch((error) => {
      unlessApiError(error);
      say(t("failed", {reason: error.message}), "bad");
    }).finally(() => going = going === mine ? undefined : going);
    return mine;
  }
  return {element, refresh, restart: () => go(1)};
}

/** A pagedTable() for a list that the API returns whole. update() takes it; restart() first turns to page 1. */
export function localTable(options) {
  let all = [];
  const rows = pagedTable({
    ...options,
    read: (page, limit) =>
      ({data: all.slice((page - 1) * limit, page * limit), meta: {count: all.length, hasnext: all.length > page * limit}}),
  });
  const withRows = (then) => (wanted) => {
    all = wanted;
    return then();
  };
  return {element: rows.element, update: withRows(rows.refresh), restart: withRows(rows.restart)};
}

/**
 * A pagedTable() whose columns with a `sort` field have a button for it.
 * `read(page, limit, sort)` gets the chosen field. Numbers descend.
 */
export function sortedTable({columns, read, sort, ...rest}) {
  if (columns.some((column) => column.sort === parameter("sort"))) sort = parameter("sort");
  const headOf = (column) => column.sort && button(column.title, () => {
    sort = column.sort;
    setParameter("sort", sort);
    mark();
    rows.restart();
  }, {kind: "sort"});
  const rows = pagedTable({
    ...rest,
    columns: columns.map((column) => ({...column, head: headOf(column)})),
    read: (page, limit) => read(page, limit, sort),
  });
  const mark = () => rows.element.querySelectorAll("th").forEach((th, i) => {
    if (columns[i].sort !== sort) th.removeAttribute("aria-sort");
    else th.setAttribute("aria-sort", columns[i].kind === "number" ? "descending" : "ascending");
  });
  mark();
  rows.element.classList.add("sorted");
  return rows;
}

/* ---- payloads */

const FORMS = {
  text: (bytes) => new TextDecoder().decode(bytes),
  json: (bytes) => indentJson(new TextDecoder().decode(bytes)),
  hex: (bytes) => [...bytes]
                    .map((b, i) => b.toString(16).padStart(2, "0") + (i % 16 === 15 ? "\n" : " "))
                    .join(""),
};

function bestForm(bytes) {
  try {
    const text = new TextDecoder("utf-8", {fatal: true}).decode(bytes);
    if (/[\u0000-\u0008\u000e-\u001f]/.test(text)) return "hex";
    return /^\s*[[{]/.test(text) && JSON.parse(text) ? "json" : "text";
  } catch (error) {
    return error instanceof SyntaxError ? "text" : "hex";
  }
}

export const fromBase64 = (text) => Uint8Array.from(atob(text), (c) => c.charCodeAt(0));

const LINE_BASE64 = 272;  // characters for more than the API's preview

/** The beginning of a payload of `size` bytes, for a table. */
export function payloadLine(base64, size) {
  const bytes = fromBase64(base64.slice(0, LINE_BASE64));
  let text;
  try {
    text = new TextDecoder("utf-8", {fatal: true}).decode(bytes, {stream: bytes.length < size});
  } catch {
    text = "\0";
  }
  if (text.includes("\0")) text = FORMS.hex(bytes);
  return h("samp", {class: "preview"}, text.replace(/[ \t\r\n]+/g, " "), bytes.length < size && "…");
}

/** Bytes as text, JSON or hexadecimal, as fits them; the reader may choose. */
export function payloadView(bytes) {
  const text = h("pre", {tabindex: "0", role: "group", "aria-label": t("payload")});
  const draw = (form) => {
    try {
      show(text, FORMS[form](bytes));
    } catch {
      show(text, t("payload.nojson"));
    }
  };
  const form = bestForm(bytes);
  draw(form);
  return h(
    "div", {class: "payload"},
    choice(
      t("payload.form"), [["text", t("payload.text")], ["json", "JSON"], ["hex", t("payload.hex")]], form,
      draw),
    text);
}
