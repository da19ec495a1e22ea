import { AsyncLocalStorage } from 'node:async_hooks';
import { setImmediate as nextIteration } from 'node:timers/promises';
import { Claims } from './claims';
import { Code, type Received, refusal } from './connection';
import { Delivery } from './delivery';
import { AvocetError } from './errors';
import type { Handler, Hook } from './job';
import { Link, type Settings } from './link';
import { OVERHEAD_BYTES, QOS0_BYTES_MAX } from './relay';
import { RemoteConnection } from './remote';
import { checkFilter, checkOptions, type Duration, integer, milliseconds, text } from './values';
import { endsWithin, isLoopBusy, Semaphore, Waiters } from './waiting';

export interface WorkOptions {
  /** Jobs that run at a time, up to 1,024. Default: 1. */
  concurrency?: number;
  /** A job that runs longer is retried. Up to 24 days. Default: '30m'. */
  timeLimit?: Duration;
  /** Joins `$share/GROUP/FILTER` instead of `$queue/FILTER`. Each group gets every job. */
  group?: string;
}

/** A handler that is overdue for this long no longer counts, or one job could stop all workers. */
const HUNG_AFTER_MS = 300_000;

const callingJob = new AsyncLocalStorage<Delivery>();

/** The handler's error fails the job even if the hook ignores it, or forgets to await it. */
function withHook(handler: Handler, around: Hook): Handler {
  return async (job) => {
    let running: Promise<unknown> | undefined;
    await around(job, () => {
      running = new Promise((resolve) => resolve(handler(job)));
      running.catch(() => {});
      return running;
    });
    if (!running) throw new AvocetError('the hook did not run the handler');
    await running;
  };
}

/**
 * A member of some groups. Its own connection keeps publishers from delaying acknowledgements.
 *
 * A handler that runs past its time limit is overdue, and gives up its slot. With more of them
 * than slots, the worker leaves its groups. So at most twice `concurrency` handlers run.
 */
export class Worker {
  readonly #link: Link<RemoteConnection>;
  readonly #subscriptions: string[];
  readonly #handler: Handler;
  readonly #concurrency: number;
  readonly #limitMs: number;
  /** Handlers of a lost connection keep their slots until they end. */
  readonly #slots: Semaphore;
  readonly #jobs = new Set<Delivery>();
  readonly #claims = new Claims();
  readonly #idle = new Waiters();
  readonly #membership = new Semaphore(1);
  /** It may still be subscribing. */
  #latest?: RemoteConnection;
  /** The connection that has subscribed. */
  #member?: RemoteConnection;
  #memberJobs = 0; // its job-concurrency
  #qos0Bytes = 0;
  #inTime = 0; // running handlers that are not overdue
  #overdue = 0;
  #closing = false;

  constructor(
    private readonly settings: Settings,
    filters: string | readonly string[],
    handler: Handler,
    options: WorkOptions,
  ) {
    checkOptions(options, 'concurrency', 'timeLimit', 'group');
    if (typeof handler !== 'function') throw new TypeError('the handler must be a function');
    const { concurrency = 1, timeLimit = '30m', group } = options;
    const prefix = group === undefined ? '$queue' : `$share/${text('group', group, 256, /[/+#]/)}`;
    this.#subscriptions = [filters].flat().map((filter) => `${prefix}/${checkFilter(filter)}`);
    if (this.#subscriptions.length === 0) throw new TypeError('work() needs at least one filter');
    this.#handler = settings.around ? withHook(handler, settings.around) : handler;
    this.#concurrency = integer('concurrency', concurrency, 1, 1024);
    this.#limitMs = milliseconds('timeLimit', timeLimit, 1, 24 * 86_400_000);
    this.#slots = new Semaphore(concurrency);
    const blockedMaxMs = Math.max(this.#limitMs, 1500 * settings.mqtt.keepalive);
    this.#link = new Link(settings,
      (url, mqtt) => new RemoteConnection({ url: url.href, mqtt, blockedMaxMs }, settings.report),
      (connection) => this.#prepare(connection));
  }

  get started(): Promise<void> {
    return this.#link.started;
  }

  /** Whether the calling code belongs to one of this worker's unfinished jobs. */
  get isCaller(): boolean {
    const job = callingJob.getStore();
    return job !== undefined && this.#jobs.has(job);
  }

  async close(): Promise<void> {
    this.#closing = true;
    if (!this.#link.current && ![...this.#jobs].some((job) => job.started)) this.#link.stop();
    // No job follows the UNSUBACK. After a reconnect, there is another one to wait for.
    await this.#updateMembership();
    while (this.#jobs.size > 0) {
      await this.#idle.wait();
      await this.#updateMembership();
      await nextIteration(); // the link adopts a connection that has just been prepared
    }
    await this.#link.close();
  }

  async #prepare(connection: RemoteConnection): Promise<void> {
    this.#latest = connection;
    void connection.ended.then(() => this.#detachAll());
    connection.onMessage = (message) => void this.#process(connection, message);
    await this.#joinOrLeave(connection);
    this.#claims.subscribed();
    void this.#watchClaims();
  }

  async #watchClaims(): Promise<void> {
    await Promise.all(this.#claims.awaited.map((job) => job.isBound()));
    await this.#updateMembership();
  }

  #detachAll(): void {
    for (const job of this.#jobs) {
      if (!job.started || !job.id) job.lose();
    }
    this.#claims.disconnected([...this.#jobs].filter((job) => !job.lost));
  }

  /** A closing or paused worker subscribes only to get its started jobs back. */
  get #wantedJobs(): number {
    const paused = this.#overdue > this.#concurrency;
    return this.#closing || paused ? this.#claims.awaited.length : this.#concurrency;
  }

  #isSubscribedFor(connection: RemoteConnection, wanted: number): boolean {
    return this.#member === connection ? wanted > 0 && wanted <= this.#memberJobs : wanted === 0;
  }

