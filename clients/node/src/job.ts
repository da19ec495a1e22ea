import type { Message } from './connection';
import { AvocetError, PermanentError } from './errors';
import { decodeBigInts } from './json';
import {
  checkCodec, checkOptions, checkProperties, checkTopic, type Codec, type Duration,
  expirySeconds, keepSeconds, type Properties, toPayload,
} from './values';

export interface Job<T = unknown> {
  readonly topic: string;
  readonly payload: Buffer;
  /** The decoded payload. Throws PermanentError if it cannot be decoded. */
  readonly data: T;
  /** The publisher's user properties, without those that control the broker. */
  readonly properties: Readonly<Record<string, string>>;
  /** The same in every attempt. A message at QoS 0 has none, and is never retried. */
  readonly id?: string;
  /** Counts from 1. */
  readonly attempt: number;
  /** Whether a failure makes it a dead letter. Undefined if the broker is too old to tell. */
  readonly isLastAttempt?: boolean;
  /** The time for which a delayed job was scheduled. */
  readonly due?: Date;
  /** Aborted at the time limit, at a stop's deadline, or if a reconnect loses the job. */
  readonly signal: AbortSignal;
  /** Where its producer reads the result. */
  readonly resultTopic?: string;
  /** The arguments of complete(), once the handler has called it. */
  readonly result?: Result;
  /** Completes the job and publishes a result in one step. False if it was finished before. */
  complete(topic: string, data?: unknown, options?: CompleteOptions): Promise<boolean>;
  /**
   * `keepResult(data?: unknown, options?: { keep?: Duration, properties?: Properties }):
   * Promise<boolean>`
   *
   * complete() on `resultTopic`, with a `keep` of an hour by default. If the job has no such topic,
   * it does nothing and is false. For its type, see `reply`.
   */
  keepResult?: any; // eslint-disable-line @typescript-eslint/no-explicit-any
  /**
   * `progress(topic: string, data?: unknown, options?: { keep?: Duration }): Promise<boolean>`
   *
   * Keeps a value for the client's result(), by default for an hour, without completing the job.
   * It never throws or rejects. It is false if the value may not be kept, and warns once for each
   * job. For its type, see `reply`.
   */
  progress?: any; // eslint-disable-line @typescript-eslint/no-explicit-any
  /** The data of each reply(), if the job is from createJob(). */
  readonly replies?: readonly unknown[];
  /**
   * `reply(data?: unknown): Promise<boolean>`
   *
   * Answers the job's Response Topic, if that is under the worker's `replyPrefix`. False if no
   * receiver is known to get it, as when the caller has left or has asked for no reply. It does not
   * complete the job, and throws only if the data cannot be encoded.
   *
   * Every job of this library has it. It is optional so that a mock may omit it, and `any` is the
   * only type with which an optional member can be called without a check.
   */
  reply?: any; // eslint-disable-line @typescript-eslint/no-explicit-any
}

export interface CompleteOptions {
  properties?: Properties;
  /** How long the client's result() can read the result; at least a second. */
  keep?: Duration;
  /** How long it may wait in a queue or a session. It also limits `keep`. */
  expiry?: Duration;
}

export interface Result {
  topic: string;
  data: unknown;
  properties: Record<string, string>;
}

export interface JobOptions extends Codec {
  properties?: Properties;
  id?: string;
  attempt?: number;
  isLastAttempt?: boolean;
  due?: Date;
  resultTopic?: string;
  signal?: AbortSignal;
}

export type Handler<T = unknown> = (job: Job<T>) => unknown;
export type BatchHandler<T = unknown> = (jobs: Job<T>[]) => unknown;

/** Runs around each handler. `run` calls the handler, and rejects with its error. */
export type Hook = (job: Job, run: () => Promise<unknown>) => unknown;

/** @internal Errors whose message is the whole reason. */
export const namesItsCause = new WeakSet<Error>();

/** @internal The part of a job that needs no broker. */
export abstract class BaseJob implements Job {
  abstract readonly signal: AbortSignal;
  isLastAttempt?: boolean;
  due?: Date;
  resultTopic?: string;
  result?: Result;
  /** So another attempt would only repeat the work. */
  protected isResultUnstorable = false;
  readonly #codec: Codec;
  #data: unknown;
  #completion?: Promise<boolean>;
  #running = true;
  #hasProgressFailed = false;

  constructor(
    readonly topic: string,
    readonly payload: Buffer,
    readonly properties: Record<string, string>,
    readonly id: string | undefined,
    readonly attempt: number,
    codec: Codec,
  ) {
    this.#codec = codec;
  }

