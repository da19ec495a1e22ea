import {
  type Answer, Code, Connection, lacksQuorum, type Message, refusal, type Request, sizeOf,
} from './connection';
import type { ClientStatus } from './client';
import { NoGroupError, UnavailableError, UnknownOutcomeError } from './errors';
import { Link, type Settings } from './link';
import { NO_QUORUM, QuorumWatch } from './quorum';
import { OVERHEAD_BYTES } from './relay';
import { Waiters } from './waiting';

/** The answer is a success, or has a `timeout-state`. After an outage, further calls would fail. */
type Done = (outcome: Answer | Error, isOutage?: boolean) => void;

interface Call extends Request {
  readonly packet: Message;
  readonly deadlineMs: number;
  readonly isItem: boolean;
  readonly done: Done;
}

/** The items of all calls for many that are sent at a time. Other calls wait behind no more. */
export const WINDOW_BYTES = 2 << 20;
/** The window starts at this size, so that items do not time out behind each other. */
const WINDOW_BYTES_MIN = 128 << 10;

const lacksGroup = ({ code, reason }: Answer) => code === Code.NoMatch ||
  (code === Code.TopicInvalid && reason.startsWith('job-required: no group'));

/** Repeats calls, in their order, until a node answers. */
export class Publisher {
  readonly #link: Link<Connection>;
  readonly #quorum = new QuorumWatch();
  /** Oldest first. All have the same time-out, so one timer serves them. */
  readonly #calls = new Set<Call>();
  readonly #idle = new Waiters();
  #timer?: NodeJS.Timeout;
  #pendingBytes = 0;
  /** Items of calls for many wait here for room. Each such call has a bounded window. */
  readonly #items = new Set<{ message: Message; bytes: number; done: Done }>();
  #itemBytes = 0; // of the sent ones
  #windowBytes = WINDOW_BYTES_MIN;
  #isAdmissionDue = false;
  /** Why further calls are refused. */
  #closed?: string;
  /** Why the items of open collections are refused too. */
  #aborted?: string;
  #openCollections = 0;

