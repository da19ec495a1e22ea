import {
  type Answer, Code, Connection, lacksQuorum, type Message, packetOf, refusal, type Request, sizeOf,
} from './connection';
import { NoGroupError, UnavailableError, UnknownOutcomeError } from './errors';
import { Link, type Settings } from './link';
import { OVERHEAD_BYTES } from './relay';
import { Waiters } from './waiting';

interface Call extends Request {
  readonly message: Message;
  readonly deadlineMs: number;
  resolve(outcome: Answer | Error): void;
}

const lacksGroup = ({ code, reason }: Answer) => code === Code.NoMatch ||
  (code === Code.TopicInvalid && reason.startsWith('job-required: no group'));

/** Repeats calls, in their order, until a node answers. */
export class Publisher {
  readonly #link: Link<Connection>;
  /** Oldest first. All have the same time-out, so one timer serves them. */
  readonly #calls = new Set<Call>();
  readonly #idle = new Waiters();
  #timer?: NodeJS.Timeout;
  #pendingBytes = 0;
  #closed = false;

  constructor(
    private readonly settings: Settings,
    private readonly maxPendingBytes: number,
    background: boolean,
  ) {
    this.#link = new Link(settings, {
      background,
      open: (url, mqtt) => new Connection(url, mqtt),
      onReady: (connection) => this.#calls.forEach((call) => connection.send(call)),
    });
  }

  get started(): Promise<void> {
    return this.#link.started;
  }

  /** The answer is a success, or has a `timeout-state`. */
  async send(message: Message): Promise<Answer> {
    const bytes = sizeOf(message);
    if (this.#closed) throw new UnavailableError('the client is closed');
    if (this.#pendingBytes + bytes + OVERHEAD_BYTES > this.maxPendingBytes) {
      throw new UnavailableError(`pending calls exceed maxPendingBytes (${this.maxPendingBytes})`);
    }
    const outcome = await new Promise<Answer | Error>((resolve) => {
      const call: Call = {
        message,
        bytes,
        resolve,
        packet: packetOf(message),
        openTries: 0,
        deadlineMs: performance.now() + this.settings.timeoutMs,
        answered: (answer) => this.#receive(call, answer),
      };
      this.#calls.add(call);
      this.#pendingBytes += bytes + OVERHEAD_BYTES;
      this.#timer ??= setTimeout(() => this.#expire(), this.settings.timeoutMs);
      this.#link.current?.send(call);
    });
    if (!(outcome instanceof Error)) return outcome;
    Error.captureStackTrace(outcome); // the socket's stack would not show the caller
    throw outcome;
  }

  /** Refuses further calls, finishes the pending ones, and disconnects. */
  async close(): Promise<void> {
    this.#closed = true;
    if (this.#calls.size > 0) await this.#idle.wait();
    clearTimeout(this.#timer);
    await this.#link.close();
  }

  /** Ends the wait of close(): disconnects at once, and fails the pending calls. */
  abort(): void {
    const why = 'close() has reached its deadline';
    this.#link.stop();
    this.#link.current?.drop(new UnavailableError(why));
    for (const call of this.#calls) this.#giveUp(call, why);
  }

  #receive(call: Call, answer: Answer): void {
    const { topic, properties } = call.message;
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
    }
  }

  #giveUp(call: Call, why: string): void {
    this.#link.current?.withdraw(call);
    this.#fail(call, new UnavailableError(`cannot publish to ${call.message.topic}: ${why}`), why);
  }

  #fail(call: Call, ifNotStored: Error, why: string): void {
    const { topic, properties } = call.message;
    this.#finish(call, call.openTries === 0 ? ifNotStored : new UnknownOutcomeError(
      `the message to ${topic} may have been stored: ${why}`, properties['dedup-id']));
  }

  #finish(call: Call, outcome: Answer | Error): void {
    if (!this.#calls.delete(call)) return; // it has expired
    this.#pendingBytes -= call.bytes + OVERHEAD_BYTES;
    call.resolve(outcome);
    if (this.#calls.size === 0) this.#idle.wakeAll();
  }
}