  async #joinOrLeave(connection: RemoteConnection): Promise<void> {
    await this.#membership.acquire();
    try {
      while (!this.#isSubscribedFor(connection, this.#wantedJobs)) {
        const wanted = this.#wantedJobs;
        const join = wanted > 0;
        const properties = {
          'job-properties': 'true',
          'job-concurrency': String(wanted),
          'job-token': this.#claims.token,
        };
        for (const filter of this.#subscriptions) {
          const answer = await (
            join ? connection.subscribe(filter, properties) : connection.unsubscribe(filter));
          if (join && answer.code >= Code.Failure) throw refusal(filter, answer);
        }
        this.#member = join ? connection : undefined;
        this.#memberJobs = wanted;
      }
    } finally {
      this.#membership.release();
    }
  }

  async #updateMembership(): Promise<void> {
    const latest = this.#latest;
    if (!latest || latest.error) return;
    await this.#joinOrLeave(latest).catch((error: Error) => latest.drop(error));
  }

  async #process(connection: RemoteConnection, message: Received): Promise<void> {
    const job = new Delivery(connection, message, this.settings.codec);
    if (message.packetId && !job.id) return connection.drop(new Error('a job has no id'));
    if (this.#claims.recognize(job)) return;
    if (!job.id && this.#qos0Bytes > QOS0_BYTES_MAX) {
      return this.settings.report(
        new AvocetError(`dropped a QoS 0 message to ${job.topic}: too many wait; use QoS 1`));
    }
    const qos0Bytes = job.id ? 0 : job.payload.length + OVERHEAD_BYTES;
    this.#qos0Bytes += qos0Bytes;
    this.#jobs.add(job);
    try {
      // Until the SUBACK is handled, close() would drop the connection under a running job.
      if (!this.#link.current) await this.#link.connection(job.signal);
      // Signals and promises are slow, and only a job that waits needs them.
      if (!this.#slots.tryAcquire()) await this.#slots.acquire(job.signal);
      await this.#run(job);
      job.acknowledge();
    } catch (error) {
      if (!job.lost) { // only the end of the connection can return the job
        job.connection.drop(error as Error);
        await job.connection.ended;
        this.#claims.giveUp();
      }
    }
    this.#qos0Bytes -= qos0Bytes;
    this.#jobs.delete(job);
    this.#idle.wakeAll();
  }

  async #run(job: Delivery): Promise<void> {
    try {
      // After a handler that blocks, its acknowledgement, timers and signals come first.
      while (isLoopBusy()) await nextIteration();
      if (job.connection.error) return;
      job.started = true;
      await this.#callHandler(job);
      // The handler may have ignored a failure of complete(). A PUBACK would then lose the result.
      const completion = job.end();
      if (completion) await completion;
      else if (job.id && (!job.connection.error || await job.isBound())) {
        this.#claims.succeeded(job);
      }
    } catch (cause) {
      this.settings.report(
        new AvocetError(`attempt ${job.attempt} of a job on ${job.topic} failed`, { cause }));
      await job.reject(cause);
    } finally {
      this.#slots.release();
    }
  }

  async #callHandler(job: Delivery): Promise<void> {
    if (this.#inTime + this.#overdue >= 2 * this.#concurrency) { // it came before the UNSUBACK
      await this.#watchClaims(); // leave first, or each failure would bring the next job
      throw new AvocetError('too many handlers are running past their time limit');
    }
    const running = Promise.resolve(callingJob.run(job, this.#handler, job));
    this.#inTime++;
    try {
      if (await endsWithin(running, this.#limitMs)) return;
      void this.#watchOverdue(running);
    } finally {
      this.#inTime--;
    }
    const error = new AvocetError(`the job exceeded its time limit of ${this.#limitMs} ms`);
    void job.end();
    job.abandon(error);
    await this.#updateMembership(); // before the failure report makes room for another job
    throw error;
  }

  async #watchOverdue(running: Promise<unknown>): Promise<void> {
    if (this.#overdue++ === this.#concurrency) {
      this.settings.report(new AvocetError(`the worker of ${this.#subscriptions.join(', ')} ` +
        `pauses: ${this.#overdue} handlers are running past their time limit`));
    }
    await endsWithin(running.catch(() => {}), HUNG_AFTER_MS, false);
    this.#overdue--;
    await this.#updateMembership();
  }
}
