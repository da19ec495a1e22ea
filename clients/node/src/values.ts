// Checks of arguments. A malformed packet would end the connection that other calls share.

/** Milliseconds, or text such as '15m' and '1h30m' with the units w, d, h, m, s and ms. */
export type Duration = number | string;

const UNITS: Record<string, number> = { ms: 1, s: 1e3, m: 6e4, h: 36e5, d: 864e5, w: 6048e5 };
const LEVELS_MAX = 198; // the broker's fixed limit, less a prefix
const NOT_IN_MQTT = /[\p{Cc}\p{Cs}\p{Noncharacter_Code_Point}]/u;

export function integer(what: string, value: number, min: number, max: number): number {
  if (!Number.isInteger(value) || value < min || value > max) {
    throw new RangeError(`${what} must be a whole number from ${min} to ${max}, not ${value}`);
  }
  return value;
}

export function milliseconds(what: string, value: Duration, min: number, max: number): number {
  if (typeof value !== 'number') {
    if (!/^(\d+(ms|[smhdw]))+$/.test(value)) {
      throw new TypeError(`${what} must be milliseconds or text such as '15m', not '${value}'`);
    }
    value = [...value.matchAll(/(\d+)(\D+)/g)]
      .reduce((sum, [, count, unit]) => sum + Number(count) * UNITS[unit], 0);
  }
  return integer(`${what} in milliseconds`, Math.ceil(value), min, max);
}

export function text(what: string, value: unknown, maxBytes: number, reserved?: RegExp): string {
  if (typeof value !== 'string' || value === '' || Buffer.byteLength(value) > maxBytes) {
    throw new TypeError(`${what} must be a string of 1 to ${maxBytes} bytes`);
  }
  const bad = NOT_IN_MQTT.exec(value) ?? reserved?.exec(value);
  if (bad) {
    throw new TypeError(`${JSON.stringify(bad[0])} is not allowed in the ${what} ` +
      JSON.stringify(value));
  }
  return value;
}

function levels(what: string, value: string, reserved: RegExp): string {
  const count = text(what, value, 65_000, reserved).split('/').length;
  integer(`the number of levels in the ${what}`, count, 1, LEVELS_MAX);
  return value;
}

export const checkKey = (key: unknown) => text('key', key, 128);
export const checkName = (name: string) => text('name', name, 64, /[/;+#]/);
export const checkTopic = (topic: string) => levels('topic', topic, /^\$|[+#]/);
export const checkFilter = (filter: string) =>
  levels('filter', filter, /^\$(queue|share)\/|#.|[^/][+#]|\+[^/]/);

export function checkOptions<T extends object>(options: T, ...known: (keyof T & string)[]): void {
  const unknown = Object.keys(options).find((name) => !(known as string[]).includes(name));
  if (unknown) throw new TypeError(`unknown option '${unknown}'; use ${known.join(', ')}`);
}

/** Bytes stay as they are, and everything else becomes JSON. */
export function encode(data: unknown): Buffer {
  return data instanceof Uint8Array ? Buffer.from(data) : Buffer.from(JSON.stringify(data ?? null));
}
