import { randomUUID } from 'node:crypto';
import type { ConnectionOptions } from 'node:tls';
import type { IClientOptions } from 'mqtt';
import { Batch, type Call } from './batch';
import { type Answer, Code } from './connection';
import { Consumer, GRACE_MS, WORK_OPTIONS } from './consumer';
import { AvocetError, UnavailableError } from './errors';
import type { BatchHandler, Handler, Hook } from './job';
import type { Settings } from './link';
import { Publisher } from './publisher';
import { isInOnError, reporter } from './reporter';
import { Results, type StoredResult } from './results';
import {
  addToSet, checkFirstItem, endOfSet, type JobSet, markOpening, readSet, type SetItem,
  type SetOptions, type SetOutcome, sizeOfSet,
} from './sets';
import { tlsOptions } from './trust';
import {
  checkCodec, checkFunctions, checkName, checkOptions, checkProperties, checkResultTopic,
  checkTopic, type Codec, type Credentials, type Duration, expirySeconds, integer, milliseconds,
  type Properties, text, toPayload,
} from './values';
import { endsWithin } from './waiting';
import type { BatchOptions, Worker, WorkOptions } from './worker';

export interface ConnectOptions extends Codec {
  username?: string;
  password?: string;
  /** Replaces `username` and `password`. It is called before each connection attempt. */
  credentials?: () => Credentials | Promise<Credentials>;
  around?: Hook;
  /** For mqtts:// and wss://: the path of a CA file, or options such as `ca`, `cert` and `key`. */
  tls?: ConnectionOptions | string | URL;
  /** How long a call is repeated: at most 60 s, and half of `duplicate_window`. Default: '30s'. */
  timeout?: Duration;
  /** A process that is silent for longer can lose its jobs to other workers. Default: '30s'. */
  keepAlive?: Duration;
  /** Bounds the unanswered calls. Each counts as its message and 1 KiB. Default: 64 MiB. */
  maxPendingBytes?: number;
  /** connect() resolves at once, and the client tries until it is closed. Default: false. */
  background?: boolean;
  /**
   * Gets failed jobs, lost connections and warnings. Default: prints them to standard error. For a
   * job, it gets a JobError, and runs in the async context that `around` has set.
   */
  onError?: (error: Error) => void;
}

export interface MessageOptions {
  /** Such as `traceparent`, or the key of a fair or ordered group. */
  properties?: Properties;
  /** A second message with this id is dropped as a duplicate. */
  dedupId?: string;
}

export interface PublishOptions extends MessageOptions {
  /** The message is dropped if it has to wait for longer in the cluster. At least a second. */
  expiry?: Duration;
}

