import { type Answer, Code, type Connection, lacksQuorum, sizeOf } from './connection';

const PROBE = { topic: '$job/extend', payload: Buffer.alloc(0), properties: {} };
const PROBE_INTERVAL_MS = 5000;
/** Other nodes may have the quorum. So it moves after the first refusals, then each minute. */
const FIRST_MOVES = 2;
const PROBES_PER_MOVE = 12;
/** From a probe to the next connection, past nodes that do not answer. */
const MOVE_MAX_MS = 20_000;
export const NO_QUORUM = 'the node has not confirmed a quorum, without which nothing can be stored';

/**
 * A node without a quorum accepts connections and answers pings, but acknowledges no message.
 * So the probe is a message: $job/extend needs no permission, and does nothing without jobs.
 */
export class QuorumWatch {
  #latest?: Connection;
  /** The first connection that began with a quorum, or the last with an acknowledgement. */
  #trusted?: Connection;
  /** Its probe is unanswered, or has ended it. */
  #probed?: Connection;
  #probedAtMs = 0;
  #refusals = 0; // of probes, in a row

  hasQuorum(connection: Connection): boolean {
    return this.#trusted === connection;
  }

  /** Whether a probe has just cost the connection. */
  get isMoving(): boolean {
    return !!this.#probed?.wasRedirected && performance.now() < this.#probedAtMs + MOVE_MAX_MS;
  }

  isSameOutage(ended: Connection): boolean {
    return ended.wasRedirected && !this.hasQuorum(ended);
  }

  /** Probes at once only after a good connection. In an outage, a probe can end one. */
  watch(connection: Connection): void {
    const wasGood = this.#latest && this.#trusted === this.#latest;
    this.#latest = connection;
    if (!connection.beganWithoutQuorum) this.#trusted ??= connection;
    this.#probed = undefined;
    if (wasGood) this.#probe(connection);
    const timer = setInterval(() => this.#probe(connection), PROBE_INTERVAL_MS).unref();
    void connection.ended.then(() => clearInterval(timer));
  }

  note(answer: Answer): void {
    if (answer.code >= Code.Failure) return;
    this.#trusted = this.#latest;
    this.#refusals = 0;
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
    this.#refusals = lacksQuorum(answer) ? this.#refusals + 1 : 0;
    if (this.#refusals === 0) {
      this.#trusted = connection;
      this.#probed = undefined;
    } else if (this.#refusals <= FIRST_MOVES || this.#refusals % PROBES_PER_MOVE === 0) {
      connection.wasRedirected = true;
      connection.drop(new Error(answer.reason));
    } else {
      this.#probed = undefined;
    }
  }
}