  get data(): unknown {
    const { decode } = this.#codec;
    try {
      return this.#data ??= (decode ?? decodeBigInts)(this.payload);
    } catch (cause) {
      const why = decode ? `cannot be decoded: ${String(cause)}` : 'is not valid JSON';
      const error = new PermanentError(`the payload ${why}`, { cause });
      namesItsCause.add(error);
      throw error;
    }
  }

  readonly complete: Job['complete'] = (topic, data, options = {}) => {
    if (!this.#running || this.#completion) {
      return Promise.reject(new AvocetError('complete() works only once, while the job runs'));
    }
    this.#completion = this.#complete(topic, data, options);
    this.#completion.catch(() => {}); // the caller of end() handles it
    return this.#completion;
  };

  readonly keepResult = (
    data?: unknown, options: Omit<CompleteOptions, 'expiry'> = {},
  ): Promise<boolean> => this.resultTopic === undefined ? Promise.resolve(false)
    : this.complete(this.resultTopic, data, { ...options, keep: options.keep ?? '1h' });

  readonly progress = async (
    topic: string, data?: unknown, options: { keep?: Duration } = {},
  ): Promise<boolean> => {
    if (!this.#running) return false;
    try {
      checkOptions(options, 'keep');
      if (topic === this.resultTopic) {
        throw new TypeError('progress needs a topic other than that of the result');
      }
      const payload = toPayload(data, this.#codec);
      const keepS = keepSeconds(options.keep ?? '1h', payload);
      return await this.publishProgress(checkTopic(topic), payload, keepS);
    } catch (error) {
      if (!this.#hasProgressFailed) {
        const why = error instanceof Error ? error.message : 'the data cannot be encoded';
        this.warn(`cannot keep the progress of a job on ${this.topic}: ${why}`);
      }
      this.#hasProgressFailed = true;
      return false;
    }
  };

  readonly reply = (data?: unknown): Promise<boolean> => {
    const payload = toPayload(data, this.#codec);
    return this.#running ? this.publishReply(payload, data) : Promise.resolve(false);
  };

  /** Whether the handler has called complete(). */
  get isCompleting(): boolean {
    return this.#completion !== undefined;
  }

  /** Refuses later calls of complete(), and returns the outcome of an earlier one. */
  end(): Promise<boolean> | undefined {
    this.#running = false;
    return this.#completion;
  }

  protected abstract publish(message: Message): Promise<boolean>;

  protected abstract publishProgress(
    topic: string, payload: Buffer, keepS: number): Promise<boolean>;

  /** Never rejects. */
  protected abstract publishReply(payload: Buffer, data: unknown): Promise<boolean>;

  protected abstract warn(message: string): void;

  async #complete(topic: string, data: unknown, options: CompleteOptions): Promise<boolean> {
    try {
      checkOptions(options, 'properties', 'keep', 'expiry');
      const properties = checkProperties(options.properties);
      this.result = { topic: checkTopic(topic), data, properties };
      const payload = toPayload(data, this.#codec);
      const keepS = options.keep === undefined ? undefined : keepSeconds(options.keep, payload);
      const expiryS = expirySeconds(options.expiry);
      return this.publish({ topic, payload, properties, keepS, expiryS }); // not awaited
    } catch (error) {
      this.isResultUnstorable = this.isLastAttempt = true;
      throw error;
    }
  }
}

class DetachedJob extends BaseJob {
  signal = new AbortController().signal;
  readonly replies: unknown[] = [];

  protected publish(): Promise<boolean> {
    return Promise.resolve(true);
  }

  protected publishProgress(): Promise<boolean> {
    return Promise.resolve(true);
  }

  protected publishReply(payload: Buffer, data: unknown): Promise<boolean> {
    this.replies.push(data);
    return Promise.resolve(true);
  }

  protected warn(message: string): void {
    process.emitWarning(message);
  }
}

/** A job for a handler's unit test. Its complete() only sets `result`. */
export function createJob<T>(
  topic: string, data?: T | Uint8Array, options: JobOptions = {},
): Job<T> {
  checkOptions(options, 'properties', 'id', 'attempt', 'isLastAttempt', 'due', 'resultTopic',
    'signal', 'encode', 'decode');
  const { properties, id = '1', attempt = 1, signal } = options;
  const codec = checkCodec(options);
  const job = new DetachedJob(
    topic, toPayload(data, codec), checkProperties(properties), id, attempt, codec);
  if (signal) job.signal = signal;
  job.isLastAttempt = options.isLastAttempt;
  job.due = options.due;
  job.resultTopic = options.resultTopic;
  return job as Job<T>;
}
