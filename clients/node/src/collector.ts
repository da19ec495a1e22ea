// Gives a worker's jobs to its handler in batches.
import type { Delivery } from './delivery';
import { RetryError } from './errors';

interface Member {
  readonly job: Delivery;
  resolve(): void;
  reject(error: unknown): void;
}

/** One batch runs at a time. The worker never gives it more than `size` jobs. */
export class Collector {
  readonly #next: Member[] = [];
  /** Set while the next batch may wait. */
  #timer?: NodeJS.Timeout;
  #isRunning = false;

  constructor(
    private readonly size: number,
    private waitMs: number,
    private readonly invoke: (jobs: Delivery[]) => Promise<void>,
  ) {}

  /** Ends as a handler of this job alone would. */
  add(job: Delivery): Promise<void> {
    return new Promise((resolve, reject) => {
      const count = this.#next.push({ job, resolve, reject });
      if (count === this.size) this.#endWait();
      else if (count === 1) this.#timer = setTimeout(() => this.#endWait(), this.waitMs);
    });
  }

  stopWaiting(): void {
    this.waitMs = 0;
    this.#endWait();
  }

  #endWait(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (!this.#isRunning) void this.#runBatches();
  }

  async #runBatches(): Promise<void> {
    this.#isRunning = true;
    while (this.#next.length > 0 && !this.#timer) await this.#run(this.#next.splice(0));
    this.#isRunning = false;
  }

  /** `earlier` is the failure of the larger batch that had these jobs. */
  async #run(members: Member[], earlier?: { error: unknown }): Promise<void> {
    const batch: Member[] = [];
    for (const member of members) {
      if (!member.job.isCompleting && !member.job.isAbandoned) batch.push(member);
      else if (earlier && !member.job.isCompleting) member.reject(earlier.error);
      else member.resolve();
    }
    try {
      if (batch.length > 0) await this.invoke(batch.map(({ job }) => job));
      for (const member of batch) member.resolve();
    } catch (error) {
      if (batch.length === 1 || error instanceof RetryError) {
        for (const member of batch) member.reject(error);
      } else {
        await this.#run(batch.slice(0, batch.length >> 1), { error });
        await this.#run(batch.slice(batch.length >> 1), { error });
      }
    }
  }
}
