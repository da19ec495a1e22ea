import { inspect } from 'node:util';
import { type Answer, Code, lacksQuorum, type Message, type Received, refusal } from './connection';
import {
  AvocetError, PermanentError, RetryError, UnavailableError, UnknownOutcomeError,
} from './errors';
import { BaseJob, type Result } from './job';
import type { RemoteConnection } from './remote';
import type { Codec } from './values';
import { Waiters } from './waiting';

const ERROR_LENGTH_MAX = 512;
const CAUSES_MAX = 4;
const FRAMES_MAX = 40;
const FRAMES_MARK = '\n--- stack trace ---\n';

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
  readonly #deadlines: NodeJS.Timeout[] = [];
  readonly #abandoned = new AbortController();

  constructor(connection: RemoteConnection, message: Received, codec: Codec) {
    const { topic, payload, properties, jobId, attempt } = message;
    super(topic, payload, properties, jobId, attempt, codec);
    this.identity = message.identity;
    this.#connection = connection;
    this.#packetId = message.packetId;
  }

  get connection(): RemoteConnection {
    return this.#connection;
  }

  get signal(): AbortSignal {
    return this.#abandoned.signal;
  }

  abandon(reason: Error): void {
    this.#abandoned.abort(reason);
  }

  loseAfter(delayMs: number): void {
    // After a blocked event loop, a copy that has arrived in time is read before the immediate.
    const deadline = setTimeout(
      () => setImmediate(() => this.#deadlines.includes(deadline) && this.lose()), delayMs);
    this.#deadlines.push(deadline);
  }

  /** This is final: the handler may now return without having done the work. */
  lose(): void {
    this.lost = true;
    this.#abandoned.abort(this.#connection.error);
    this.#notify();
  }

  rebind(copy: Delivery): boolean {
    if (this.lost || copy.identity !== this.identity) {
      this.lose();
      return false;
    }
    this.#connection = copy.#connection;
    this.#packetId = copy.#packetId;
    this.#notify();
    return true;
  }

  /** Waits until the job has an open connection, or is lost. */
  async isBound(): Promise<boolean> {
    while (this.#connection.error && !this.lost) await (this.#changed ??= new Waiters()).wait();
    return !this.lost;
  }

  acknowledge(): void {
    if (this.#packetId) this.#connection.acknowledge(this.#packetId);
  }

  /** Returns the job to the broker. Throws if a PUBACK could still complete it. */
  async reject(error: unknown): Promise<void> {
    if (await this.end()?.then(() => true, () => false) || !this.id) return;
    const topic = `$job/${error instanceof PermanentError ? 'fail' : 'retry'}/${this.id}`;
    const report = (frames: string): Promise<Answer> => this.#send({
      topic,
      payload: Buffer.from(describe(error).slice(0, ERROR_LENGTH_MAX) + frames),
      properties: {
        'job-attempt': String(this.attempt),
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
    const why = `the job's connection has ended: ${this.#connection.error?.message}`;
    throw mayBeStored ? new UnknownOutcomeError(why) : new UnavailableError(why);
  }
}