  constructor(
    private readonly settings: Settings,
    private readonly maxPendingBytes: number,
    background: boolean,
  ) {
    this.#link = new Link(settings, {
      background,
      open: (route) => new Connection(route),
      isSameOutage: (ended) => this.#quorum.isSameOutage(ended),
      onReady: (connection) => {
        this.#quorum.watch(connection);
        this.#calls.forEach((call) => connection.send(call));
      },
    });
  }

  get started(): Promise<void> {
    return this.#link.started;
  }

  get timeoutMs(): number {
    return this.settings.timeoutMs;
  }

  status(): ClientStatus {
    const { current, isRefused, problem } = this.#link;
    const pending = this.#calls.size + this.#items.size;
    const hasQuorum = current !== undefined && this.#quorum.hasQuorum(current);
    if (hasQuorum) return { state: 'connected', pending, hasQuorum };
    if (current || (this.#quorum.isMoving && pending === 0 && !isRefused)) {
      return { state: 'connected', pending, hasQuorum, problem: NO_QUORUM };
    }
    return { state: isRefused ? 'refused' : 'connecting', pending, hasQuorum, problem };
  }

  /** The answer is a success, or has a `timeout-state`. */
  async send(message: Message): Promise<Answer> {
    if (this.#closed) throw new UnavailableError(this.#closed);
    const outcome = await new Promise<Answer | Error>(
      (resolve) => this.#start(message, sizeOf(message), resolve, false));
    if (!(outcome instanceof Error)) return outcome;
    Error.captureStackTrace(outcome); // the socket's stack would not show the caller
    throw outcome;
  }

  /** Makes close() wait for endCollection(). Returns false if it is too late for that. */
  beginCollection(): boolean {
    if (!this.#closed) this.#openCollections++;
    return !this.#closed;
  }

  endCollection(): void {
    this.#openCollections--;
    this.#idle.wakeAll();
  }

  /** Like send(), but waits for room, and leaves half of maxPendingBytes to other calls. */
  sendItem(message: Message, bytes: number, isOfCollection: boolean, done: Done): void {
    const refused = isOfCollection ? this.#aborted : this.#closed;
    if (refused) return done(new UnavailableError(refused), true);
    if (this.#items.size === 0 && this.#hasRoom(bytes)) this.#start(message, bytes, done, true);
    else this.#items.add({ message, bytes, done });
  }

  /** Refuses further calls, finishes the pending ones, and disconnects. */
  async close(): Promise<void> {
    this.#closed ??= 'the client is closed';
    while (this.#calls.size + this.#items.size + this.#openCollections > 0) await this.#idle.wait();
    clearTimeout(this.#timer);
    await this.#link.close();
  }

  /** Fails the pending calls and all later ones, and disconnects at once. */
  abort(why: string): void {
    this.#closed ??= why;
    this.#aborted ??= why;
    clearTimeout(this.#timer);
    this.#link.stop(new UnavailableError(why));
    this.#link.current?.drop(new UnavailableError(why));
    for (const call of this.#calls) this.#giveUp(call, why);
    this.#giveUpItems(why);
  }

  #start(message: Message, bytes: number, done: Done, isItem: boolean): void {
    if (this.#pendingBytes + bytes + OVERHEAD_BYTES > this.maxPendingBytes) {
      return done(
        new UnavailableError(`pending calls exceed maxPendingBytes (${this.maxPendingBytes})`));
    }
    const call: Call = {
      packet: message,
      bytes,
      done,
      isItem,
      openTries: 0,
      deadlineMs: performance.now() + this.settings.timeoutMs,
      answered: (answer) => this.#receive(call, answer),
    };
    this.#calls.add(call);
    this.#pendingBytes += bytes + OVERHEAD_BYTES;
    if (isItem) this.#itemBytes += bytes + OVERHEAD_BYTES;
    this.#timer ??= setTimeout(() => this.#expire(), this.settings.timeoutMs);
    this.#link.current?.send(call);
  }

  /** An item that is too large even alone has room, in order to fail. */
  #hasRoom(bytes: number): boolean {
    const fits = (used: number, max: number) => used === 0 || used + bytes + OVERHEAD_BYTES <= max;
    return fits(this.#itemBytes, Math.min(this.#windowBytes, this.maxPendingBytes / 2)) &&
      fits(this.#pendingBytes, this.maxPendingBytes);
  }

  /** A full window doubles in each round trip, until that takes a quarter of the time-out. */
  #releaseItem(call: Call): void {
    const bytes = call.bytes + OVERHEAD_BYTES;
    this.#itemBytes -= bytes;
    if (call.deadlineMs - performance.now() < 0.75 * this.settings.timeoutMs) {
      this.#windowBytes = Math.max(this.#windowBytes - bytes / 2, WINDOW_BYTES_MIN);
    } else if (this.#items.size > 0) {
      this.#windowBytes = Math.min(this.#windowBytes + bytes, WINDOW_BYTES);
    } else if (this.#itemBytes === 0) {
      this.#windowBytes = WINDOW_BYTES_MIN;
    }
  }

  #admit(): void {
    this.#isAdmissionDue = false;
    for (const item of this.#items) {
      if (!this.#hasRoom(item.bytes)) return;
      this.#items.delete(item);
      this.#start(item.message, item.bytes, item.done, true);
    }
    this.#idle.wakeAll();
  }

  #giveUpItems(why: string): void {
    for (const { message, done } of this.#items) {
      done(new UnavailableError(`cannot publish to ${message.topic}: ${why}`), true);
    }
    this.#items.clear();
    this.#idle.wakeAll();
  }

  #receive(call: Call, answer: Answer): void {
    const { topic, properties } = call.packet;
    this.#quorum.note(answer);
    if (lacksGroup(answer) && 'job-required' in properties) {
      this.#finish(call,
        new NoGroupError(`no group stores ${topic}; start a worker, or declare the group`));
    } else if (answer.code < Code.Failure || answer.properties['timeout-state']) {
      this.#finish(call, answer);
    } else if (lacksQuorum(answer)) {
      this.#link.current?.drop(new Error(answer.reason));
    } else {
      this.#fail(call, refusal(topic, answer), answer.reason);
    }
  }

  #expire(): void {
    const why = this.#link.current ? 'the node did not answer in time' : this.#link.problem;
    this.#timer = undefined;
    for (const call of this.#calls) {
      const leftMs = call.deadlineMs - performance.now();
      if (leftMs > 0) {
        this.#timer = setTimeout(() => this.#expire(), leftMs);
        return;
      }
      this.#giveUp(call, why);
      this.#giveUpItems(why);
    }
  }

  #giveUp(call: Call, why: string): void {
    this.#link.current?.withdraw(call);
    const error = new UnavailableError(`cannot publish to ${call.packet.topic}: ${why}`);
    this.#fail(call, error, why, true);
  }

  #fail(call: Call, ifNotStored: Error, why: string, isOutage = false): void {
    const { topic, properties } = call.packet;
    this.#finish(call, call.openTries === 0 ? ifNotStored : new UnknownOutcomeError(
      `the message to ${topic} may have been stored: ${why}`, properties['dedup-id']), isOutage);
  }

  #finish(call: Call, outcome: Answer | Error, isOutage = false): void {
    if (!this.#calls.delete(call)) return; // it has expired
    this.#pendingBytes -= call.bytes + OVERHEAD_BYTES;
    if (call.isItem) this.#releaseItem(call);
    call.done(outcome, isOutage);
    if (this.#items.size > 0 && !this.#isAdmissionDue) {
      this.#isAdmissionDue = true;
      queueMicrotask(() => this.#admit());
    }
    if (this.#calls.size === 0) this.#idle.wakeAll();
  }
}
