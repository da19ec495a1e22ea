import { randomUUID } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import type { ConnectionOptions } from 'node:tls';
import type { IClientOptions } from 'mqtt';
import {
  type Answer, Code, Connection, lacksQuorum, type Message, refusal, sizeOf,
} from './connection';
import { NoGroupError, UnavailableError, UnknownOutcomeError } from './errors';
import type { Handler, Hook } from './job';
import { type Credentials, Link, type Settings } from './link';
import {
  checkCodec, checkFunctions, checkName, checkOptions, checkProperties, checkTopic, type Codec,
  type Duration, integer, milliseconds, type Properties, text, toPayload,
} from './values';
import { Waiters } from './waiting';
import { Worker, type WorkOptions } from './worker';

export interface ConnectOptions extends Codec {
  username?: string;
  password?: string;
  /** Replaces `username` and `password`. It is called before each connection attempt. */
  credentials?: () => Credentials | Promise<Credentials>;
  around?: Hook;
  /** For mqtts:// and wss://, such as `ca`, `cert` and `key`. */
  tls?: ConnectionOptions;
  /** How long a call is repeated: at most 60 s, and half of `duplicate_window`. Default: '30s'. */
  timeout?: Duration;
  /** A process that is silent for longer can lose its jobs to other workers. Default: '30s'. */
  keepAlive?: Duration;
  /** Bounds the unanswered calls. Each counts as its message and 1 KiB. Default: 64 MiB. */
  maxPendingBytes?: number;
  /** Gets failed jobs and lost connections. Default: prints them to standard error. */
  onError?: (error: Error) => void;
}

export interface MessageOptions {
  /** Such as `traceparent`, or the key of a fair or ordered group. */
  properties?: Properties;
  /** A second message with this id is dropped as a duplicate. */
  dedupId?: string;
  /** @deprecated The older name of `dedupId`. A group's key belongs in `properties`. */
  key?: string;
}

export interface EnqueueOptions extends MessageOptions {
  delay?: Duration;
}

/** Give one of `delay`, `at` and `cron`. */
export interface ScheduleOptions extends MessageOptions {
  delay?: Duration;
  /** Rounded up to a second. */
  at?: Date;
  cron?: string;
  /** For `cron`. Default: 'UTC'. */
  timezone?: string;
  /** Also schedules a name that has fired, or was cancelled or settled. `cron` implies it. */
  reuse?: boolean;
}

/** 'duplicate' is a success too: an earlier call, or an earlier try of this one, took effect. */
export type Outcome = 'accepted' | 'duplicate';
export type TimeoutState = 'fired' | 'cancelled' | 'settled' | 'unknown';

const MESSAGE_OPTIONS = ['properties', 'dedupId', 'key'] as const;
const OVERHEAD_BYTES = 1024;
const DELAY_MAX_MS = 3650 * 86_400_000;
const UNIX_TIME_MIN = 42_949_670; // the broker reads a smaller number as a delay

const outcomeOf = (answer: Answer) => answer.properties.duplicate ? 'duplicate' : 'accepted';
const stateOf = (answer: Answer) => answer.properties['timeout-state'] as TimeoutState | undefined;
const lacksGroup = ({ code, reason }: Answer) => code === Code.NoMatch ||
  (code === Code.TopicInvalid && reason.startsWith('job-required: no group'));

function propertiesOf({ properties, dedupId, key }: MessageOptions): Record<string, string> {
  if (dedupId !== undefined && key !== undefined) {
    throw new TypeError("key is another name for dedupId; put a group's key into properties");
  }
  const id = text(key === undefined ? 'dedupId' : 'key', dedupId ?? key ?? randomUUID(), 128);
  return { ...checkProperties(properties), 'dedup-id': id };
}

function dueTime({ delay, at, cron, timezone }: ScheduleOptions): string {
  if ([delay, at, cron].filter((value) => value !== undefined).length !== 1) {
    throw new TypeError('schedule() needs exactly one of the options delay, at and cron');
  }
  if (timezone !== undefined && cron === undefined) throw new TypeError('timezone requires cron');
  if (delay !== undefined) return `${milliseconds('delay', delay, 0, DELAY_MAX_MS)}ms`;
  if (at === undefined) return '0';
  if (!(at instanceof Date)) throw new TypeError('at must be a Date');
  return String(integer('at as a UNIX time', Math.ceil(+at / 1000), UNIX_TIME_MIN, 2 ** 32));
}

