/** Tasks that wait for a change. */
export class Waiters {
  readonly #waiting: (() => void)[] = [];

  wait(): Promise<void> {
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  wakeAll(): void {
    for (const wake of this.#waiting.splice(0)) wake();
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
