// The frame: menu, login, and which page is open.
//
// A page is a file in pages/, found by the build. Its name is its place in the
// address and its key in the texts ("menu.NAME"). It exports
//   group   one of GROUPS: its part of the menu
//   place   number: order within it
//   icon    a name in lib/icons.js
//   needs   the route that a login must be permitted to use, or it is not offered;
//           of several routes, one is enough
//   open(page)  fills page.root; see class Page
//   count()     may be missing: how many things there want to be looked at,
//               shown beside its name in the menu
import {segments} from "./lib/address.js";
import * as api from "./lib/api.js";
import {h, nameText, setText, show} from "./lib/dom.js";
import {when} from "./lib/format.js";
import {icon} from "./lib/icons.js";
import {havePermissionsChanged, loadPermissions, ownTenant} from "./lib/permissions.js";
import {SKIPPED} from "./lib/search.js";
import {chooseLanguage, language, languages, t} from "./lib/text.js";
import {button, closeDialogs, say, select} from "./lib/ui.js";
import {loginPage} from "./login.js";
import * as allPages from "./pages.js";
import {passwordDialog} from "./password.js";

// The first part is always open, and one other at a time, so that the menu fits a laptop's screen.
const GROUPS = ["daily", "watch", "messages", "integration", "access", "tools"];
const FLAT_MENU_MAX = 14;  // pages that fit without parts
const FIRST = "overview";
const COUNT_MS = 10000;
const STALE_NOTICE_MS = 12000;
const RETRY_MS = 3000;
const SERVICE_CHECK_S = 5;

/* ---- an open page */