function parseUrl(address: string, needsTls: boolean): URL {
  const schemes = needsTls ? ['mqtts:', 'wss:'] : ['mqtt:', 'mqtts:', 'ws:', 'wss:'];
  const url = URL.canParse(address) ? new URL(address) : undefined;
  if (!url?.hostname || !schemes.includes(url.protocol)) { // not quoted: it may hold a password
    throw new TypeError(`each URL must be ${schemes.join('//HOST:PORT or ')}//HOST:PORT`);
  }
  return url;
}

/** Connects to one of the nodes, and fails over to the others. */
export async function connect(
  urls: string | readonly string[], options: ConnectOptions = {},
): Promise<Client> {
  checkOptions(options, 'username', 'password', 'credentials', 'tls', 'timeout', 'keepAlive',
    'maxPendingBytes', 'onError', 'around', 'encode', 'decode');
  const { username, password, credentials, around, tls } = options;
  const { timeout = '30s', keepAlive = '30s' } = options;
  const { maxPendingBytes = 64 << 20, onError = console.error } = options;
  if (!urls?.length) throw new TypeError('connect() needs at least one URL');
  integer('maxPendingBytes', maxPendingBytes, 1, Number.MAX_SAFE_INTEGER);
  const keepalive = Math.ceil(milliseconds('keepAlive', keepAlive, 5000, 65_535_000) / 1000);
  const settings: Settings = {
    urls: [urls].flat().map((url) => parseUrl(url, tls !== undefined)),
    mqtt: { ...tls as IClientOptions, username, password, keepalive },
    ...checkFunctions({ credentials, around }),
    codec: checkCodec(options),
    timeoutMs: milliseconds('timeout', timeout, 1, 60_000),
    report: (error) => queueMicrotask(() => onError(error)),
  };
  if (credentials && (username || password || settings.urls.some((url) => url.username))) {
    throw new TypeError('give either credentials or a username, not both');
  }
  const link = new Link(settings, (url, mqtt) => new Connection(url, mqtt));
  await link.started;
  return new Client(settings, link, maxPendingBytes);
}

export class Client {
  readonly #settings: Settings;
  readonly #link: Link<Connection>;
  readonly #maxPendingBytes: number;
  readonly #workers = new Set<Worker>();
  readonly #idle = new Waiters();
  #pendingBytes = 0;
  #closing?: Promise<void>;
  #closed = false;

  /** @internal */
  constructor(settings: Settings, link: Link<Connection>, maxPendingBytes: number) {
    this.#settings = settings;
    this.#link = link;
    this.#maxPendingBytes = maxPendingBytes;
  }

  /** Stores a job in every group whose filter matches the topic, now or after `delay`. */
  async enqueue(topic: string, data?: unknown, options: EnqueueOptions = {}): Promise<Outcome> {
    checkOptions(options, 'delay', ...MESSAGE_OPTIONS);
    const delayMs = milliseconds('delay', options.delay ?? 0, 0, DELAY_MAX_MS);
    const prefix = delayMs > 0 ? `$delayed/${delayMs}ms/` : '';
    const payload = toPayload(data, this.#settings.codec);
    const answer = await this.#call(prefix + checkTopic(topic), payload,
      { ...propertiesOf(options), ...!prefix && { 'job-required': 'true' } });
    return options.dedupId ?? options.key ? outcomeOf(answer) : 'accepted';
  }

