// The node's HTTP API. A token from POST /login is kept for this tab.

const KEY = "avocet.token";
const TIMEOUT_MS = 8000;

export class ApiError extends Error {
  constructor(status, code, message) {
    super(message);
    this.status = status;
    this.code = code;
  }
}

const session = JSON.parse(sessionStorage.getItem(KEY) ?? "null") ?? {};

export const loggedIn = () => session.token !== undefined;
export const userName = () => session.user;
/** Only administrators see what changes things. */
export const mayChange = () => session.role === "administrator";

function keep(token, role, user) {
  Object.assign(session, {token, role, user});
  if (token === undefined) sessionStorage.removeItem(KEY);
  else sessionStorage.setItem(KEY, JSON.stringify(session));
}

let ended;
/** `then` hears when the login has ended: "expired", or "" after logOut(). */
export const whenEnded = (then) => ended = then;
function end(why) {
  keep(undefined);
  ended(why);
}

let warned;
/** `then` gets the warnings of each change that has succeeded. */
export const whenWarned = (then) => warned = then;

async function send(method, path, body, parse = JSON.parse, timeoutMs = TIMEOUT_MS) {
  const headers = {Authorization: `Bearer ${session.token ?? ""}`};
  if (body !== undefined) headers["Content-Type"] = "application/json";
  try {
    const answer = await fetch(`/api/v5${path}`, {
      method,
      headers,
      body: body === undefined ? undefined : JSON.stringify(body),
      credentials: "omit",  // or the browser itself would ask for a password
      signal: AbortSignal.timeout(timeoutMs),
    });
    const text = await answer.text();
    const warning = answer.headers.get("Avocet-Warning");
    if (warning !== null && answer.ok && method !== "GET") warned?.(warning);
    return {
      status: answer.status,
      ok: answer.ok,
      json: text === "" ? null : (answer.ok ? parse : JSON.parse)(text)
    };
  } catch (error) {
    throw new ApiError(0, "NOT_REACHED", error.message);
  }
}

async function call(method, path, body, parse, timeoutMs) {
  const {status, ok, json} = await send(method, path, body, parse, timeoutMs);
  if (ok) return json;
  if (status === 401 && path !== "/login" && loggedIn()) end("expired");
  throw new ApiError(status, json?.code ?? "", json?.message ?? String(status));
}

/** Browsers resolve these two, encoded or not: another thing would be meant. */
function segment(value) {
  if (value === "." || value === "..")
    throw new ApiError(0, "BAD_NAME", `"${value}" cannot be named here: use avocetctl`);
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
  const answer = await fetch(`/api/v5${where}`, {
    method: "POST",
    headers: {Authorization: `Bearer ${session.token ?? ""}`},
    credentials: "omit",
  });
  if (answer.ok) return answer.blob();
  if (answer.status === 401) end("expired");
  const {code, message} = await answer.json();
  throw new ApiError(answer.status, code, message);
}

/** False when another password has to be set first. */
export async function logIn(username, password) {
  const answer = await call("POST", "/login", {username, password});
  keep(answer.token, answer.role, username);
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
