// JSON with integers beyond 2^53, such as Java's long, which JSON.parse() rounds.
import { isDate } from 'node:util/types';

// The linter's TypeScript 6 does not declare it.
const { rawJSON } = JSON as JSON & { rawJSON: (text: string) => unknown };

/** A reviver is slow, so it runs only if the text may have such an integer. */
const LONG_INTEGER = /(?:^|[\s:,[])-?\d{16,}(?![\d.eE])/;

function reviveBigInt(_: string, value: unknown, context?: { source?: string }): unknown {
  if (typeof value !== 'number' || Number.isSafeInteger(value)) return value;
  return context?.source && /^-?\d+$/.test(context.source) ? BigInt(context.source) : value;
}

/** The default of the option `decode`: JSON, in which an integer beyond 2^53 - 1 is a BigInt. */
export function decodeBigInts(payload: Buffer): unknown {
  const text = payload.toString();
  return JSON.parse(text, LONG_INTEGER.test(text) ? reviveBigInt : undefined);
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
      if (Error.isError(value)) return 'an Error';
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
  return JSON.stringify(data, function (this: object, key: string, value: unknown) {
    const loss = lossOf(this, key, value);
    if (loss) {
      throw new TypeError(`JSON cannot hold ${loss}${key && ` in '${key}'`}; ` +
        'convert it to an array, a plain object or a string');
    }
    return typeof value === 'bigint' ? rawJSON(String(value)) : value;
  });
}
