import { inspect } from 'node:util';
import { type Answer, Code, lacksQuorum, type Message, type Received, refusal } from './connection';
import {
  AvocetError, PermanentError, RetryError, UnavailableError, UnknownOutcomeError,
} from './errors';
import { BaseJob, type Result } from './job';
import type { Settings } from './link';
import type { RemoteConnection } from './remote';
import { Waiters } from './waiting';

const ERROR_LENGTH_MAX = 512;
const CAUSES_MAX = 4;
const FRAMES_MAX = 40;
const FRAMES_MARK = '\n--- stack trace ---\n';
const ROUNDING_WARNING_INTERVAL_MS = 60_000;

/** When each client has last warned of a rounded integer. */
const roundingWarningsMs = new WeakMap<Settings, number>();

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

/** Where the error was created, or ''. Never throws. */
function framesOf(error: unknown): string {
  try {
    if (!(error instanceof Error) || error instanceof RetryError) return '';
    const lines = error.stack?.match(/^ {4}at .{1,512}/gm);
    return lines ? FRAMES_MARK + lines.slice(0, FRAMES_MAX).join('\n') : '';
  } catch {
    return '';
  }
}

/** A job that the broker has sent. When its connection ends, it is either rebound or lost. */
export class Delivery extends BaseJob {
  readonly identity: string;
  started = false;
  lost = false;
  #connection: RemoteConnection;
  #packetId?: number;
  #changed?: Waiters;
  /** Of the latest delivery, which a failure report names. */
  #boundAttempt: number;
  #hasFailed = false;
  #abandoned?: AbortController; // slow to create, and few handlers use it
  readonly #deadlines: NodeJS.Timeout[] = [];
  readonly #settings: Settings;

  constructor(connection: RemoteConnection, message: Received, settings: Settings) {
    const { topic, payload, properties, jobId, attempt } = message;
    super(topic, payload, properties, jobId, attempt, settings.codec);
    this.identity = message.identity;
    this.#connection = connection;
    this.#packetId = message.packetId;
    this.#boundAttempt = attempt;
    this.#settings = settings;
  }

  get connection(): RemoteConnection {
    return this.#connection;
  }

  get signal(): AbortSignal {
    return (this.#abandoned ??= new AbortController()).signal;
  }

  abandon(reason?: Error): void {
    this.#hasFailed = true;
    (this.#abandoned ??= new AbortController()).abort(reason);
  }

  loseAfter(delayMs: number): void {
    // After a blocked event loop, a copy that has arrived in time is read before the immediate.
    const deadline = setTimeout(
      () => setImmediate(() => this.#deadlines.includes(deadline) && this.lose()), delayMs);
    this.#deadlines.push(deadline);
  }

  /** This is final: the handler may now return without having done the work. */
  lose(reason = this.#connection.error): void {
    this.lost = true;
    this.abandon(reason);
    this.#notify();
  }

  /** A handler also takes over a later attempt, unless a failure or an operator has caused it. */
  rebind(copy: Delivery): boolean {
    const isRetry =
      copy.attempt !== this.#boundAttempt && (this.#hasFailed || this.#connection.wasKicked);
    if (this.lost || isRetry) {
      this.lose();
      return false;
    }
    this.#connection = copy.#connection;
    this.#packetId = copy.#packetId;
    this.#boundAttempt = copy.attempt;
    this.#notify();
    return true;
  }

  /** Waits until the job has an open connection, or is lost. */
  async isBound(): Promise<boolean> {
    while (this.#connection.error && !this.lost) await (this.#changed ??= new Waiters()).wait();
    return !this.lost;
  }

  acknowledge(): void {
    if (this.#packetId && !this.lost) this.#connection.acknowledge(this.#packetId);
  }

  /** Returns a job that has not started, without an attempt. Throws as reject() does. */
  async handBack(): Promise<void> {
    const topic = `$job/retry/${this.id}`;
    const answer = await this.#connection.publish({
      topic,
      payload: Buffer.from('the worker has no free slot'),
      properties: { 'job-attempt': String(this.attempt), 'job-started': 'false' },
    });
    if (answer.code >= Code.Failure) throw refusal(topic, answer);
  }

  /** Returns the job to the broker. Throws if a PUBACK could still complete it. */
  async reject(error: unknown): Promise<void> {
    this.#hasFailed = true;
    if (await this.end()?.then(() => true, () => false) || !this.id) return;
    const topic = `$job/${error instanceof PermanentError ? 'fail' : 'retry'}/${this.id}`;
    const report = (frames: string): Promise<Answer> => this.#send({
      topic,
      payload: Buffer.from(describe(error).slice(0, ERROR_LENGTH_MAX) + frames),
      properties: {
        'job-attempt': String(this.#boundAttempt),
        ...error instanceof RetryError && { 'job-delay-ms': String(error.delay) },
      },
    });
    let answer = await report(framesOf(error));
    if ([Code.TooLarge, Code.Quota].includes(answer.code)) answer = await report('');
    if (answer.code >= Code.Failure) throw refusal(topic, answer);
  }

  protected async publish({ topic, properties }: Result, payload: Buffer): Promise<boolean> {
    const answer = await this.#send(
      { topic, payload, properties: { ...properties, ...this.id && { 'job-ack': this.id } } });
    if (answer.code > Code.Failure) throw refusal(topic, answer);
    return answer.code !== Code.Failure;
  }

  protected warnOfRounding(message: string): void {
    const lastMs = roundingWarningsMs.get(this.#settings) ?? -Infinity;
    if (performance.now() - lastMs < ROUNDING_WARNING_INTERVAL_MS) return;
    roundingWarningsMs.set(this.#settings, performance.now());
    this.#settings.report(new AvocetError(message));
  }

  #notify(): void {
    for (const deadline of this.#deadlines.splice(0)) clearTimeout(deadline);
    this.#changed?.wakeAll();
  }

  async #send(message: Message): Promise<Answer> {
    let mayBeStored = false;
    while (await this.isBound()) {
      const connection = this.#connection;
      try {
        const answer = await connection.publish(message);
        if (!lacksQuorum(answer)) return answer;
        connection.drop(new Error(answer.reason));
      } catch (error) {
        if (error instanceof UnknownOutcomeError) mayBeStored = true;
        else if (!(error instanceof UnavailableError)) throw error;
      }
    }
    const why = `the job's connection has ended: ${this.#connection.error?.message ?? 'stopped'}`;
    throw mayBeStored ? new UnknownOutcomeError(why) : new UnavailableError(why);
  }
}
