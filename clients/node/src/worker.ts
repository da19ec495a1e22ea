import { AsyncLocalStorage } from 'node:async_hooks';
import { inspect } from 'node:util';
import type { IPublishPacket } from 'mqtt';
import { Code, type Connection, refusal } from './connection';
import { AvocetError, PermanentError, RetryError } from './errors';
import { Link, type Settings } from './link';
import {
  checkFilter, checkOptions, checkTopic, type Duration, encode, integer, milliseconds, text,
} from './values';
import { Semaphore, Waiters } from './waiting';

export interface Job<T = unknown> {
  readonly topic: string;
  readonly payload: Buffer;
  /** The payload as JSON. Throws PermanentError if it is not JSON. */
  readonly data: T;
  /** The same in every attempt. A message at QoS 0 has none, and is never retried. */
  readonly id?: string;
  /** Counts from 1. */
  readonly attempt: number;
  /** Aborted at the time limit, or when the connection is lost. The job will run again. */
  readonly signal: AbortSignal;
  /** Completes the job and publishes a result in one step. False if it was finished before. */
  complete(topic: string, data?: unknown): Promise<boolean>;
}

export type Handler<T = unknown> = (job: Job<T>) => unknown;

export interface WorkOptions {
  /** Jobs that run at a time, up to 1,024. Default: 1. */
  concurrency?: number;
  /** A job that runs longer is retried. Up to 24 days. Default: '30m'. */
  timeLimit?: Duration;
  /** Joins `$share/GROUP/FILTER` instead of `$queue/FILTER`. Each group gets every job. */
  group?: string;
}

const EXTEND_INTERVAL_MS = 300; // ack_timeout_s can be set to 1 s at any time
const ERROR_LENGTH_MAX = 512;
const CAUSES_MAX = 4;
const QOS0_BYTES_MAX = 16 << 20; // the broker's window does not limit these messages
const OVERHEAD_BYTES = 1024;

const callingJob = new AsyncLocalStorage<Delivery>();

/** An error and its causes. The message of an AvocetError is the whole reason. Never throws. */
function describe(error: unknown, causes = CAUSES_MAX): string {
  try {
    if (!(error instanceof Error)) return inspect(error);
    const cause: unknown = error instanceof AggregateError ? error.errors[0] : error.cause;
    if (!cause || causes === 0 || error instanceof AvocetError) return String(error);
    return `${String(error)}; caused by ${describe(cause, causes - 1)}`;
  } catch {
    return 'unprintable error';
  }
}

class Delivery implements Job {
  readonly topic: string;
  readonly payload: Buffer;
  readonly id?: string;
  readonly attempt: number;
  readonly #connection: Connection;
  readonly #abandoned = new AbortController();
  #data: unknown;
  #completion?: Promise<boolean>;
  #running = true;

  constructor(connection: Connection, packet: IPublishPacket) {
    const properties = packet.qos > 0 ? packet.properties?.userProperties : undefined;
    this.topic = packet.topic;
    this.payload = packet.payload as Buffer;
    this.id = properties?.['job-id']?.toString();
    this.attempt = Number(properties?.['job-attempt'] ?? 1);
    this.#connection = connection;
  }

  get data(): unknown {
    try {
      return this.#data ??= JSON.parse(this.payload.toString()) as unknown;
    } catch (cause) {
      throw new PermanentError('the payload is not valid JSON', { cause });
    }
  }

  get signal(): AbortSignal {
    return this.#abandoned.signal;
  }

  readonly complete = (topic: string, data?: unknown): Promise<boolean> => {
    if (!this.#running || this.#completion) {
      return Promise.reject(new AvocetError('complete() works only once, while the job runs'));
    }
    this.#completion = this.#publishResult(topic, data);
    this.#completion.catch(() => {}); // run() handles it
    return this.#completion;
  };

  abandon(reason: Error): void {
    this.#abandoned.abort(reason);
  }

  async run(handler: Handler, limitMs: number): Promise<void> {
    let timer: NodeJS.Timeout | undefined;
    try {
      await new Promise((resolve, reject) => {
        timer = setTimeout(() => {
          const error = new AvocetError(`the job exceeded its time limit of ${limitMs} ms`);
          reject(error);
          this.abandon(error);
        }, limitMs);
        Promise.resolve(callingJob.run(this, handler, this)).then(resolve, reject);
      });
    } finally {
      clearTimeout(timer);
      this.#running = false;
    }
    // The handler may have ignored its failure. A PUBACK would then lose the result.
    await this.#completion;
  }