class Page {
  /** What stands behind the page's name in the address. */
  args;
  root = h("div", {class: "content"});
  #heading = h("h1", {tabindex: "-1"});
  #aside = h("div", {class: "aside"});
  #closing = new AbortController();
  #notice = h("p", {class: "notice", role: "alert", hidden: true});
  #problems = new Map();  // work → what went wrong
  #succeeded = new Map();  // work → when it last went well
  #stale = h("p", {class: "notice stale", role: "status"}, t("stale"));
  #staleTimer;
  #skipped = h("p", {class: "help", role: "status"});
  #skippedWork;
  element = h("div", {}, h("header", {class: "top"}, this.#heading, this.#aside), this.#notice, this.root);

  constructor(title, args) {
    this.args = args;
    this.title(title);
  }

  /** The heading: texts and elements, of which the last one names the page's object. */
  title(...parts) {
    show(this.#heading, parts.with(-1, nameText(parts.at(-1))));
    document.title = `${this.#heading.textContent} · Avocet`;
  }

  /** What stands beside the heading. */
  aside(...children) {
    show(this.#aside, ...children);
  }

  /** Aborted when another page is opened. */
  get signal() {
    return this.#closing.signal;
  }

  /**
   * Calls `work` now and then every so many seconds, while the page is open
   * and to be seen. What goes wrong is said above the page until it goes well,
   * and the page looks outdated. `failed` can withdraw what it claims.
   */
  every(seconds, work, failed) {
    let timer;
    let busy = false;
    const turn = async () => {
      if (busy || document.hidden) return;
      busy = true;
      clearTimeout(timer);
      await work().then((result) => result === SKIPPED ? this.#markSkipped(work) : this.#settle(work), (error) => {
        failed?.();
        this.#settle(work, error);
      });
      busy = false;
      if (!this.signal.aborted) timer = setTimeout(turn, seconds * 1000);
    };
    document.addEventListener("visibilitychange", turn, {signal: this.signal});
    this.signal.addEventListener("abort", () => clearTimeout(timer));
    return turn();
  }

  #settle(work, error) {
    if (this.signal.aborted) return;
    if (error && !(error instanceof api.ApiError)) return reportError(error);
    if (error?.status === 404) {
      show(this.root, h("p", {class: "empty"}, t("gone")));
      return this.close();
    }
    this.#problems.delete(work);
    if (work === this.#skippedWork) this.#skipped.remove();
    if (error) this.#problems.set(work, error.status === 0 ? t("unreached") : error.message);
    else this.#succeeded.set(work, Date.now());
    // The check of the service shows no data.
    const since = Math.min(...[...this.#problems.keys()].filter((one) => one !== api.checkService)
                             .map((one) => this.#succeeded.get(one) ?? Infinity));
    const [text = ""] = this.#problems.values();
    const sentence = text.replace(/[^.。]$/, "$&.");
    setText(this.#notice, since < Infinity ? `${sentence} ${t("outdated", {time: when(since)})}` : text);
    this.#notice.hidden = text === "";
    this.root.classList.toggle("outdated", since < Infinity);
  }

  /** The note is below the content, so that no row moves under the pointer. */
  #markSkipped(work) {
    this.#skippedWork = work;
    setText(this.#skipped, t("skipped", {time: when(this.#succeeded.get(work))}));
    this.root.after(this.#skipped);
  }

  /** Behind a load balancer, only some answers are stale, so the notice stays for a while. */
  markStale() {
    if (!this.#stale.isConnected) this.root.before(this.#stale);
    clearTimeout(this.#staleTimer);
    this.#staleTimer = setTimeout(() => this.#stale.remove(), STALE_NOTICE_MS);
  }

  focus() {
    this.#heading.focus({preventScroll: true});
  }

  close() {
    this.#closing.abort();
  }
}

/* ---- the frame */

const stage = h("main", {id: "main"});
let pages;  // that the user may see, by name
let menu;
let open;
let retry;  // the timer of the next attempt to enter

function themeButton() {
  const root = document.documentElement;
  const dark = () => root.dataset.theme === "dark" ||
    (!root.dataset.theme && matchMedia("(prefers-color-scheme: dark)").matches);
  return button("", () => {
    root.dataset.theme = dark() ? "light" : "dark";
    localStorage.setItem("avocet.theme", root.dataset.theme);
  }, {label: t("theme"), icon: "sun"});
}

function makeMenu() {
  const groups = GROUPS.map((group) => {
    const mine =
      Object.entries(pages).filter(([, p]) => p.group === group).sort(([, a], [, b]) => a.place - b.place);
    const links = mine.map(
      ([name, p]) =>
        h("a", {href: `#/${name}`, "data-page": name}, icon(p.icon), t(`menu.${name}`),
          p.count && h("span", {class: "badge bad", hidden: true, "data-count": name})));
    if (group === GROUPS[0] || Object.keys(pages).length <= FLAT_MENU_MAX) return links;
    return links.length > 0 && h("details", {name: "menu"}, h("summary", {}, icon("next"), t(`group.${group}`)), links);
  });
  const nav = h("nav", {id: "menu", "aria-label": t("menu")}, groups);
  const opener =
    h("button", {
      type: "button",
      class: "opener",
      "aria-label": t("menu"),
      "aria-controls": "menu",
      "aria-expanded": "false",
      onclick: () => setMenu(!frame.classList.contains("open")),
    },
      icon("menu"));
  const setMenu = (on) => {
    frame.classList.toggle("open", on);
    opener.setAttribute("aria-expanded", String(on));
  };
  const frame =
    h("aside", {class: "side"},
      h("div", {class: "brand"}, h("img", {src: "logo.svg", alt: "", width: 28, height: 28}), "Avocet",
        opener),
      ownTenant() && h("p", {class: "tenant"}, t("tenants.own", {name: ownTenant()})),
      nav,
      h("footer", {},
        button(
          api.userName(), () => passwordDialog(),
          {label: t("password.change.of", {name: api.userName()}), icon: "users"}),
        button("", api.logOut, {label: t("logout"), icon: "leave"}), select(Object.entries(languages), {
          value: language,
          "aria-label": t("language"),
          onchange: (event) => chooseLanguage(event.target.value),
        }),
        themeButton()));
  frame.addEventListener("keydown", (event) => event.key === "Escape" && setMenu(false));
  return {frame, close: () => setMenu(false)};
}

/** The numbers in the menu, while somebody is logged in. */
async function countAll() {
  for (const place of document.hidden ? [] : document.querySelectorAll("[data-count]")) {
    const n = await pages[place.dataset.count].count().catch(() => 0);
    place.hidden = n === 0;
    place.textContent = n;
  }
}

/** An administrator may have changed the login's role or tenant. */
async function checkPermissions() {
  if (!document.hidden && stage.isConnected && await havePermissionsChanged() && stage.isConnected) enter();
}

function mark(name) {
  stage.dataset.page = name;
  for (const a of menu.frame.querySelectorAll("[data-page]")) {
    if (a.dataset.page === name) a.setAttribute("aria-current", "page");
    else a.removeAttribute("aria-current");
  }
  menu.frame.querySelector("details:has([aria-current])")?.setAttribute("open", "");
}

/** Chromium sends "change" to an edited field while it is removed. Its page would then write to the next one's address. */
function replacePage(element) {
  const drop = (event) => event.stopPropagation();
  stage.addEventListener("change", drop, {capture: true});
  show(stage, element);
  stage.removeEventListener("change", drop, {capture: true});
}

function route() {
  if (!api.loggedIn() || !stage.isConnected) return;
  const [name, ...args] = segments();
  const known = [name, FIRST, ...Object.keys(pages)].find((one) => Object.hasOwn(pages, one));
  open?.close();
  closeDialogs();
  const first = open === undefined;
  open = new Page(t(`menu.${known}`), known === name ? args : []);
  mark(known);
  menu.close();
  replacePage(open.element);
  pages[known].open(open);
  // A team does not see the cluster's alarms.
  if (ownTenant() !== null) open.every(SERVICE_CHECK_S, api.checkService);
  scrollTo(0, 0);
  if (!first) open.focus();
  countAll();
  if (!first) checkPermissions();
}

/** The node cannot be reached, or the login has left its tenant. */
function refuse(error) {
  const text = error.status === 0 ? t("unreached") : error.message;
  open?.close();
  open = undefined;
  clearTimeout(retry);
  retry = setTimeout(enter, RETRY_MS);
  if (document.querySelector(".refusal")?.textContent === text) return;
  show(
    document.body,
    h("main", {class: "login"}, h("h1", {}, "Avocet"), h("p", {class: "notice refusal", role: "alert"}, text),
      button(t("logout"), api.logOut)));
}

async function enter() {
  const error = await loadPermissions(allPages).then((permitted) => void (pages = permitted), (e) => e);
  if (!api.loggedIn()) return;
  if (error) return refuse(error);
  menu = makeMenu();
  const skip =
    h("a", {
      class: "skip",
      href: "#main",
      onclick: (event) => {
        event.preventDefault();
        open.focus();
      }
    },
      t("skip"));
  const warnings = document.querySelector(".toasts");  // of the login
  show(document.body, skip, menu.frame, h("div", {class: "stage"}, stage), warnings);
  warnings?.togglePopover(true);
  route();
}

function leave(why) {
  clearTimeout(retry);
  open?.close();
  open = undefined;
  show(document.body, loginPage(why, enter));
  document.querySelector("input").focus();
}

document.documentElement.lang = language;
api.whenEnded(leave);
api.whenWarned((text) => say(text, "warning"));
api.whenStale(() => open?.markStale());
addEventListener("hashchange", route);
setInterval(countAll, COUNT_MS);
setInterval(checkPermissions, COUNT_MS);
if (api.loggedIn()) enter();
else leave("");
