// Checks of arguments. A malformed packet would end the connection that other calls share.
import { isUint8Array } from 'node:util/types';
import { encodeJson } from './json';

/** Milliseconds, or text such as '15m' and '1h30m' with the units w, d, h, m, s and ms. */
export type Duration = number | string;

/** MQTT user properties. An undefined value is left out. */
export type Properties = Readonly<Record<string, string | number | boolean | undefined>>;

export interface Credentials {
  username: string;
  password: string;
}

/** Replaces JSON. Bytes are always sent unchanged. */
export interface Codec {
  encode?(this: void, data: unknown): Uint8Array | string;
  decode?(this: void, payload: Buffer): unknown;
}

export const BROKER_PROPERTIES = new Set([
  'dedup-id', 'job-id', 'job-attempt', 'job-due', 'job-timeout-ms', 'job-delay-ms', 'job-ack',
  'job-required', 'delayed-id', 'delayed-once', 'delayed-every', 'delayed-times', 'delayed-until',
  'delayed-cron', 'delayed-timezone', 'delayed-cancel', 'if-job-unfinished',
  'job-result-topic', 'job-failure', 'retained-expiry',
  'job-set', 'job-set-index', 'job-set-size',
]);

const UNITS: Record<string, number> = { ms: 1, s: 1e3, m: 6e4, h: 36e5, d: 864e5, w: 6048e5 };
const LEVELS_MAX = 198; // the broker's fixed limit, less a prefix
const NOT_IN_MQTT = /[\p{Cc}\p{Cs}\p{Noncharacter_Code_Point}]/u;

export function integer(what: string, value: number, min: number, max: number): number {
  if (!Number.isInteger(value) || value < min || value > max) {
    const given = typeof value === 'string' ? `'${String(value)}'` : value;
    throw new RangeError(`${what} must be a whole number from ${min} to ${max}, not ${given}`);
  }
  return value;
}

export function unboundedMilliseconds(what: string, value: Duration): number {
  if (typeof value !== 'number') {
    if (!/^(\d+(ms|[smhdw]))+$/.test(value)) {
      throw new TypeError(`${what} must be milliseconds or text such as '15m', not '${value}'`);
    }
    const parts = value.split(/(\D+)/);
    value = 0;
    for (let i = 1; i < parts.length; i += 2) value += Number(parts[i - 1]) * UNITS[parts[i]];
  }
  return Math.ceil(value);
}

export function milliseconds(what: string, value: Duration, min: number, max: number): number {
  return integer(`${what} in milliseconds`, unboundedMilliseconds(what, value), min, max);
}

const seconds = (what: string, value: Duration) =>
  Math.ceil(milliseconds(what, value, 1000, 3650 * UNITS.d) / 1000);

export const expirySeconds = (expiry?: Duration) =>
  expiry === undefined ? undefined : seconds('expiry', expiry);

/** The broker counts whole seconds, and takes an empty payload for a deletion. */
export function keepSeconds(keep: Duration, payload: Buffer): number {
  if (payload.length === 0) throw new TypeError('with keep, the payload must not be empty');
  return seconds('keep', keep);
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
  if (text(what, value, 65_000, reserved).length >= LEVELS_MAX) {
    integer(`the number of levels in the ${what}`, value.split('/').length, 1, LEVELS_MAX);
  }
  return value;
}

export const checkName = (name: string) => text('name', name, 64, /[/;+#]/);
export const checkTopic = (topic: string) => levels('topic', topic, /^\$|[+#]/);
export const checkResultTopic = (topic: string) => checkTopic(text('result topic', topic, 1024));
export const checkReplyPrefix = (prefix: string) =>
  prefix === '' ? '' : levels('replyPrefix', prefix, /^\$|[+#]/);
export const checkFilter = (filter: string) =>
  levels('filter', filter, /^\$(queue|share)\/|#.|[^/][+#]|\+[^/]/);

export function matches(filter: string, topic: string): boolean {
  const wanted = filter.split('/');
  const levels = topic.split('/');
  if (wanted.at(-1) === '#') levels.splice(--wanted.length);
  return wanted.length === levels.length &&
    wanted.every((level, at) => level === '+' || level === levels[at]);
}

export function checkOptions<T extends object>(options: T, ...known: (keyof T & string)[]): void {
  if (typeof options === 'string' && options !== '') {
    throw new TypeError(`give the options as an object with ${known.join(', ')}, not a string`);
  }
  const unknown = Object.keys(options).find((name) => !(known as string[]).includes(name));
  if (unknown) throw new TypeError(`unknown option '${unknown}'; use ${known.join(', ')}`);
}

export function checkProperties(properties?: Properties): Record<string, string> {
  if (properties === undefined || properties === null) return {};
  if (Object.prototype.toString.call(properties) !== '[object Object]') {
    throw new TypeError('properties must be a plain object');
  }
  const given = Object.entries(properties).filter(([, value]) => value !== undefined);
  return Object.fromEntries(given.map(([name, value]) => {
    if (BROKER_PROPERTIES.has(text('property name', name, 65_535))) {
      throw new TypeError(`the property ${name} is reserved for the broker`);
    }
    const isSafe = value === '' || typeof value === 'number' || typeof value === 'boolean';
    return [name, isSafe ? String(value) : text(`property ${name}`, value, 65_535)];
  }));
}

export function checkFunctions<T extends object>(functions: T): T {
  for (const [name, value] of Object.entries(functions)) {
    if (value !== undefined && typeof value !== 'function') {
      throw new TypeError(`${name} must be a function`);
    }
  }
  return functions;
}

export const checkCodec = ({ encode, decode }: Codec): Codec => checkFunctions({ encode, decode });

/** Bytes stay as they are, and everything else is encoded. */
export function toPayload(data: unknown, { encode }: Codec): Buffer {
  if (isUint8Array(data)) return Buffer.from(data);
  const encoded = encode ? encode(data) : encodeJson(data ?? null);
  if (typeof encoded !== 'string' && !isUint8Array(encoded)) {
    throw new TypeError(`encode must return bytes or a string, not ${typeof encoded}`);
  }
  return Buffer.from(encoded);
}
