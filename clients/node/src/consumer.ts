import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks';
import { setImmediate as nextIteration, setTimeout as sleep } from 'node:timers/promises';
import { Claims } from './claims';
import { Collector } from './collector';
import { Code, MAX_DELIVERIES, type Received, refusal } from './connection';
import { Delivery, jobsToReport } from './delivery';
import { AvocetError, JobError, RetryError } from './errors';
import { RetryPolicy } from './failure';
import { Inheritance } from './inheritance';
import type { BatchHandler, Handler, Hook } from './job';
import { Link, type Settings } from './link';
import { QOS0_BYTES_MAX } from './relay';
import { RemoteConnection } from './remote';
import {
  checkFilter, checkOptions, checkReplyPrefix, type Duration, integer, matches, milliseconds, text,
} from './values';
import { endsWithin, isLoopBusy, Waiters } from './waiting';
import type { Worker, WorkerStatus, WorkOptions } from './worker';

/** A handler that is overdue for this long no longer counts, or one job could stop all workers. */
const HUNG_AFTER_MS = 300_000;
/** For a handler to obey its signal, and after a stop's deadline also for the DISCONNECT. */
export const GRACE_MS = 500;
/** Those that work() and workBatch() share. */
export const WORK_OPTIONS = [
  'timeLimit', 'group', 'stopTimeout', 'attempts', 'backoff', 'shareConnections', 'replyPrefix',
] as const;
const TIMER_MAX_MS = 24 * 86_400_000;

const callingJob = new AsyncLocalStorage<Delivery>();

const nameOf = ({ topic, attempt }: Delivery) => `attempt ${attempt} of a job on ${topic}`;
const shellQuoted = (word: string) => `'${word.replaceAll("'", "'\\''")}'`;

function abandonAll(jobs: Delivery[], why: string): AvocetError {
  const error = new AvocetError(why);
  for (const job of jobs) {
    void job.end();
    job.abandon(error);
  }
  return error;
}