export interface EnqueueOptions extends PublishOptions {
  delay?: Duration;
  /** The topic on which result() gets the job's result or its failure. The old value goes. */
  result?: string;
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

/** The arguments of enqueue(). */
export interface EnqueueItem<T = unknown> extends EnqueueOptions {
  topic: string;
  data?: T;
}

/** The arguments of schedule(). */
export interface ScheduleItem<T = unknown> extends ScheduleOptions {
  name: string;
  topic: string;
  data?: T;
}

/** Calls are sent at once only while it is 'connected'. 'failed' follows an internal error. */
export type ClientState = 'connecting' | 'refused' | 'connected' | 'closing' | 'closed' | 'failed';

export interface ClientStatus {
  state: ClientState;
  /** The calls that wait for an answer. */
  pending: number;
  /** Whether it has a node with a quorum; if not, nothing can be stored. Always set. */
  hasQuorum?: boolean;
  /** Why `hasQuorum` is false, unless the client was closed. */
  problem?: string;
}

/** 'duplicate' is a success too: an earlier call, or an earlier try of this one, took effect. */
export type Outcome = 'accepted' | 'duplicate';
/** No session, queue or subscriber has got an 'unmatched' message. */
export type PublishOutcome = Outcome | 'unmatched';
export type TimeoutState = 'fired' | 'cancelled' | 'settled' | 'unknown';
export type ScheduleState = 'pending' | TimeoutState;
export type SettleState = Outcome | ScheduleState;
type SettleOptions = MessageOptions & { dedupId: string };

const MESSAGE_OPTIONS = ['properties', 'dedupId'] as const;
const WAIT_MAX_MS = 86_400_000;
const DELAY_MAX_MS = 3650 * 86_400_000;
const UNIX_TIME_MIN = 42_949_670; // the broker reads a smaller number as a delay
const SIGNALS = ['SIGTERM', 'SIGINT'] as const;

const accepted = (): Outcome => 'accepted';
const outcomeOf = (answer: Answer) => answer.properties.duplicate ? 'duplicate' : 'accepted';
const stateOf = (answer: Answer) => answer.properties['timeout-state'] as TimeoutState | undefined;
const scheduleStateOf = ({ properties }: Answer) =>
  (properties.duplicate ? properties['schedule-state'] ?? 'unknown' : 'pending') as ScheduleState;
const settleStateOf = (answer: Answer): SettleState =>
  answer.properties['timeout-pending'] ? 'pending' : stateOf(answer) ?? outcomeOf(answer);

function whyNotSet({ properties }: Answer, dedupId?: string): string | undefined {
  const state = properties['schedule-state'] as ScheduleState | undefined;
  if (state === 'unknown') {
    return dedupId && `another message to its topic has used the dedupId ${dedupId}; ` +
      'give each time-out its own dedupId, or none';
  }
  return state === undefined || state === 'pending' ? undefined : `it has already ended ` +
    `(${state}); use a new name or reuse, and no earlier dedupId, or check with trySchedule()`;
}

function propertiesOf({ properties, dedupId }: MessageOptions): Record<string, string> {
  const id = dedupId ?? null;
  const all = checkProperties(properties);
  all['dedup-id'] = id === null ? randomUUID() : text('dedupId', id, 128);
  return all;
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
  const url = URL.parse(address);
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
    'maxPendingBytes', 'onError', 'around', 'encode', 'decode', 'background');
  const { username, password, credentials, around, tls } = options;
  const { timeout = '30s', keepAlive = '30s', background = false } = options;
  const { maxPendingBytes = 64 << 20, onError = console.error } = options;
  if (!urls?.length) throw new TypeError('connect() needs at least one URL');
  integer('maxPendingBytes', maxPendingBytes, 1, Number.MAX_SAFE_INTEGER);
  const keepalive = Math.ceil(milliseconds('keepAlive', keepAlive, 5000, 65_535_000) / 1000);
  const settings = {
    urls: [urls].flat().map((url) => parseUrl(url, tls !== undefined)),
    mqtt: { ...tlsOptions(tls) as IClientOptions, username, password, keepalive },
    ...checkFunctions({ credentials, around }),
    codec: checkCodec(options),
    timeoutMs: milliseconds('timeout', timeout, 1, 60_000),
    report: reporter(onError),
  };
  if (credentials && (username || password || settings.urls.some((url) => url.username))) {
    throw new TypeError('give either credentials or a username, not both');
  }
  const client = new Client(settings, maxPendingBytes, background);
  if (!background) await client.started;
  return client;
}

export class Client {
  readonly #settings: Settings;
  readonly #publisher: Publisher;
  readonly #results: Results;
  readonly #workers = new Set<Consumer>();
  /** The longest of any worker, including those that have stopped. Infinity if one has none. */
  #stopTimeoutMs?: number;
  #closing?: Promise<void>;
  #isClosed = false;
  #failure?: AvocetError;
  /** Resolves when the client is closed. Rejects when it fails, which run() handles. */
  readonly #end = Promise.withResolvers<void>();

  /** @internal */
  constructor(settings: Omit<Settings, 'fail'>, maxPendingBytes: number, background: boolean) {
    this.#settings = { ...settings, fail: (cause) => this.#fail(cause) };
    this.#publisher = new Publisher(this.#settings, maxPendingBytes, background);
    this.#results = new Results(this.#settings);
  }

  /** @internal */
  get started(): Promise<void> {
    return this.#publisher.started;
  }

