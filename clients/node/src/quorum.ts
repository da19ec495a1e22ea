import { type Answer, Code, type Connection, lacksQuorum, sizeOf } from './connection';

const PROBE = { topic: '$job/extend', payload: Buffer.alloc(0), properties: {} };
const PROBE_INTERVAL_MS = 5000;
/** From a probe to the next connection, past nodes that do not answer. */
const MOVE_MAX_MS = 20_000;
export const NO_QUORUM = 'the node has not confirmed a quorum, without which nothing can be stored';

/**
 * A node without a quorum accepts connections and answers pings, but acknowledges no message.
 * So the probe is a message: $job/extend needs no permission, and does nothing without jobs.
 */
export class QuorumWatch {
  #latest?: Connection;
  /** The first connection, or the last with an acknowledgement. */
  #trusted?: Connection;
  /** Its probe is unanswered, or found no quorum. */
  #probed?: Connection;
  #probedAtMs = 0;

  hasQuorum(connection: Connection): boolean {
    return this.#trusted === connection;
  }

  /** Whether a probe has just cost the connection. */
  get isMoving(): boolean {
    return !!this.#probed?.wasRedirected && performance.now() < this.#probedAtMs + MOVE_MAX_MS;
  }

  /** Probes at once only after a good connection. In an outage, each probe ends one. */
  watch(connection: Connection): void {
    const wasGood = this.#latest && this.#trusted === this.#latest;
    this.#latest = connection;
    this.#trusted ??= connection;
    this.#probed = undefined;
    if (wasGood) this.#probe(connection);
    const timer = setInterval(() => this.#probe(connection), PROBE_INTERVAL_MS).unref();
    void connection.ended.then(() => clearInterval(timer));
  }

  note(answer: Answer): void {
    if (answer.code < Code.Failure) this.#trusted = this.#latest;
  }

  #probe(connection: Connection): void {
    if (this.#probed) return;
    this.#probed = connection;
    this.#probedAtMs = performance.now();
    connection.send({
      packet: PROBE,
      bytes: sizeOf(PROBE),
      openTries: 0,
      isProbe: true,
      answered: (answer) => this.#receive(connection, answer),
    });
  }

  #receive(connection: Connection, answer: Answer): void {
    if (lacksQuorum(answer)) {
      connection.wasRedirected = true;
      connection.drop(new Error(answer.reason));
    } else {
      this.#trusted = connection;
      this.#probed = undefined;
    }
  }
}
