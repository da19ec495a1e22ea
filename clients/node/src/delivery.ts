import { inspect } from 'node:util';
import { Code, type Received, refusal } from './connection';
import { AvocetError, PermanentError, RetryError } from './errors';
import { BaseJob, type Result } from './job';
import type { RemoteConnection } from './remote';
import type { Codec } from './values';

const ERROR_LENGTH_MAX = 512;
const CAUSES_MAX = 4;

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

/** A job that the broker has sent, and its way back. */
export class Delivery extends BaseJob {
  // Only these two tie the job to a connection. They are read at each use.
  readonly #connection: RemoteConnection;
  readonly #packetId?: number;
  readonly #abandoned = new AbortController();

  constructor(connection: RemoteConnection, message: Received, codec: Codec) {
    const { topic, payload, properties, jobId, attempt } = message;
    super(topic, payload, properties, jobId, attempt, codec);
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

  acknowledge(): void {
    if (this.#packetId) this.#connection.acknowledge(this.#packetId);
  }

  /** Returns the job to the broker. Throws if a PUBACK could still complete it. */
  async reject(error: unknown): Promise<void> {
    if (await this.end()?.then(() => true, () => false) || !this.id) return;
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

  protected async publish({ topic, properties }: Result, payload: Buffer): Promise<boolean> {
    const answer = await this.#connection.publish(
      { topic, payload, properties: { ...properties, ...this.id && { 'job-ack': this.id } } });
    if (answer.code > Code.Failure) throw refusal(topic, answer);
    return answer.code !== Code.Failure;
  }
}