  /** For a health probe. */
  status(): ClientStatus {
    const status = this.#publisher.status();
    const ended = { pending: status.pending, hasQuorum: false };
    if (this.#failure) return { state: 'failed', ...ended, problem: this.#failure.message };
    return this.#closing ? { state: this.#isClosed ? 'closed' : 'closing', ...ended } : status;
  }

  /** Stores a job in every group whose filter matches the topic, now or after `delay`. */
  async enqueue<T = unknown>(
    topic: string, data?: T, options: EnqueueOptions = {},
  ): Promise<Outcome> {
    const call = this.#enqueueCall(topic, data, options);
    return call.interpret(await this.#publisher.send(call.message));
  }

  /**
   * Enqueues each item, and returns each one's outcome or error, in their order. It is not one
   * transaction. It reads the items as there is room for them. Once an item has had no answer
   * within `timeout`, the rest are not sent.
   */
  enqueueMany<T = unknown>(
    items: Iterable<EnqueueItem<T>> | AsyncIterable<EnqueueItem<T>>,
  ): Promise<(Outcome | Error)[]> {
    return this.#many('enqueueMany', items,
      ({ topic, data, ...options }) => this.#enqueueCall(topic, data, options));
  }

  #enqueueCall(topic: string, data: unknown, options: EnqueueOptions): Call<Outcome> {
    checkOptions(options, 'delay', 'result', 'expiry', ...MESSAGE_OPTIONS);
    const delayMs = milliseconds('delay', options.delay ?? 0, 0, DELAY_MAX_MS);
    const prefix = delayMs > 0 ? `$delayed/${delayMs}ms/` : '';
    const payload = toPayload(data, this.#settings.codec);
    const properties = propertiesOf(options);
    if (!prefix) properties['job-required'] = 'true';
    const { result } = options;
    if (result !== undefined) properties['job-result-topic'] = checkResultTopic(result);
    const expiryS = expirySeconds(options.expiry);
    return {
      message: { topic: prefix + checkTopic(topic), payload, properties, expiryS },
      interpret: options.dedupId ? outcomeOf : accepted,
    };
  }

  /** Sends a message to all subscribers, such as a device's session. It needs no group. */
  async publish<T = unknown>(
    topic: string, data?: T, options: PublishOptions = {},
  ): Promise<PublishOutcome> {
    checkOptions(options, 'expiry', ...MESSAGE_OPTIONS);
    const answer = await this.#publisher.send({
      topic: checkTopic(topic),
      payload: toPayload(data, this.#settings.codec),
      properties: propertiesOf(options),
      expiryS: expirySeconds(options.expiry),
    });
    if (answer.code === Code.NoMatch) return 'unmatched';
    return options.dedupId ? outcomeOf(answer) : 'accepted';
  }

  /**
   * Stores up to a million jobs, and one follow-up job for when they have all ended. Returns
   * 'pending' once all are stored. After an error or a crash, repeat the call with the same items
   * in the same order: that doubles nothing. If the set has ended, this warns through `onError` and
   * returns how; if its deadline came before all were stored, it throws.
   */
  async enqueueSet<T = unknown>(
    name: string, items: Iterable<SetItem<T>> | AsyncIterable<SetItem<T>>, options: SetOptions,
  ): Promise<SetOutcome> {
    if (typeof options?.then !== 'object' || options.deadline === undefined) {
      throw new TypeError('enqueueSet() needs the options then: { topic, data } and deadline');
    }
    checkOptions(options, 'then', 'deadline', 'size');
    checkOptions(options.then, 'topic', 'data', 'properties');
    const size = sizeOfSet(items, options.size);
    const { topic, data, properties } = options.then;
    const { message } =
      this.#scheduleCall(name, topic, data, { delay: options.deadline, properties });
    markOpening(message, size);
    const prepare = ({ topic, data, ...rest }: SetItem) => this.#enqueueCall(topic, data, rest);
    checkFirstItem(items, prepare);
    if (scheduleStateOf(await this.#publisher.send(message)) === 'pending' &&
      await addToSet(this.#publisher, name, size, items, prepare)) return 'pending';
    const end = endOfSet(name, size, await this.jobSet(name, topic));
    this.#warn(`the job set ${name} has already ended (${end}), and stores no more jobs; ` +
      'give new jobs a new name');
    return end;
  }

  /** The counts of a set, also after its end; undefined if unknown. `topic` is the follow-up's. */
  jobSet(name: string, topic: string): Promise<JobSet | undefined> {
    return readSet(this.#publisher, name, topic);
  }

  /**
   * Sets a time-out, or replaces a pending one. A name that has ended gives 'duplicate', and a
   * warning through `onError`. So does a `dedupId` that another message to the topic has used.
   */
  async schedule<T = unknown>(
    name: string, topic: string, data: T, options: ScheduleOptions,
  ): Promise<Outcome> {
    const call = this.#scheduleCall(name, topic, data, options);
    return call.interpret(await this.#publisher.send(call.message));
  }

  /** Like schedule(), but returns 'pending' if the time-out is set, or else how it has ended. */
  async trySchedule<T = unknown>(
    name: string, topic: string, data: T, options: ScheduleOptions,
  ): Promise<ScheduleState> {
    const { message } = this.#scheduleCall(name, topic, data, options);
    return scheduleStateOf(await this.#publisher.send(message));
  }

  /** Like enqueueMany(), with the arguments of schedule(). */
  scheduleMany<T = unknown>(
    items: Iterable<ScheduleItem<T>> | AsyncIterable<ScheduleItem<T>>,
  ): Promise<(Outcome | Error)[]> {
    return this.#many('scheduleMany', items,
      ({ name, topic, data, ...options }) => this.#scheduleCall(name, topic, data, options));
  }

  #scheduleCall(
    name: string, topic: string, data: unknown, options: ScheduleOptions,
  ): Call<Outcome> {
    checkOptions(options ??= {}, 'delay', 'at', 'cron', 'timezone', 'reuse', ...MESSAGE_OPTIONS);
    const { cron, timezone, reuse } = options;
    const once = cron ? '' : reuse ? ';once=false' : ';once';
    const prefix = `$delayed/${dueTime(options)};id=${checkName(name)}${once}`;
    const payload = toPayload(data, this.#settings.codec);
    if (payload.length === 0) throw new TypeError('the payload of a time-out must not be empty');
    const properties = propertiesOf(options);
    if (cron !== undefined) properties['delayed-cron'] = text('cron', cron, 512);
    if (timezone !== undefined) properties['delayed-timezone'] = text('timezone', timezone, 512);
    const { dedupId } = options;
    return {
      message: { topic: `${prefix}/${checkTopic(topic)}`, payload, properties },
      interpret: (answer) => {
        const why = answer.properties.duplicate && whyNotSet(answer, dedupId);
        if (why) this.#warn(`the time-out ${name} was not set, because ${why}`);
        return outcomeOf(answer);
      },
    };
  }

  async #many<Item>(
    name: string, items: Iterable<Item> | AsyncIterable<Item>,
    prepare: (item: Item) => Call<Outcome>,
  ): Promise<(Outcome | Error)[]> {
    const results = await new Batch(this.#publisher, prepare).run(items);
    const errors = results.filter((result) => result instanceof Error);
    if (errors.length > 0 && !isInOnError()) { // the warning would bring the next call
      this.#warn(`${errors.length} of ${results.length} items of ${name}() failed; ` +
        `the first: ${errors[0].message}`);
    }
    return results;
  }

  /**
   * Cancels a pending time-out and publishes a job in one step, or returns why it cannot. A repeat
   * is recognised for seven days; a later one can settle a name that was set again with `reuse`.
   */
  async settle<T = unknown>(
    name: string, topic: string, data: T, options: SettleOptions,
  ): Promise<Outcome | TimeoutState> {
    const state = settleStateOf(await this.#settle(name, topic, data, options));
    if (state !== 'pending') return state;
    this.#warn(`the time-out ${name} is still pending, because settle() has repeated an earlier ` +
      'payment; give each payment its own dedupId, or check with trySettle()');
    return 'duplicate';
  }

  /** Like settle(), but returns 'pending' if a repeat leaves a reused name's time-out pending. */
  async trySettle<T = unknown>(
    name: string, topic: string, data: T, options: SettleOptions,
  ): Promise<SettleState> {
    return settleStateOf(await this.#settle(name, topic, data, options));
  }

  #settle(name: string, topic: string, data: unknown, options: SettleOptions): Promise<Answer> {
    if (!options?.dedupId) {
      throw new TypeError("settle() needs dedupId, the payment's idempotency key");
    }
    checkOptions(options, ...MESSAGE_OPTIONS);
    const properties = propertiesOf(options);
    properties['delayed-cancel'] = checkName(name);
    const payload = toPayload(data, this.#settings.codec);
    return this.#call(checkTopic(topic), payload, properties);
  }

  /**
   * Cancels a time-out, and returns how it has ended. `topic` is the time-out's. For a job set, it
   * ends the waiting jobs, and the follow-up still comes.
   */
  async cancel(name: string, topic: string): Promise<TimeoutState> {
    // With a key, a repeat would be answered as a duplicate, without the state.
    const answer = await this.#call(
      `$delayed/0;id=${checkName(name)}/${checkTopic(topic)}`, Buffer.alloc(0), {});
    return stateOf(answer) ?? (answer.code === Code.NoMatch ? 'unknown' : 'cancelled');
  }

  /**
   * Returns what a job has kept on this topic, or waits for it, or returns undefined. It never
   * returns undefined for a value that was kept before the call, and has not expired. It throws
   * JobFailedError if the job that names this topic has ended without a result.
   */
  result<T = unknown>(
    topic: string, options: { wait?: Duration } = {},
  ): Promise<StoredResult<T> | undefined> {
    return new Promise((resolve, reject) => { // a waiting async function takes much more memory
      if (typeof options !== 'object') throw new TypeError("give the wait as { wait: '10s' }");
      checkOptions(options, 'wait');
      const waitMs = milliseconds('wait', options.wait ?? 0, 0, WAIT_MAX_MS);
      this.#results.read(
        checkTopic(topic), waitMs, resolve as (result?: StoredResult) => void, reject);
    });
  }

  /**
   * Runs the handler for each job until close(). Resolves when the worker has joined its groups.
   * Several filters share `concurrency`, and are served by the `priority` of their groups.
   */
  async work<T = unknown>(
    filter: string | readonly string[], handler: Handler<T>, options: WorkOptions = {},
  ): Promise<void> {
    await this.#join(this.#startWorker(filter, handler as Handler, options, false));
  }

  /**
   * Like work(), but the handler gets an array of up to `size` jobs, one array at a time. It starts
   * when the array is full, or its first job has waited for `wait`. If it throws, it runs again for
   * each half, so only a job that fails alone uses an attempt. RetryError and `timeLimit` fail the
   * whole array.
   */
  async workBatch<T = unknown>(
    filter: string | readonly string[], handler: BatchHandler<T>, options: BatchOptions = {},
  ): Promise<void> {
    checkOptions(options, 'size', 'wait', ...WORK_OPTIONS);
    const { size = 100, wait = '1s', ...common } = options;
    await this.#join(this.#startWorker(
      filter, handler as BatchHandler, { ...common, concurrency: integer('size', size, 1, 1024) },
      false, milliseconds('wait', wait, 0, WAIT_MAX_MS)));
  }

  async #join(worker: Consumer): Promise<void> {
    try {
      await worker.ready();
    } catch (error) {
      await worker.stop();
      throw error;
    }
  }

  /** Like work(), but returns the worker at once. It tries to connect until it is stopped. */
  worker<T = unknown>(
    filter: string | readonly string[], handler: Handler<T>, options: WorkOptions = {},
  ): Worker {
    return this.#startWorker(filter, handler as Handler, options, true);
  }

  /**
   * Resolves when SIGTERM, SIGINT or close() has closed the client. A second signal has its usual
   * effect. It rejects if an error in the library has ended the client. Without run(), that error
   * is an unhandled rejection.
   */
  async run(): Promise<void> {
    const stopListening = () => SIGNALS.forEach((signal) => process.off(signal, onSignal));
    const onSignal = () => {
      stopListening();
      void this.close();
    };
    SIGNALS.forEach((signal) => process.on(signal, onSignal));
    await this.#end.promise.finally(stopListening);
  }

  /**
   * Finishes running jobs and pending calls, and disconnects. In a handler, it does not wait.
   * If every worker has a `stopTimeout`, calls that are still pending after the longest fail.
   */
  async close(): Promise<void> {
    this.#closing ??= this.#close();
    if (!this.#workers.values().some((worker) => worker.isCaller)) await this.#closing;
  }

  async #close(): Promise<void> {
    const beganMs = performance.now();
    await Promise.all([...this.#workers].map((worker) => worker.close()));
    const closed = Promise.all([this.#publisher.close(), this.#results.close()]);
    if (this.#stopTimeoutMs !== undefined && this.#stopTimeoutMs < Infinity) {
      const leftMs = Math.max(beganMs + this.#stopTimeoutMs - performance.now(), 0);
      if (!await endsWithin(closed, leftMs + GRACE_MS)) {
        this.#publisher.abort('close() has reached its deadline');
      }
    }
    await closed;
    this.#isClosed = true;
    this.#end.resolve();
  }

  #fail(cause: unknown): void {
    if (this.#failure) return;
    const failure = new AvocetError(`the client has failed: ${String(cause)}`, { cause });
    this.#failure = failure;
    this.#settings.report(failure);
    this.#end.reject(failure);
    this.#publisher.abort(failure.message);
    this.#results.abort(failure.message);
    for (const worker of this.#workers) worker.abort(failure);
  }

  #warn(message: string): void {
    this.#settings.report(new AvocetError(message));
  }

  #startWorker(
    filter: string | readonly string[], handler: Handler | BatchHandler, options: WorkOptions,
    background: boolean, batchWaitMs?: number,
  ): Consumer {
    if (this.#failure) throw new UnavailableError(this.#failure.message);
    if (this.#closing) throw new UnavailableError('the client is closed');
    const worker: Consumer = new Consumer(
      this.#settings, filter, handler, options, background, () => this.#workers.delete(worker),
      batchWaitMs);
    this.#workers.add(worker);
    this.#stopTimeoutMs = Math.max(worker.stopTimeoutMs ?? Infinity, this.#stopTimeoutMs ?? 0);
    return worker;
  }

  #call(topic: string, payload: Buffer, properties: Record<string, string>): Promise<Answer> {
    return this.#publisher.send({ topic, payload, properties });
  }
}
