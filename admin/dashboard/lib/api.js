// The cluster's HTTP API. All tabs of the browser share the token from POST /login.
import {t} from "./text.js";

/** The dashboard's URL, with a reverse proxy's path prefix and a trailing slash. */
export const base = new URL("..", import.meta.url);

const KEY = `avocet.token${base.pathname.slice(0, -1)}`;
const TIMEOUT_MS = 8000;
const PATH_HEADER_MAX = 4096;
const ATTEMPTS = 4;

export class ApiError extends Error {
  /** Whether the request may have changed something. */
  uncertain = false;
  /** @type {object | undefined} The body of the node's answer. */
  answer;

  constructor(status, code, message) {
    super(message);
    this.status = status;
    this.code = code;
  }
}

const stored = () => JSON.parse(localStorage.getItem(KEY) ?? "null") ?? {};

/** The response of POST /login, and `user`. */
let session = stored();

export const loggedIn = () => session.token !== undefined;
export const userName = () => session.user;
/** Only administrators see what changes things. */
export const mayChange = () => session.role === "administrator";

function keep(login) {
  session = login;
  if (loggedIn() && !login.must_change_password) localStorage.setItem(KEY, JSON.stringify(login));
  else localStorage.removeItem(KEY);
}

/** The role can change after the login. */
export function setRole(role) {
  if (loggedIn() && role !== session.role) keep({...session, role});
}

let ended;
/** `then` hears when the login has ended: "expired", or "" after logOut(). */
export const whenEnded = (then) => ended = then;
function end(why) {
  keep({});
  ended(why);
}

// Another tab has logged in or out.
addEventListener("storage", ({key}) => {
  if (key !== KEY) return;
  const before = session;
  session = stored();
  if (!loggedIn()) ended("");
  else if (session.user !== before.user || session.role !== before.role) location.reload();
});

let warned;
/** `then` gets the warnings of each change that has succeeded. */
export const whenWarned = (then) => warned = then;

let markedStale;
/** `then` is called for each answer that the node marks as possibly stale. */
export const whenStale = (then) => markedStale = then;

function request(method, path, body, signal) {
  const headers = {Authorization: `Bearer ${session.token ?? ""}`};
  if (body !== undefined) headers["Content-Type"] = "application/json";
  // Some proxies decode %2F, so the node gets a copy of the path.
  const exact = `/api/v5${path.split("?")[0]}`;
  if (exact.includes("%2F") && exact.length <= PATH_HEADER_MAX) headers["Avocet-Path"] = exact;
  return fetch(`${base}api/v5${path}`, {
    method,
    headers,
    body: body === undefined ? undefined : JSON.stringify(body),
    credentials: "omit",  // or the browser itself would ask for a password
    signal,
  });
}

/** A node's errors are JSON. Any other error page comes from a proxy. */
function parseError(status, text) {
  try {
    return JSON.parse(text);
  } catch {
    throw new ApiError(status, "PROXY", t("proxy.error", {status: String(status)}));
  }
}

async function send(method, path, body, parse = JSON.parse, timeoutMs = TIMEOUT_MS) {
  try {
    const answer = await request(method, path, body, AbortSignal.timeout(timeoutMs));
    const text = await answer.text();
    const warning = answer.headers.get("Avocet-Warning");
    // Deferred, because a login replaces the whole page.
    if (warning !== null && answer.ok && method !== "GET") setTimeout(() => warned?.(warning));
    if (answer.headers.has("Avocet-Stale")) markedStale?.();
    const {status, ok} = answer;
    if (!ok) return {status, ok, json: parseError(status, text)};
    return {status, ok, json: text === "" ? null : parse(text)};
  } catch (error) {
    const refused = error instanceof ApiError && error.status < 500;
    throw Object.assign(new ApiError(0, "NOT_REACHED", error.message), {uncertain: method !== "GET" && !refused});
  }
}

async function call(method, path, body, parse, timeoutMs, attempt = 1) {
  const {token} = session;
  const {status, ok, json} = await send(method, path, body, parse, timeoutMs);
  if (ok) return json;
  // This node could not check the token. A load balancer sends the next attempt to another one.
  if (json?.token_unverified && attempt < ATTEMPTS)
    return call(method, path, body, parse, timeoutMs, attempt + 1);
  if (status === 401 && path !== "/login" && loggedIn() && token === session.token) end("expired");
  throw Object.assign(new ApiError(status, json?.code ?? "", json?.message ?? String(status)), {answer: json});
}

/** Browsers resolve these two, encoded or not: another thing would be meant. */
function segment(value) {
  if (value === "." || value === "..")
    throw new ApiError(400, "BAD_NAME", `"${value}" cannot be named here: use avocetctl`);
  return encodeURIComponent(value);
}

/** path`/clients/${id}`: values stand as one segment each. */
export const path = (parts, ...values) => String.raw({raw: parts}, ...values.map(segment));

/** "?a=1&b=2" of those that are neither undefined nor "". */
export function query(values) {
  const wanted = Object.entries(values).filter(([, v]) => v !== undefined && v !== "");
  return wanted.length === 0 ? "" : `?${new URLSearchParams(wanted)}`;
}

export const get = (where) => call("GET", where);
/** An answer that is no JSON. */
export const getText = (where) => call("GET", where, undefined, String);
export const post = (where, body, timeoutMs) => call("POST", where, body, undefined, timeoutMs);
export const change = (where, body) => call("PUT", where, body);
export const remove = (where, body) => call("DELETE", where, body);

/** Downloads a binary response of any duration; fails if it breaks off. */
export async function postForBlob(where) {
  const answer = await request("POST", where);
  if (answer.ok) return answer.blob();
  if (answer.status === 401) end("expired");
  const {code, message} = parseError(answer.status, await answer.text());
  throw new ApiError(answer.status, code, message);
}

/** Fails if the node that answers cannot store messages. Any login may ask this. */
export async function checkService() {
  const {json} = await send("GET", "/status?format=json");
  if (json?.broker_status === undefined) return;
  const cause = [
    !["started", "evacuated"].includes(json.broker_status) && json.broker_status,
    json.frozen && "frozen",
    json.storage === "full" && "storage full",
    json.memory === "full" && "memory full",
  ].find(Boolean);
  if (cause) throw new ApiError(503, "NOT_SERVING", t("outage", {node: json.node_name, cause}));
}

/** Why the node refuses requests from this page's address; undefined if it accepts them. */
export async function originProblem() {
  // Browsers send the Origin header with a POST. Without credentials, this one has no effect.
  const answer = await send("POST", "/logout").catch(() => undefined);
  return answer?.status === 403 ? answer.json?.message : undefined;
}

/** False when another password has to be set first. */
export async function logIn(username, password) {
  const answer = await call("POST", "/login", {username, password});
  keep({...answer, user: username});
  return !answer.must_change_password;
}

/** All logins of the user end with it: this one begins anew. */
export async function changePassword(before, now) {
  const name = session.user;
  await post(path`/users/${name}/change_pwd`, {old_pwd: before, new_pwd: now});
  await logIn(name, now);
}

export async function logOut() {
  await call("POST", "/logout", {}).catch(() => {});
  end("");
}
