/** Waiting tasks, oldest first. Unlike with Promise.race(), one that gives up leaves nothing. */
export class Waiters {
  readonly #waiting = new Set<() => void>();

  async wait(signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted();
    await new Promise<void>((resolve, reject) => {
      const wake = () => {
        this.#waiting.delete(wake);
        signal?.removeEventListener('abort', wake);
        if (signal?.aborted) reject(signal.reason as Error);
        else resolve();
      };
      this.#waiting.add(wake);
      signal?.addEventListener('abort', wake);
    });
  }

  /** Returns false if no task waits. */
  wakeOne(): boolean {
    const [wake] = this.#waiting;
    wake?.();
    return wake !== undefined;
  }

  wakeAll(): void {
    for (const wake of this.#waiting) wake();
  }
}

export class Semaphore {
  readonly #waiters = new Waiters();

  constructor(private free: number) {}

  tryAcquire(): boolean {
    if (this.free === 0) return false;
    this.free--;
    return true;
  }

  async acquire(signal?: AbortSignal): Promise<void> {
    if (!this.tryAcquire()) await this.#waiters.wait(signal);
  }

  release(): void {
    if (!this.#waiters.wakeOne()) this.free++;
  }
}

/** Whether the promise is fulfilled in time. Rejects if it is rejected in time. */
export function endsWithin(
  promise: Promise<unknown>, limitMs: number, ref = true,
): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(resolve, limitMs, false);
    if (!ref) timer.unref();
    promise.then(() => {
      clearTimeout(timer);
      resolve(true);
    }, (error: Error) => {
      clearTimeout(timer);
      reject(error);
    });
  });
}

const BUSY_AFTER_MS = 20;
let firstCallMs: number | undefined;

/** Whether much time has passed since the first call in this iteration of the event loop. */
export function isLoopBusy(): boolean {
  if (firstCallMs === undefined) {
    firstCallMs = performance.now();
    setImmediate(() => firstCallMs = undefined);
  }
  return performance.now() - firstCallMs > BUSY_AFTER_MS;
}
