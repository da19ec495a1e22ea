import { AsyncResource } from 'node:async_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type Answer, Code, isFinalRefusal, lacksQuorum, lacksSpace, type Message, type Received, refusal,
} from './connection';
import { AvocetError, UnavailableError, UnknownOutcomeError } from './errors';
import type { Failure } from './failure';
import { BaseJob } from './job';
import type { Settings } from './link';
import { footprintOf } from './relay';
import type { RemoteConnection } from './remote';
import { checkTopic } from './values';
import { Waiters } from './waiting';

const RESULT_RETRY_MS = 1000;

/** A job that the broker has sent. When its connection ends, it is either rebound or lost. */
export class Delivery extends BaseJob {
  readonly identity: string;
  readonly qos0Bytes: number;
  /** Resolves when all replies and progress values have an outcome. A handler need not wait. */
  replied?: Promise<unknown>;
  started = false;
  lost = false;
  /** The async context of its handler, inside the hook. Its reports are made in it. */
  #context?: AsyncResource;
  #connection: RemoteConnection;
  #packetId?: number;
  #changed?: Waiters;
  /** Of the latest delivery, which a failure report names. */
  #boundAttempt: number;
  #maxDeliveries?: number;
  #hasFailed = false;
  #abandoned?: AbortController; // slow to create, and few handlers use it
  readonly #deadlines: NodeJS.Timeout[] = [];
  readonly #settings: Settings;
  readonly #replyPrefix: string;
  readonly #responseTopic?: string;
  readonly #correlation?: string;

  constructor(
    connection: RemoteConnection, message: Received, settings: Settings, replyPrefix: string,
  ) {
    const { topic, payload, properties, jobId, attempt } = message;
    super(topic, payload, properties, jobId, attempt, settings.codec);
    const { identity, maxDeliveries, dueMs } = message;
    if (dueMs !== undefined) this.due = new Date(dueMs);
    this.resultTopic = message.resultTopic;
    if (!jobId) this.isLastAttempt = true;
    else if (maxDeliveries !== undefined) {
      this.isLastAttempt = maxDeliveries > 0 && attempt >= maxDeliveries;
    }
    this.identity = identity;
    this.#connection = connection;
    this.#packetId = message.packetId;
    this.#boundAttempt = attempt;
    this.#maxDeliveries = maxDeliveries;
    this.#settings = settings;
    this.#replyPrefix = replyPrefix;
    this.#responseTopic = message.responseTopic;
    this.#correlation = message.correlation;
    this.qos0Bytes = jobId ? 0 : footprintOf(message);
  }

  get connection(): RemoteConnection {
    return this.#connection;
  }

  get boundAttempt(): number {
    return this.#boundAttempt;
  }