  /** Returns the job to the broker. Throws if a PUBACK could still complete it. */
  async reject(error: unknown): Promise<void> {
    if (await this.#completion?.then(() => true, () => false)) return;
    const topic = `$job/${error instanceof PermanentError ? 'fail' : 'retry'}/${this.id}`;
    const answer = await this.#connection.publish({
      topic,
      payload: Buffer.from(describe(error).slice(0, ERROR_LENGTH_MAX)),
      properties: {
        'job-attempt': String(this.attempt),
        ...error instanceof RetryError && { 'job-delay-ms': String(error.delay) },
      },
    });
    if (answer.code >= Code.Failure) throw refusal(topic, answer);
  }

  async #publishResult(topic: string, data: unknown): Promise<boolean> {
    const answer = await this.#connection.publish({
      topic: checkTopic(topic),
      payload: encode(data),
      properties: this.id ? { 'job-ack': this.id } : {},
    });
    if (answer.code > Code.Failure) throw refusal(topic, answer);
    return answer.code !== Code.Failure;
  }
}

/** A member of one group. Its own connection keeps publishers from delaying acknowledgements. */
export class Worker {
  readonly #link: Link;
  readonly #subscription: string;
  readonly #concurrency: number;
  readonly #limitMs: number;
  /** Handlers of a lost connection keep their slots until they end. */
  readonly #slots: Semaphore;
  readonly #jobs = new Set<Delivery>();
  readonly #idle = new Waiters();
  #qos0Bytes = 0;

  constructor(
    private readonly settings: Settings,
    filter: string,
    private readonly handler: Handler,
    options: WorkOptions,
  ) {
    checkOptions(options, 'concurrency', 'timeLimit', 'group');
    if (typeof handler !== 'function') throw new TypeError('the handler must be a function');
    const { concurrency = 1, timeLimit = '30m', group } = options;
    const prefix = group === undefined ? '$queue' : `$share/${text('group', group, 256, /[/+#]/)}`;
    this.#subscription = `${prefix}/${checkFilter(filter)}`;
    this.#concurrency = integer('concurrency', concurrency, 1, 1024);
    this.#limitMs = milliseconds('timeLimit', timeLimit, 1, 24 * 86_400_000);
    this.#slots = new Semaphore(concurrency);
    this.#link = new Link(settings, (connection) => this.#join(connection));
  }

  get started(): Promise<void> {
    return this.#link.started;
  }

  /** Whether the calling code belongs to one of this worker's unfinished jobs. */
  get isCaller(): boolean {
    const job = callingJob.getStore();
    return job !== undefined && this.#jobs.has(job);
  }

  async close(): Promise<void> {
    this.#link.stop();
    // No job follows the UNSUBACK, nor the loss of the connection.
    await this.#link.current?.unsubscribe(this.#subscription).catch(() => {});
    while (this.#jobs.size > 0) await this.#idle.wait();
    await this.#link.close();
  }

  async #join(connection: Connection): Promise<void> {
    const extend = () => this.#jobs.size > 0 && connection.extendJobs();
    const extender = setInterval(extend, EXTEND_INTERVAL_MS);
    void connection.ended.then((error) => {
      clearInterval(extender);
      for (const job of this.#jobs) job.abandon(error);
    });
    connection.onMessage = (packet) => void this.#process(connection, packet);
    const answer = await connection.subscribe(this.#subscription,
      { 'job-properties': 'true', 'job-concurrency': String(this.#concurrency) });
    if (answer.code >= Code.Failure) throw refusal(this.#subscription, answer);
  }

  async #process(connection: Connection, packet: IPublishPacket): Promise<void> {
    const job = new Delivery(connection, packet);
    if (packet.qos > 0 && !job.id) return connection.drop(new Error('a job has no id'));
    if (!job.id && this.#qos0Bytes > QOS0_BYTES_MAX) {
      return this.settings.report(
        new AvocetError(`dropped a QoS 0 message to ${job.topic}: too many wait; use QoS 1`));
    }
    const qos0Bytes = job.id ? 0 : job.payload.length + OVERHEAD_BYTES;
    this.#qos0Bytes += qos0Bytes;
    this.#jobs.add(job);
    try {
      // Until the SUBACK is handled, close() would drop the connection under a running job.
      if (!this.#link.current) await this.#link.connection(job.signal);
      // Creating a signal is slow, and only a job that waits needs one.
      await this.#slots.acquire(this.#jobs.size > this.#concurrency ? job.signal : undefined);
      await this.#run(job);
      if (packet.messageId) connection.acknowledge(packet.messageId);
    } catch (error) {
      connection.drop(error as Error); // which returns the job
    }
    this.#qos0Bytes -= qos0Bytes;
    this.#jobs.delete(job);
    this.#idle.wakeAll();
  }

  async #run(job: Delivery): Promise<void> {
    try {
      await job.run(this.handler, this.#limitMs);
    } catch (cause) {
      this.settings.report(
        new AvocetError(`attempt ${job.attempt} of a job on ${job.topic} failed`, { cause }));
      if (job.id) await job.reject(cause);
    } finally {
      this.#slots.release();
    }
  }
}