  /** Sets a time-out, or replaces a pending one. A name that has ended gives 'duplicate'. */
  async schedule(
    name: string, topic: string, data: unknown, options: ScheduleOptions,
  ): Promise<Outcome> {
    checkOptions(options ??= {}, 'delay', 'at', 'cron', 'timezone', 'reuse', ...MESSAGE_OPTIONS);
    const { cron, timezone, reuse } = options;
    const once = reuse || cron ? '' : ';once';
    const prefix = `$delayed/${dueTime(options)};id=${checkName(name)}${once}`;
    const payload = toPayload(data, this.#settings.codec);
    if (payload.length === 0) throw new TypeError('the payload of a time-out must not be empty');
    return outcomeOf(await this.#call(`${prefix}/${checkTopic(topic)}`, payload, {
      ...propertiesOf(options),
      ...cron !== undefined && { 'delayed-cron': text('cron', cron, 512) },
      ...timezone !== undefined && { 'delayed-timezone': text('timezone', timezone, 512) },
    }));
  }

  /**
   * Cancels a pending time-out and publishes a job in one step, or returns why it cannot. A repeat
   * is recognised for seven days; a later one can settle a name that was set again with `reuse`.
   */
  async settle(
    name: string, topic: string, data: unknown,
    options: MessageOptions & ({ dedupId: string } | { key: string }),
  ): Promise<Outcome | TimeoutState> {
    if (!(options?.dedupId ?? options?.key)) {
      throw new TypeError("settle() needs dedupId, the payment's idempotency key");
    }
    checkOptions(options, ...MESSAGE_OPTIONS);
    const answer = await this.#call(checkTopic(topic), toPayload(data, this.#settings.codec),
      { ...propertiesOf(options), 'delayed-cancel': checkName(name) });
    return stateOf(answer) ?? outcomeOf(answer);
  }

  /** Cancels a time-out, and returns how it has ended. `topic` is the time-out's. */
  async cancel(name: string, topic: string): Promise<TimeoutState> {
    // With a key, a repeat would be answered as a duplicate, without the state.
    const answer = await this.#call(
      `$delayed/0;id=${checkName(name)}/${checkTopic(topic)}`, Buffer.alloc(0), {});
    return stateOf(answer) ?? (answer.code === Code.NoMatch ? 'unknown' : 'cancelled');
  }

  /**
   * Runs the handler for each job until close(). Resolves when the worker has joined its groups.
   * Several filters share `concurrency`, and are served by the `priority` of their groups.
   */
  async work<T = unknown>(
    filter: string | readonly string[], handler: Handler<T>, options: WorkOptions = {},
  ): Promise<void> {
    if (this.#closing) throw new UnavailableError('the client is closed');
    const worker = new Worker(this.#settings, filter, handler as Handler, options);
    this.#workers.add(worker);
    try {
      await worker.started;
    } catch (error) {
      await worker.close();
      this.#workers.delete(worker);
      throw error;
    }
  }

  /** Finishes running jobs and pending calls, and disconnects. In a handler, it does not wait. */
  async close(): Promise<void> {
    this.#closing ??= this.#close();
    if (![...this.#workers].some((worker) => worker.isCaller)) await this.#closing;
  }

  async #close(): Promise<void> {
    await Promise.all([...this.#workers].map((worker) => worker.close()));
    this.#closed = true;
    while (this.#pendingBytes > 0) await this.#idle.wait();
    await this.#link.close();
  }

  async #call(topic: string, payload: Buffer, properties: Record<string, string>): Promise<Answer> {
    const message = { topic, payload, properties };
    const bytes = sizeOf(message) + OVERHEAD_BYTES;
    if (this.#closed) throw new UnavailableError('the client is closed');
    if (this.#pendingBytes + bytes > this.#maxPendingBytes) {
      throw new UnavailableError(`pending calls exceed maxPendingBytes (${this.#maxPendingBytes})`);
    }
    const deadline = new AbortController();
    setMaxListeners(Infinity, deadline.signal); // one for each try
    const timer = setTimeout(() => deadline.abort(), this.#settings.timeoutMs);
    this.#pendingBytes += bytes;
    try {
      return await this.#repeat(message, deadline.signal);
    } finally {
      clearTimeout(timer);
      this.#pendingBytes -= bytes;
      this.#idle.wakeAll();
    }
  }

  async #repeat(message: Message, deadline: AbortSignal): Promise<Answer> {
    const { topic, properties } = message;
    const unknown = (why: string) => new UnknownOutcomeError(
      `the message to ${topic} may have been stored: ${why}`, properties['dedup-id']);
    let mayBeStored = false;
    while (!deadline.aborted) {
      let connection, answer;
      try {
        connection = await this.#link.connection(deadline);
        answer = await connection.publish(message, deadline);
      } catch (error) {
        if (error instanceof UnknownOutcomeError) mayBeStored = true;
        else if (!(error instanceof UnavailableError || deadline.aborted)) throw error;
        continue;
      }
      if ('job-required' in properties && lacksGroup(answer)) {
        throw new NoGroupError(`no group stores ${topic}; start a worker, or declare the group`);
      }
      if (answer.code < Code.Failure || stateOf(answer)) return answer;
      if (!lacksQuorum(answer)) {
        throw mayBeStored ? unknown(answer.reason) : refusal(topic, answer);
      }
      connection.drop(new Error(answer.reason));
    }
    const why = this.#link.current ? 'the node did not answer in time' : this.#link.problem;
    throw mayBeStored ? unknown(why) : new UnavailableError(`cannot publish to ${topic}: ${why}`);
  }
}