  /** Whether this may be the last of several attempts that its group allows. */
  get mayBeSpared(): boolean {
    const attempt = this.#boundAttempt;
    return attempt > 1 && attempt === (this.#maxDeliveries ?? attempt);
  }

  get isAbandoned(): boolean {
    return this.#abandoned?.signal.aborted ?? false;
  }

  get signal(): AbortSignal {
    return (this.#abandoned ??= new AbortController()).signal;
  }

  /** Runs `action` in a copy of the present async context, which becomes the job's. */
  enter<R>(action: () => R): R {
    return (this.#context = new AsyncResource('AvocetJob')).runInAsyncScope(action);
  }

  inContext<R>(action: () => R): R {
    return this.#context ? this.#context.runInAsyncScope(action) : action();
  }

  abandon(reason?: Error): void {
    this.#hasFailed = true;
    (this.#abandoned ??= new AbortController()).abort(reason);
  }

  loseAfter(delayMs: number): void {
    // After a blocked event loop, a copy that has arrived in time is read before the immediate.
    const deadline = setTimeout(
      () => setImmediate(() => this.#deadlines.includes(deadline) && this.lose()), delayMs);
    this.#deadlines.push(deadline);
  }

  /** This is final: the handler may now return without having done the work. */
  lose(reason = this.#connection.error): void {
    this.lost = true;
    this.abandon(reason);
    this.#notify();
  }

  /** A handler also takes over a later attempt, unless a failure or an operator has caused it. */
  rebind(copy: Delivery): boolean {
    const isRetry =
      copy.attempt !== this.#boundAttempt && (this.#hasFailed || this.#connection.wasKicked);
    if (this.lost || isRetry) {
      this.lose();
      return false;
    }
    this.#connection = copy.#connection;
    this.#packetId = copy.#packetId;
    this.#boundAttempt = copy.attempt;
    this.#maxDeliveries = copy.#maxDeliveries;
    this.isLastAttempt = copy.isLastAttempt;
    this.#notify();
    return true;
  }

  /** Waits until the job has an open connection, or is lost. */
  async isBound(): Promise<boolean> {
    while (this.#connection.error && !this.lost) await (this.#changed ??= new Waiters()).wait();
    return !this.lost;
  }

  acknowledge(): void {
    if (this.#packetId && !this.lost) this.#connection.acknowledge(this.#packetId);
  }

  /** Returns a job that has not started, without an attempt. Throws as reject() does. */
  async handBack(why: string): Promise<void> {
    const topic = `$job/retry/${this.id}`;
    const answer = await this.#connection.publish({
      topic,
      payload: Buffer.from(why),
      properties: { 'job-attempt': String(this.attempt), 'job-started': 'false' },
    });
    if (answer.code >= Code.Failure) throw refusal(topic, answer);
  }

  /** Returns the job to the broker. Throws if a PUBACK could still complete it. */
  async reject(assess: () => Failure): Promise<void> {
    this.#hasFailed = true;
    if (await this.end()?.then(() => true, () => false) || !this.id) return;
    const failure = this.inContext(assess);
    failure.isFinal ||= this.isResultUnstorable;
    const report = this.#reportOf(failure);
    let answer = await this.#send(report);
    if ([Code.TooLarge, Code.Quota].includes(answer.code)) {
      answer = await this.#send(this.#reportOf({ ...failure, frames: '' }));
    }
    if (answer.code >= Code.Failure) throw refusal(report.topic, answer);
  }

  /** Tries once. Otherwise the end of the connection returns the job, without an error. */
  async rejectAbandoned(failure: Failure): Promise<void> {
    await this.#connection.publish(this.#reportOf(failure));
  }

  protected async publish(
    { topic, payload, properties: own, keepS, expiryS }: Message,
  ): Promise<boolean> {
    const properties = { ...own, ...this.id && { 'job-ack': this.id } };
    const message = { topic, payload, properties, keepS, expiryS };
    let answer = await this.#send(message);
    if (lacksSpace(answer)) {
      this.warn(`the result of a job on ${this.topic} waits for space: ${answer.reason}`);
    }
    // A failure would use an attempt, and repeat the work.
    while (lacksSpace(answer) && !this.signal.aborted) {
      await sleep(RESULT_RETRY_MS);
      answer = await this.#send(message);
    }
    if (isFinalRefusal(answer)) this.isResultUnstorable = this.isLastAttempt = true;
    if (answer.code > Code.Failure) throw refusal(topic, answer);
    return answer.code !== Code.Failure;
  }

  protected publishProgress(topic: string, payload: Buffer, keepS: number): Promise<boolean> {
    const properties = { ...this.id && { 'if-job-unfinished': this.id } };
    const sent = this.#sendProgress({ topic, payload, properties, keepS, expiryS: keepS });
    const ended = sent.catch(() => false);
    this.replied = this.replied?.then(() => ended) ?? ended;
    return sent;
  }

  /** Tries once, and never ends the connection, which could cost the job. */
  async #sendProgress(message: Message): Promise<boolean> {
    if (!await this.isBound()) return false;
    const answer = await this.#connection.publish(message);
    if (answer.code >= Code.Failure) throw refusal(message.topic, answer);
    return true;
  }

  protected publishReply(payload: Buffer): Promise<boolean> {
    const sent = this.#sendReply(payload).catch(({ message }: Error) => {
      this.#settings.report(new AvocetError(`cannot reply to a job on ${this.topic}: ${message}`));
      return false;
    });
    this.replied = this.replied?.then(() => sent) ?? sent;
    return sent;
  }

  /** Tries once: a publisher has chosen the topic, and must not cause a loop of reconnects. */
  async #sendReply(payload: Buffer): Promise<boolean> {
    const topic = this.#responseTopic;
    if (!topic) return false;
    if (!checkTopic(topic).startsWith(this.#replyPrefix)) {
      throw new AvocetError(
        `its Response Topic '${topic}' is not under the replyPrefix '${this.#replyPrefix}'`);
    }
    if (!await this.isBound()) return false;
    const answer = await this.#connection.publish(
      { topic, payload, properties: {}, correlation: this.#correlation });
    if (answer.code >= Code.Failure) throw refusal(topic, answer);
    return answer.code !== Code.NoMatch;
  }

  protected warn(message: string): void {
    this.#settings.report(new AvocetError(message));
  }

  #reportOf({ text, frames, isFinal, delayMs }: Failure): Message {
    return {
      topic: `$job/${isFinal ? 'fail' : 'retry'}/${this.id}`,
      payload: Buffer.from(text + frames),
      properties: {
        'job-attempt': String(this.#boundAttempt),
        ...!isFinal && delayMs !== undefined && { 'job-delay-ms': String(delayMs) },
      },
    };
  }

  #notify(): void {
    for (const deadline of this.#deadlines.splice(0)) clearTimeout(deadline);
    this.#changed?.wakeAll();
  }

  async #send(message: Message): Promise<Answer> {
    let mayBeStored = false;
    while (await this.isBound()) {
      const connection = this.#connection;
      try {
        const answer = await connection.publish(message);
        if (!lacksQuorum(answer)) return answer;
        connection.drop(new Error(answer.reason));
      } catch (error) {
        if (error instanceof UnknownOutcomeError) mayBeStored = true;
        else if (!(error instanceof UnavailableError)) throw error;
      }
    }
    const why = `the job's connection has ended: ${this.#connection.error?.message ?? 'stopped'}`;
    throw mayBeStored ? new UnknownOutcomeError(why) : new UnavailableError(why);
  }
}

/**
 * Which jobs fail with a stop's deadline as their error. The DISCONNECT returns the others.
 *
 * A report in the group's last attempt makes a dead letter. The broker grants that job one more
 * attempt if its connection ends instead, but only if the connection holds a second job.
 */
export function jobsToReport(interrupted: Delivery[], attempts: number): Delivery[] {
  const others = interrupted.filter((job) => !job.mayBeSpared || job.boundAttempt >= attempts);
  if (interrupted.length - others.length !== 1) return others;
  if (others.length === 0) return interrupted;
  const second = others.find((job) => !job.isLastAttempt) ?? others[0];
  return others.filter((job) => job !== second);
}
