// JSON with integers beyond 2^53, such as Java's long, which JSON.parse() rounds.
import { randomUUID } from 'node:crypto';

/** Such an integer passes through JSON's functions as a string with this prefix. */
const MARK = randomUUID();
const MARKED = new RegExp(`"${MARK}(-?\\d+)"`, 'g');

/** The text must be valid JSON. */
function markLargeIntegers(text: string): string {
  if (!/\d{16}/.test(text)) return text;
  let inString = false;
  return text.replace(/\\.|"|-?\d[\d.eE+-]*/g, (token) => {
    if (token === '"') inString = !inString;
    const isLarge = !inString && /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token));
    return isLarge ? `"${MARK}${token}"` : token;
  });
}

/** @internal The text must be valid JSON. */
export const hasLargeInteger = (text: string) => markLargeIntegers(text) !== text;

/** For the option `decode`: JSON, in which each integer beyond 2^53 - 1 becomes a BigInt. */
export function decodeBigInts(payload: Buffer): unknown {
  const text = payload.toString();
  const rounded: unknown = JSON.parse(text);
  const marked = markLargeIntegers(text);
  return marked === text ? rounded : JSON.parse(marked, (_, value: unknown) =>
    typeof value === 'string' && value.startsWith(MARK) ? BigInt(value.slice(MARK.length)) : value);
}

/** @internal JSON.stringify(), which also writes a BigInt, as a number. */
export function encodeJson(data: unknown): string {
  try {
    return JSON.stringify(data);
  } catch { // any other error is thrown again
    const mark = (_: string, value: unknown) => typeof value === 'bigint' ? MARK + value : value;
    return JSON.stringify(data, mark).replace(MARKED, '$1');
  }
}
