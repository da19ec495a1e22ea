import { setTimeout as sleep } from 'node:timers/promises';
import type { IClientOptions } from 'mqtt';
import type { Connection } from './connection';
import { RefusedError, UnavailableError } from './errors';
import type { Hook } from './job';
import type { Codec } from './values';
import { endsWithin, Waiters } from './waiting';

export interface Credentials {
  username: string;
  password: string;
}

export interface Settings {
  urls: URL[];
  mqtt: IClientOptions & { keepalive: number };
  credentials?: () => Credentials | Promise<Credentials>;
  around?: Hook;
  codec: Codec;
  timeoutMs: number;
  report: (error: Error) => void;
}

const PAUSE_MIN_MS = 50;
const PAUSE_MAX_MS = 1000;

async function mqttOptions({ mqtt, credentials, timeoutMs }: Settings): Promise<IClientOptions> {
  if (!credentials) return mqtt;
  try {
    const pending = Promise.resolve(credentials());
    if (!await endsWithin(pending, timeoutMs)) throw new Error('it did not answer in time');
    const { username, password } = await pending;
    if (typeof username !== 'string' || typeof password !== 'string') {
      throw new TypeError('it must return the strings { username, password }');
    }
    return { ...mqtt, username, password };
  } catch (cause) {
    throw new Error(`the credentials callback failed: ${String(cause)}`, { cause });
  }
}

/** Keeps a connection to one of the nodes. `prepare` runs on each new one before it is used. */
export class Link<C extends Pick<Connection, 'error' | 'opened' | 'ended' | 'close' | 'drop'>> {
  /** Rejects if the first connection is refused, or does not succeed within the time-out. */
  readonly started: Promise<void>;
  /** Why the last connection or attempt failed. */
  problem = 'no node has answered';
  readonly #waiters = new Waiters();
  readonly #stop = new AbortController();
  #latest?: C;
  #prepared?: C;

  constructor(
    private readonly settings: Settings,
    private readonly open: (url: URL, options: IClientOptions) => C,
    private readonly prepare?: (connection: C) => Promise<void>,
  ) {
    this.started = this.#start();
  }

  get current(): C | undefined {
    return this.#prepared?.error ? undefined : this.#prepared;
  }

  async connection(signal: AbortSignal): Promise<C> {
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
        const options = await mqttOptions(this.settings);
        if (signal.aborted) return;
        const connection = this.#latest = this.open(url, options);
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
