import { randomUUID } from 'node:crypto';
import type { Delivery } from './delivery';

const AWAY_MAX_MS = 15_000; // the broker holds no job for longer
const RESEND_WAIT_MS = 5000; // after the SUBACK
// The PUBACKs of the latest jobs may have been lost with the connection.
const SUCCESSES_MAX = 4096;
const SUCCESS_AGE_MAX_MS = 300_000; // a cluster that is restored later uses job ids again

/**
 * Keeps a worker's jobs across a reconnect. The broker holds the jobs of a lost connection for
 * some seconds, and sends them again to the connection that subscribes with the same token.
 */
export class Claims {
  token = randomUUID();
  #detached = new Map<string, Delivery>();
  readonly #successes: [identity: string, atMs: number][] = [];
  #successCount = 0;
  #unconfirmed = new Map<string, number>();

  succeeded(job: Delivery): void {
    this.#successes[this.#successCount++ % SUCCESSES_MAX] = [job.identity, performance.now()];
    if (job.connection.error) this.#unconfirmed.set(job.identity, performance.now());
  }

  disconnected(started: Delivery[]): void {
    this.#unconfirmed = new Map(this.#successes);
    this.#detached = new Map(started.map((job) => [job.identity, job]));
    for (const job of this.#detached.values()) job.loseAfter(AWAY_MAX_MS);
  }

  subscribed(): void {
    for (const job of this.#detached.values()) job.loseAfter(RESEND_WAIT_MS);
  }

  /** The started jobs that the broker may still send again. */
  get awaited(): Delivery[] {
    return [...this.#detached.values()].filter((job) => !job.lost);
  }

  /** Whether this is a job that has already begun or succeeded, and so must not run. */
  recognize(copy: Delivery): boolean {
    const job = this.#detached.get(copy.identity);
    if (job) {
      this.#detached.delete(copy.identity);
      if (job.rebind(copy)) return true;
    }
    const atMs = this.#unconfirmed.size > 0 ? this.#unconfirmed.get(copy.identity) : undefined;
    if (atMs === undefined || performance.now() - atMs > SUCCESS_AGE_MAX_MS) return false;
    this.#unconfirmed.delete(copy.identity);
    copy.acknowledge();
    return true;
  }

  /** Lets the jobs of lost connections return to their groups. */
  giveUp(): void {
    this.token = randomUUID();
    for (const job of this.#detached.values()) job.lose();
    this.#detached.clear();
  }
}
