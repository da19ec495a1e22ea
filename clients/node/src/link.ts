import { setTimeout as sleep } from 'node:timers/promises';
import type { IClientOptions } from 'mqtt';
import { Connection } from './connection';
import { RefusedError, UnavailableError } from './errors';
import { Waiters } from './waiting';

export interface Settings {
  urls: URL[];
  mqtt: IClientOptions;
  timeoutMs: number;
  report: (error: Error) => void;
}

const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 1000;

/** Keeps a connection to one of the nodes. `prepare` runs on each new one before it is used. */
export class Link {
  /** Rejects if the first connection is refused, or does not succeed within the time-out. */
  readonly started: Promise<void>;
  /** Why the last connection or attempt failed. */
  problem = 'no node has answered';
  readonly #waiters = new Waiters();
  readonly #stop = new AbortController();
  #latest?: Connection;
  #prepared?: Connection;

  constructor(
    private readonly settings: Settings,
    private readonly prepare?: (connection: Connection) => Promise<void>,
  ) {
    this.started = this.#start();
  }

  get current(): Connection | undefined {
    return this.#prepared?.error ? undefined : this.#prepared;
  }

  async connection(signal: AbortSignal): Promise<Connection> {
    while (!this.current) await this.#waiters.wait(signal);
    return this.current;
  }

  /** Leaves the current connection open, and makes no further one. */
  stop(reason: Error = new UnavailableError('the client is closed')): void {
    this.#stop.abort(reason);
    if (!this.current) this.#latest?.drop(reason);
  }

  async close(): Promise<void> {
    this.stop();
    await this.current?.close();
  }

  async #start(): Promise<void> {
    const giveUp = () => this.stop(new UnavailableError(`cannot connect: ${this.problem}`));
    const timer = setTimeout(giveUp, this.settings.timeoutMs);
    void this.#maintain();
    await this.connection(this.#stop.signal).finally(() => clearTimeout(timer));
  }

  async #maintain(): Promise<void> {
    const { urls, report } = this.settings;
    const { signal } = this.#stop;
    const reported = new Set<string>();
    let pauseMs = PAUSE_MIN_MS;
    for (let turn = Math.floor(Math.random() * urls.length); !signal.aborted; turn++) {
      const url = urls[turn % urls.length];
      try {
        const connection = this.#latest = new Connection(url, this.settings.mqtt);
        await connection.opened;
        await this.prepare?.(connection);
        this.#prepared = connection;
        this.#waiters.wakeAll();
        reported.clear();
        pauseMs = PAUSE_MIN_MS;
        throw await connection.ended;
      } catch (caught) {
        const cause = caught as NodeJS.ErrnoException;
        this.#latest?.drop(cause);
        if (cause instanceof RefusedError && !this.#prepared) this.stop(cause);
        if (signal.aborted) return;
        this.problem = `${url.host}: ${cause.message || cause.code}`;
        if (!reported.has(this.problem)) report(new UnavailableError(this.problem));
        reported.add(this.problem);
      }
      await sleep(pauseMs * (0.5 + Math.random()), null, { signal }).catch(() => {});
      pauseMs = Math.min(2 * pauseMs, PAUSE_MAX_MS);
    }
  }
}
