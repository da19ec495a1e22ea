import { setTimeout as sleep } from 'node:timers/promises';
import type { IClientOptions } from 'mqtt';
import type { Connection } from './connection';
import { RefusedError, UnavailableError } from './errors';
import type { Hook } from './job';
import type { Report } from './reporter';
import { type Route, Router } from './route';
import type { Codec, Credentials } from './values';
import { endsWithin } from './waiting';

export interface Settings {
  urls: URL[];
  mqtt: IClientOptions & { keepalive: number };
  credentials?: () => Credentials | Promise<Credentials>;
  around?: Hook;
  codec: Codec;
  timeoutMs: number;
  report: Report;
  /** Ends the client after an error in the library. */
  fail: (cause: unknown) => void;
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

export interface LinkOptions<C> {
  /** Tries for ever. Otherwise the first connection has the time-out, and must not be refused. */
  background: boolean;
  open(route: Route): C;
  /** Runs on each new connection before it becomes `current`. */
  prepare?(connection: C): Promise<void>;
  onReady(connection: C): void;
  /** If true for a connection that has ended, known problems are not reported again. */
  isSameOutage?(ended: C): boolean;
}

/** Keeps a connection to one of the nodes. */
export class Link<C extends Pick<Connection, 'error' | 'opened' | 'ended' | 'close' | 'drop'>> {
  /** Resolves with the first connection, or rejects if the link stops before it. */
  readonly started: Promise<void>;
  /** Why the last connection or attempt failed. */
  problem = 'no node has answered';
  /** Whether that was a refusal of the login or of a subscription. */
  isRefused = false;
  readonly #stop = new AbortController();
  readonly #router = new Router();
  #latest?: C;
  #prepared?: C;

  constructor(private readonly settings: Settings, private readonly options: LinkOptions<C>) {
    const { signal } = this.#stop;
    const giveUp = () => this.stop(new UnavailableError(`cannot connect: ${this.problem}`));
    const timer = options.background ? undefined : setTimeout(giveUp, settings.timeoutMs);
    this.started = new Promise((resolve, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason as Error));
      this.#maintain(resolve).catch(settings.fail);
    });
    this.started.finally(() => clearTimeout(timer)).catch(() => {});
  }

  get current(): C | undefined {
    return this.#prepared?.error ? undefined : this.#prepared;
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

  async #maintain(onStarted: () => void): Promise<void> {
    const { urls, report } = this.settings;
    const { signal } = this.#stop;
    const reported = new Set<string>();
    let pauseMs = PAUSE_MIN_MS;
    for (let turn = Math.floor(Math.random() * urls.length); !signal.aborted; turn++) {
      const url = urls[turn % urls.length];
      try {
        const route = await this.#router.route(url, await mqttOptions(this.settings));
        if (signal.aborted) return;
        const connection = this.#latest = this.options.open(route);
        await connection.opened;
        await this.options.prepare?.(connection);
        this.#prepared = connection;
        onStarted();
        try {
          this.options.onReady(connection);
        } catch (error) {
          return this.settings.fail(error);
        }
        pauseMs = PAUSE_MIN_MS;
        const reason = await connection.ended;
        if (!this.options.isSameOutage?.(connection)) reported.clear();
        throw reason;
      } catch (caught) {
        const cause = caught as NodeJS.ErrnoException;
        this.#latest?.drop(cause);
        this.isRefused = cause instanceof RefusedError;
        if (this.isRefused && !this.#prepared && !this.options.background) this.stop(cause);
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
