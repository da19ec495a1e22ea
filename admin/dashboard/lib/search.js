// Reads the API's lists of messages with their filters.
import * as api from "./api.js";
import {ownTenant} from "./permissions.js";
import {t} from "./text.js";

export const LIMIT_MAX = 10000;  // rows in one answer

/**
 * The API refuses a filter that reaches beyond a team's topics. Without one, it lists all within them.
 * @param {string} text as the user has typed it
 */
export const topicFilter = (text) => text.trim() === "#" && ownTenant() !== null ? "" : text.trim();

/**
 * One page. The node returns a long search in several parts.
 * @param {string} path
 * @param {{limit: number, topic?: string}} query
 * @param {AbortSignal} signal ends the search
 * @param {boolean} [counts] also counts the matches, unless that takes long
 */
export async function readPage(path, query, signal, counts) {
  let {data, meta} = await api.get(path + api.query({...query, with_count: counts || undefined}));
  while (meta.cursor && data.length < query.limit && !signal.aborted) {
    const rest = await api.get(path + api.query({...query, cursor: meta.cursor, limit: query.limit - data.length}));
    data = data.concat(rest.data);
    meta = rest.meta;
  }
  return {data, meta};
}

/**
 * One page of a search for a part of a name, in which the rows with exactly that name come first.
 * @param {object} source
 * @param {(limit: number) => Promise<object[]>} source.exact
 * @param {(page: number, limit: number) => Promise<{data: object[], meta: object}>} source.all includes those
 * @param {(row: object) => string} source.key
 * @param {(rows: object[]) => void} [preview] a whole name is in an index, while a part needs a long search
 */
export async function exactFirst({exact, all, key}, page, limit, preview) {
  const end = page * limit;
  const first = end > LIMIT_MAX ? [] : await exact(end);
  if (first.length === 0) return all(page, limit);
  preview?.(first.slice(end - limit));
  const {data, meta} = await all(1, end);
  const keys = new Set(first.map(key));
  const rows = [...first, ...data.filter((row) => !keys.has(key(row)))];
  return {data: rows.slice(end - limit, end), meta: {count: meta.count, hasnext: meta.hasnext || rows.length > end}};
}

/** The rows whose name contains the text, those with exactly that name first. */
export const matching = (rows, text) => rows.filter(({name}) => name.includes(text))
  .sort((a, b) => (b.name === text) - (a.name === text));

/**
 * One page of a list that has only cursors. It begins at the front each time, because that moves.
 * @param {string} path
 * @param {{limit: number}} query
 * @param {number} page
 */
export async function readByCursor(path, query, page) {
  let answer = await api.get(path + api.query(query));
  for (let at = 1; at < page; at++) {
    if (!answer.meta.hasnext) return {data: [], meta: {count: (at - 1) * query.limit + answer.data.length}};
    answer = await api.get(path + api.query({...query, cursor: answer.meta.cursor}));
  }
  return answer;
}

/** "4711" matches only the topic 4711, so an empty result says how filters work. */
export const noMatch = (filter, otherwise) => filter ? t("filter.nomatch", {filter}) : otherwise;

const COSTLY_MS = 500;
const PAUSE_FACTOR = 20;

/** The result of a turn that has read nothing. */
export const SKIPPED = Symbol();

/**
 * For page.every(): skips turns after a refresh that had to read many messages.
 * @param {() => Promise<void>} refresh
 */
export function sparingly(refresh) {
  let next = 0;
  return async () => {
    const start = performance.now();
    if (start < next) return SKIPPED;
    await refresh().then(() => {
      const took = performance.now() - start;
      next = took > COSTLY_MS ? start + took * PAUSE_FACTOR : 0;
    });
  };
}