/** The handler's error fails the job even if the hook ignores it, or forgets to await it. */
function withHook(handler: Handler, around: Hook): (job: Delivery) => unknown {
  return async (job) => {
    let running: Promise<unknown> | undefined;
    await around(job, () => {
      running = new Promise((resolve) => resolve(job.enter(() => handler(job))));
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
 * A handler whose job is lost keeps its slot, and the worker asks for that many jobs fewer.
 */
export class Consumer implements Worker {
  readonly stopTimeoutMs?: number;
  readonly #link: Link<RemoteConnection>;
  readonly #subscriptions: string[];
  readonly #filters: string[];
  readonly #handler: Handler | BatchHandler;
  /** Only if the handler takes batches. */
  readonly #collector?: Collector;
  /** Of the call that has started the worker. Each job gets a copy. */
  readonly #context = new AsyncResource('AvocetWorker');
  readonly #inheritance: Inheritance;
  readonly #retries: RetryPolicy;
  /** The subscriptions whose low max_deliveries was reported. */
  readonly #limited = new Set<string>();
  readonly #concurrency: number;
  /** How many calls of the handler run at a time. */
  readonly #handlers: number;
  readonly #limitMs: number;
  readonly #replyPrefix: string;
  readonly #waiting = new Set<Delivery>();
  /** The jobs that have a slot, by identity. Another delivery of one of them waits for it. */
  readonly #active = new Map<string, Delivery>();
  readonly #claims = new Claims();
  readonly #idle = new Waiters();
  readonly #deadline = new Waiters();
  #membership = Promise.resolve(); // the last change; never rejects
  /** It may still be subscribing. */
  #latest?: RemoteConnection;
  /** The connection that has subscribed. */
  #member?: RemoteConnection;
  #memberJobs = 0; // its job-concurrency
  #qos0Bytes = 0;
  #inTime = 0; // running handlers that are not overdue
  #overdue = 0;
  #phase: 'open' | 'stopping' | 'expired' | 'stopped' = 'open';
  #closed?: Promise<void>;
  #disconnected?: Promise<void>;
  /** Returns the jobs that the deadline of a stop has left. */
  #returnJobs?: () => Promise<unknown>;
  /** Why it has stopped by itself. */
  #failure?: string;

  constructor(
    private readonly settings: Settings,
    filters: string | readonly string[],
    handler: Handler | BatchHandler,
    options: WorkOptions,
    background: boolean,
    private readonly onStopped: () => void,
    batchWaitMs?: number,
  ) {
    checkOptions(options, 'concurrency', ...WORK_OPTIONS);
    if (typeof handler !== 'function') throw new TypeError('the handler must be a function');
    const { concurrency = 1, timeLimit = '30m', group, stopTimeout } = options;
    const prefix = group === undefined ? '$queue' : `$share/${text('group', group, 256, /[/+#]/)}`;
    this.#filters = [filters].flat().map(checkFilter);
    this.#subscriptions = this.#filters.map((filter) => `${prefix}/${filter}`);
    if (this.#subscriptions.length === 0) throw new TypeError('work() needs at least one filter');
    this.#handler = handler;
    this.#concurrency = integer('concurrency', concurrency, 1, 1024);
    this.#handlers = batchWaitMs === undefined ? concurrency : 1;
    if (batchWaitMs !== undefined) {
      this.#collector = new Collector(concurrency, batchWaitMs, (jobs) => this.#invoke(jobs));
    }
    this.#limitMs = milliseconds('timeLimit', timeLimit, 1, TIMER_MAX_MS);
    if (stopTimeout !== undefined) {
      this.stopTimeoutMs = milliseconds('stopTimeout', stopTimeout, 0, TIMER_MAX_MS);
    }
    const { shareConnections: isShared = false } = options;
    if (typeof isShared !== 'boolean') throw new TypeError('shareConnections must be a boolean');
    this.#inheritance = new Inheritance(this.#handlers, isShared, (message) => settings.report(
      new AvocetError(`the worker of ${this.#subscriptions.join(', ')} ${message}`)));
    this.#replyPrefix = checkReplyPrefix(options.replyPrefix ?? 'replies/');
    this.#retries = new RetryPolicy(options);
    const blockedMaxMs = Math.max(this.#limitMs, 1500 * settings.mqtt.keepalive);
    this.#link = new Link(settings, {
      background,
      open: (route) =>
        new RemoteConnection({ route, blockedMaxMs }, settings.report, settings.fail),
      prepare: (connection) => this.#prepare(connection),
      onReady: (connection) => {
        this.#claims.subscribed();
        this.#shedSurplus(connection).catch(settings.fail);
        this.#dispatch();
      },
    });
  }

  status(): WorkerStatus {
    const running = this.#inTime + this.#overdue;
    const { current, isRefused, problem } = this.#link;
    if (this.#failure) return { state: 'stopped', running, problem: this.#failure };
    if (this.#phase === 'stopped') return { state: 'stopped', running };
    if (this.#phase !== 'open') return { state: 'stopping', running };
    if (!current) return { state: isRefused ? 'refused' : 'connecting', running, problem };
    if (this.#overdue <= this.#handlers && this.#lostJobs.length < this.#concurrency) {
      return { state: 'working', running };
    }
    return { state: 'paused', running, problem: 'handlers that were told to stop are running' };
  }

  ready(): Promise<void> {
    return this.#link.started;
  }

  async stop(timeout?: Duration): Promise<void> {
    const closed = this.close(
      timeout === undefined ? undefined : milliseconds('timeout', timeout, 0, TIMER_MAX_MS));
    if (!this.isCaller) await closed;
  }

  /** Whether the calling code belongs to one of this worker's unfinished jobs. */
  get isCaller(): boolean {
    const job = callingJob.getStore();
    return job !== undefined && this.#active.get(job.identity) === job;
  }

  /** Of several calls, the earliest deadline counts. */
  async close(timeoutMs = this.stopTimeoutMs): Promise<void> {
    const closed = this.#closed ??= this.#close().catch(this.settings.fail);
    if (timeoutMs !== undefined && !await endsWithin(closed, timeoutMs)) this.#deadline.wakeAll();
    await closed;
  }

  /** Ends at once. */
  abort(reason: Error): void {
    this.#failure = reason.message;
    this.#closed ??= Promise.resolve();
    this.#phase = 'expired';
    this.#link.stop(reason);
    this.#latest?.drop(reason);
    for (const job of this.#active.values()) job.lose(reason);
    this.#collector?.stopWaiting();
    this.#deadline.wakeAll();
  }

  async #close(): Promise<void> {
    this.#phase = 'stopping';
    this.#collector?.stopWaiting();
    const drained = this.#drain();
    await Promise.race([drained, this.#deadline.wait().then(() => this.#expire(drained))]);
    this.#phase = 'stopped';
    this.onStopped();
  }

  async #drain(): Promise<void> {
    if (!this.#link.current && this.#active.size === 0) this.#link.stop();
    // No job follows the UNSUBACK. After a reconnect, there is another one to wait for.
    await this.#updateMembership();
    while (this.#active.size + this.#waiting.size > 0) {
      await this.#idle.wait();
      await this.#updateMembership();
      await nextIteration(); // the link adopts a connection that has just been prepared
    }
    await this.#disconnect();
  }

  async #expire(drained: Promise<void>): Promise<void> {
    if (this.#failure) return;
    const reason = new AvocetError('the worker has reached the deadline of its stop');
    const active = [...this.#active.values()].filter((job) => job.id && !job.lost);
    const waiting = [...this.#waiting].filter((job) => job.id && !this.#active.has(job.identity));
    const interrupted = () => active.filter((job) => job.started);
    this.#returnJobs = () => Promise.allSettled([
      ...jobsToReport(interrupted(), this.#retries.attempts).map((job) => job.rejectAbandoned({
        text: String(reason),
        frames: '',
        isFinal: job.boundAttempt >= this.#retries.attempts,
        delayMs: 0,
      })),
      ...[...active, ...waiting].filter((job) => !job.started)
        .map((job) => job.handBack(reason.message)),
    ]);
    this.#phase = 'expired';
    this.#link.stop();
    this.#waiting.forEach((job) => this.#forget(job));
    for (const job of this.#active.values()) {
      this.#report(job, `abandoned a job on ${job.topic}: ${reason.message}, ` +
        `in attempt ${job.attempt}`, undefined);
      job.lose(reason);
    }
    await endsWithin(drained, GRACE_MS);
    await endsWithin(this.#disconnect(), GRACE_MS);
    this.#latest?.drop(reason);
  }

  /** First returns the jobs that a deadline has left. Their handlers have had time to end. */
  #disconnect(): Promise<void> {
    return this.#disconnected ??=
      this.#returnJobs?.().then(() => this.#link.close()) ?? this.#link.close();
  }

  async #prepare(connection: RemoteConnection): Promise<void> {
    this.#latest = connection;
    connection.ended.then(() => this.#detachAll()).catch(this.settings.fail);
    connection.onMessage = (message) => this.#accept(connection, message);
    await this.#updateMembership();
    if (connection.error) throw connection.error;
  }

  async #watchClaims(): Promise<void> {
    await Promise.all(this.#claims.awaited.map((job) => job.isBound()));
    await this.#updateMembership();
  }

  /** Returns the jobs that come in place of lost ones, while those handlers have the slots. */
  async #shedSurplus(connection: RemoteConnection): Promise<void> {
    await this.#watchClaims();
    for (;;) {
      await sleep(GRACE_MS, null, { ref: false });
      if (connection.error || this.#lostJobs.length === 0) return;
      for (const job of this.#waiting) {
        if (!job.id || this.#active.has(job.identity)) continue;
        this.#forget(job);
        job.handBack('the worker has no free slot')
          .then(() => job.acknowledge(), (error: Error) => connection.drop(error));
      }
    }
  }

  #detachAll(): void {
    this.#waiting.forEach((job) => this.#forget(job));
    const active = [...this.#active.values()];
    for (const job of active) {
      if (!job.started || !job.id) job.lose();
    }
    this.#claims.disconnected(active.filter((job) => !job.lost));
    this.#dispatch();
  }

  get #lostJobs(): Delivery[] {
    return [...this.#active.values()].filter((job) => job.lost);
  }

  /** The job-concurrency to subscribe with, or 0 to leave. `current` is the present one. */
  #wantedJobs(current: number): number {
    if (this.#phase !== 'open' || this.#overdue > this.#handlers) {
      const { length } = this.#claims.awaited; // it subscribes only to get these back
      return length && Math.max(length, current);
    }
    const resent = new Set([...this.#waiting].map((job) => job.identity));
    return this.#concurrency - this.#lostJobs.filter((job) => !resent.has(job.identity)).length;
  }

  async #joinOrLeave(connection: RemoteConnection): Promise<void> {
    for (;;) {
      const current = this.#member === connection ? this.#memberJobs : 0;
      const wanted = this.#wantedJobs(current);
      if (wanted === current) return;
      const properties = {
        'job-properties': 'true',
        'job-concurrency': String(wanted),
        'job-token': this.#claims.token,
        [MAX_DELIVERIES]: 'true',
      };
      for (const filter of this.#subscriptions) {
        const answer = await (
          wanted > 0 ? connection.subscribe(filter, properties) : connection.unsubscribe(filter));
        if (wanted > 0 && answer.code >= Code.Failure) throw refusal(filter, answer);
      }
      this.#member = connection;
      this.#memberJobs = wanted;
    }
  }

  async #updateMembership(): Promise<void> {
    const latest = this.#latest;
    if (!latest || latest.error) return;
    await (this.#membership = this.#membership
      .then(() => this.#joinOrLeave(latest)).catch((error: Error) => latest.drop(error)));
  }

  #accept(connection: RemoteConnection, message: Received): void {
    const job = new Delivery(connection, message, this.settings, this.#replyPrefix);
    if (message.packetId && !job.id) return connection.drop(new Error('a job has no id'));
    if (this.#retries.attempts < Infinity) this.#applyAttempts(job, message.maxDeliveries);
    if (this.#claims.recognize(job) || this.#phase === 'expired') return;
    if (!job.id && this.#qos0Bytes > QOS0_BYTES_MAX) {
      return this.settings.report(
        new AvocetError(`dropped a QoS 0 message to ${job.topic}: too many wait; use QoS 1`));
    }
    this.#qos0Bytes += job.qos0Bytes;
    this.#waiting.add(job);
    if (this.#active.get(job.identity)?.lost) void this.#updateMembership();
    this.#dispatch();
  }

  #applyAttempts(job: Delivery, limit?: number): void {
    const { attempts } = this.#retries;
    if (job.attempt >= attempts) job.isLastAttempt = true;
    if (!limit || limit >= attempts) return;
    const groups = this.#subscriptions.filter((_, at) => matches(this.#filters[at], job.topic));
    if (groups.every((group) => this.#limited.has(group))) return;
    for (const group of groups) this.#limited.add(group);
    const commands = groups.map(
      (group) => `avocetctl queues set ${shellQuoted(group)} max_deliveries=${attempts}`);
    this.settings.report(new AvocetError(`jobs on ${job.topic} get ${limit} attempts instead of ` +
      `${attempts}, because of their group's limit; raise it with: ${commands.join(' or ')}`));
  }

  #report(job: Delivery, message: string, cause: unknown): void {
    const error = new JobError(job.id ? `${message} (job ${job.id})` : message, job, cause);
    job.inContext(() => this.settings.report(error));
  }

  #forget(job: Delivery): void {
    this.#waiting.delete(job);
    this.#qos0Bytes -= job.qos0Bytes;
  }

  #dispatch(): void {
    for (const job of this.#waiting) {
      // Until the SUBACK is handled, a stop would drop the connection under a running job.
      if (!this.#link.current || this.#active.size === this.#concurrency) return;
      if (this.#active.has(job.identity)) continue;
      this.#waiting.delete(job);
      this.#active.set(job.identity, job);
      this.#process(job).catch(this.settings.fail);
    }
    if (this.#active.size === 0) this.#idle.wakeAll();
  }

  async #process(job: Delivery): Promise<void> {
    try {
      await this.#run(job);
      job.acknowledge();
    } catch (error) {
      if (!job.lost) { // only the end of the connection can return the job
        job.connection.drop(error as Error);
        await job.connection.ended;
        this.#claims.giveUp();
      }
    }
    this.#active.delete(job.identity);
    this.#forget(job);
    if (job.lost) void this.#updateMembership();
    this.#dispatch();
  }

  async #run(job: Delivery): Promise<void> {
    try {
      // After a handler that blocks, its acknowledgement, timers and signals come first.
      while (isLoopBusy()) await nextIteration();
      if (job.connection.error || job.lost) return;
      job.started = true;
      await this.#callHandler(job);
      // The handler may have ignored a failure of complete(). A PUBACK would then lose the result.
      const completion = job.end();
      if (completion) await completion;
      if (job.replied) await job.replied;
      if (!job.id || job.lost) return;
      this.#succeed(job);
      if (!completion && job.connection.error) await job.isBound();
    } catch (cause) {
      if (!(cause instanceof RetryError) || job.isLastAttempt) {
        this.#report(job, `${nameOf(job)} failed`, cause);
      }
      await job.reject(() => this.#retries.assess(cause, job.boundAttempt, (error) => this.#report(
        job, `backoff has failed for ${nameOf(job)}, so the group's delay applies`, error)));
    }
  }

  /** A job that timed out on a stalled link may have been sent again while it ran. */
  #succeed(job: Delivery): void {
    this.#claims.succeeded(job);
    for (const copy of this.#waiting) {
      if (copy.identity !== job.identity) continue;
      this.#forget(copy);
      copy.acknowledge();
    }
  }

  #callHandler(job: Delivery): Promise<void> {
    if (job.attempt > this.#retries.attempts) {
      throw new AvocetError(`the job has used its ${this.#retries.attempts} attempts`);
    }
    return this.#collector?.add(job) ?? this.#invoke([job]);
  }

  /** The first job has the hook and the async context. */
  async #invoke(jobs: Delivery[]): Promise<void> {
    if (this.#inTime + this.#overdue >= 2 * this.#handlers) { // it came before the UNSUBACK
      await this.#watchClaims(); // leave first, or each failure would bring the next job
      throw abandonAll(jobs, 'too many handlers are running past their time limit');
    }
    const [job] = jobs;
    const { around } = this.settings;
    const plain = this.#collector
      ? () => (this.#handler as BatchHandler)([...jobs]) : this.#handler as Handler;
    const handler = around ? withHook(plain, around) : plain;
    this.#inTime++;
    try {
      const running = Promise.resolve(this.#context.runInAsyncScope(() => this.#inheritance.run(
        () => callingJob.run(job, () => job.enter(() => handler(job))))));
      if (await endsWithin(running, this.#limitMs, false)) return;
      this.#watchOverdue(running).catch(this.settings.fail);
    } finally {
      this.#inTime--;
    }
    const error = abandonAll(jobs, `the job exceeded its time limit of ${this.#limitMs} ms`);
    await this.#updateMembership(); // before the failure report makes room for another job
    throw error;
  }

  async #watchOverdue(running: Promise<unknown>): Promise<void> {
    if (this.#overdue++ === this.#handlers) {
      this.settings.report(new AvocetError(`the worker of ${this.#subscriptions.join(', ')} ` +
        `pauses: ${this.#overdue} handlers are running past their time limit`));
    }
    await endsWithin(running.catch(() => {}), HUNG_AFTER_MS, false);
    this.#overdue--;
    await this.#updateMembership();
  }
}
