// JSON with integers beyond 2^53, such as Java's long, which JSON.parse() rounds.
import { randomUUID } from 'node:crypto';
import { isDate, isNativeError } from 'node:util/types';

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

/** The default of the option `decode`: JSON, in which an integer beyond 2^53 - 1 is a BigInt. */
export function decodeBigInts(payload: Buffer): unknown {
  const text = payload.toString();
  const rounded: unknown = JSON.parse(text);
  const marked = markLargeIntegers(text);
  return marked === text ? rounded : JSON.parse(marked, (_, value: unknown) =>
    typeof value === 'string' && value.startsWith(MARK) ? BigInt(value.slice(MARK.length)) : value);
}

/** JSON.stringify() writes these as {}. */
const OPAQUE = new Set([
  'Set', 'Map', 'WeakSet', 'WeakMap', 'RegExp', 'Promise', 'ArrayBuffer', 'SharedArrayBuffer',
  'DataView', 'Blob', 'File', 'Headers', 'FormData', 'URLSearchParams', 'Generator',
  'AsyncGenerator', 'Array Iterator', 'Map Iterator', 'Set Iterator', 'Iterator Helper',
]);

/** What JSON would lose, if anything. A member that is a function or a symbol is not data. */
function lossOf(holder: object, key: string, value: unknown): string | undefined {
  switch (typeof value) {
    case 'number':
      return Number.isFinite(value) ? undefined : String(value);
    case 'function':
    case 'symbol':
      return key === '' || Array.isArray(holder) ? `a ${typeof value}` : undefined;
    case 'object': {
      if (value === null) return isDate(Reflect.get(holder, key)) ? 'an invalid Date' : undefined;
      if (isNativeError(value)) return 'an Error';
      const kind = (value as { [Symbol.toStringTag]?: string })[Symbol.toStringTag] ??
        (value instanceof RegExp ? 'RegExp' : '');
      return OPAQUE.has(kind) ? `a value of type ${kind}` : undefined;
    }
    default:
      return undefined;
  }
}

/** @internal JSON.stringify(), which writes a BigInt as a number, and throws if it loses data. */
export function encodeJson(data: unknown): string {
  let hasBigInt = false;
  const text = JSON.stringify(data, function (this: object, key: string, value: unknown) {
    const loss = lossOf(this, key, value);
    if (loss) {
      throw new TypeError(`JSON cannot hold ${loss}${key && ` in '${key}'`}; ` +
        'convert it to an array, a plain object or a string');
    }
    hasBigInt ||= typeof value === 'bigint';
    return typeof value === 'bigint' ? MARK + value : value;
  });
  return hasBigInt ? text.replace(MARKED, '$1') : text;
}
