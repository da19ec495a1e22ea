// Reads kept results, which are retained messages. It has a connection of its own, because a
// publish waits for the SUBSCRIBE before it. Each call subscribes with retained-lookup, so its
// SUBACK follows the topic's value or proves that it has none.
import { type Answer, Code, Connection, type Received, refusal } from './connection';
import { AvocetError, JobFailedError, RefusedError, UnavailableError } from './errors';
import { decodeBigInts } from './json';
import { Link, type Settings } from './link';
import { endsWithin } from './waiting';

/** What a job has kept with complete() or progress(). */
export interface StoredResult<T = unknown> {
  readonly topic: string;
  readonly payload: Buffer;
  /** The decoded payload. Throws AvocetError if it cannot be decoded. */
  readonly data: T;
  readonly properties: Readonly<Record<string, string>>;
}

interface Topic {
  readonly name: string;
  readonly calls: Set<Call>;
  latest?: Received;
  /** The latest at QoS 0, at which a retained value is sent. */
  kept?: Received;
}

interface Call {
  readonly topic: Topic;
  /** The topic's latest message when the call began. */
  readonly before?: Received;
  mayWait: boolean;
  /** A connection has proved that there is no value yet. */
  isWaiting: boolean;
  /** Unset once it has ended. */
  timer?: NodeJS.Timeout;
  readonly resolve: (result?: StoredResult) => void;
  readonly reject: (error: Error) => void;
}

const CALLS_MAX = 50_000;
const STALL_CHECK_MS = 10_000; // a node without a quorum answers pings, but no SUBSCRIBE
const CLOSE_MAX_MS = 500;
const CLOSED = 'the client is closed';

const unavailable = (topic: string, why: string) =>
  new UnavailableError(`cannot read ${topic}: ${why}`);

function failureOf({ topic, payload }: Received, reason: string): JobFailedError {
  let error = '';
  try {
    error = (JSON.parse(payload.toString()) as { error: string }).error.toString();
  } catch {
    // The broker has not written this one.
  }
  return new JobFailedError(
    `the job of ${topic} has ended without a result (${reason})${error && ': '}${error}`,
    reason, error);
}

/** @internal */
export class Results {
  readonly #topics = new Map<string, Topic>();
  /** From #unsentAt on. A call subscribes, and a topic's name unsubscribes. */
  #unsent: (Call | string)[] = [];
  #unsentAt = 0;
  #link?: Link<Connection>;
  #count = 0; // of calls
  #sent = 0; // requests, on the current connection
  #answered = 0;
  #failure?: string; // why it takes no further call

  constructor(private readonly settings: Settings) {}

  /** After the wait, a call without a connection has the client's time-out to get one. */
  read(name: string, waitMs: number, resolve: Call['resolve'], reject: Call['reject']): void {
    if (this.#failure || this.#count >= CALLS_MAX) {
      return reject(unavailable(name, this.#failure ?? `${CALLS_MAX} calls are already pending`));
    }
    const topic: Topic = this.#topics.get(name) ?? { name, calls: new Set() };
    const call: Call = {
      topic, before: topic.latest, mayWait: waitMs > 0, isWaiting: false, timer: undefined,
      resolve, reject,
    };
    call.timer = setTimeout(this.#endWait, waitMs, call);
    this.#topics.set(name, topic);
    topic.calls.add(call);
    this.#count++;
    if (this.#link) this.#send(call);
    else this.#connect();
  }

  /** Fails the pending calls, which could wait for hours, and disconnects. */
  async close(): Promise<void> {
    this.#stop(CLOSED);
    if (this.#link) await endsWithin(this.#link.close(), CLOSE_MAX_MS);
    this.abort(CLOSED);
  }

  abort(why: string): void {
    this.#stop(why);
    this.#link?.current?.drop(new UnavailableError(why));
  }

  #stop(why: string): void {
    this.#failure ??= why;
    this.#link?.stop();
    for (const call of this.#calls()) this.#finish(call, unavailable(call.topic.name, why));
  }

  #calls(): Call[] {
    return [...this.#topics.values()].flatMap(({ calls }) => [...calls]);
  }

  #finish(call: Call, outcome?: Received | Error): void {
    const { name, calls } = call.topic;
    clearTimeout(call.timer);
    call.timer = undefined;
    calls.delete(call);
    this.#count--;
    if (calls.size === 0) {
      this.#topics.delete(name);
      this.#send(name);
    }
    if (outcome instanceof Error) call.reject(outcome);
    else if (outcome?.failure) call.reject(failureOf(outcome, outcome.failure));
    else call.resolve(outcome && this.#resultOf(outcome));
  }

  /** Asks again: the node may hang, or may have dropped the live message. */
  readonly #endWait = (call: Call): void => {
    call.mayWait = false;
    call.timer = setTimeout(this.#expire, this.settings.timeoutMs, call);
    if (call.isWaiting) this.#send(call);
  };

  readonly #expire = (call: Call): void => {
    const link = this.#link;
    const why = link && !link.current ? link.problem : 'the node did not answer in time';
    this.#finish(call, unavailable(call.topic.name, why));
  };

  #connect(): void {
    this.#link = new Link(this.settings, {
      background: false,
      open: (route) => new Connection(route),
      prepare: ({ beganWithoutQuorum }) => beganWithoutQuorum
        ? Promise.reject(new Error('this node has no quorum')) : Promise.resolve(),
      onReady: (connection) => this.#use(connection),
    });
    this.#link.started.catch((error: Error) => {
      if (error instanceof RefusedError) this.#calls().forEach((call) => this.#finish(call, error));
      this.#link = undefined;
      if (this.#count > 0) this.#connect();
    });
  }

  #use(connection: Connection): void {
    let stalledAt: number | undefined;
    const checker = setInterval(() => {
      if (this.#answered === stalledAt) {
        connection.drop(new Error('the node does not confirm subscriptions'));
      }
      stalledAt = this.#sent > this.#answered ? this.#answered : undefined;
    }, STALL_CHECK_MS);
    void connection.ended.then(() => clearInterval(checker));
    connection.onMessage = (message) => this.#receive(connection, message);
    this.#sent = this.#answered = 0;
    this.#unsent = this.#calls();
    this.#unsentAt = 0;
    for (const call of this.#calls()) call.isWaiting = false;
    this.#sendUnsent(connection);
  }

  /** Without a connection it does nothing, because the next one repeats all calls. */
  #send(request: Call | string): void {
    const connection = this.#link?.current;
    if (!connection || this.#failure) return;
    this.#unsent.push(request);
    this.#sendUnsent(connection);
  }

  /** A request takes less memory here than in the connection. */
  #sendUnsent(connection: Connection): void {
    while (this.#unsentAt < this.#unsent.length && connection.hasRoom) {
      const request = this.#unsent[this.#unsentAt++];
      if (typeof request === 'string' || request.timer) this.#request(connection, request);
    }
    if (2 * this.#unsentAt >= this.#unsent.length) { // shift() copies a long array each time
      this.#unsent = this.#unsent.slice(this.#unsentAt);
      this.#unsentAt = 0;
    }
  }

  #request(connection: Connection, request: Call | string): void {
    this.#sent++;
    connection.send({
      packet: typeof request === 'string' ? { cmd: 'unsubscribe', unsubscriptions: [request] } : {
        cmd: 'subscribe',
        subscriptions: [{ topic: request.topic.name, qos: 1 }],
        properties: { subscriptionIdentifier: 1, userProperties: { 'retained-lookup': 'true' } },
      },
      bytes: 0,
      openTries: 0,
      isProbe: true,
      answered: (answer) => {
        this.#answered++;
        if (typeof request !== 'string' && request.timer) this.#onSuback(request, answer);
        this.#sendUnsent(connection);
      },
    });
  }

  #onSuback(call: Call, answer: Answer): void {
    const { name, kept, latest } = call.topic;
    const sent = answer.properties['retained-sent'];
    if (answer.code >= Code.Failure) return this.#finish(call, refusal(name, answer));
    if (sent === 'retry') return this.#send(call);
    if (sent === 'true' && kept) return this.#finish(call, kept);
    if (sent !== 'false') {
      const why = sent === 'true' ? 'the node has sent it under another topic'
        : 'the node cannot prove that there is none; upgrade it to Avocet 0.9.0';
      return this.#finish(call, new RefusedError(`cannot read ${name}: ${why}`, Code.Unsupported));
    }
    if (!call.mayWait) return this.#finish(call);
    if (latest !== call.before) return this.#finish(call, latest);
    call.isWaiting = true;
  }

  #receive(connection: Connection, message: Received): void {
    if (!message.isMarked) return; // a plugin has subscribed the connection, perhaps to jobs
    if (message.packetId) connection.acknowledge(message.packetId);
    const topic = this.#topics.get(message.topic);
    if (!topic || message.payload.length === 0) return;
    topic.latest = message;
    if (!message.packetId) topic.kept = message;
    for (const call of topic.calls) if (call.isWaiting) this.#finish(call, message);
  }

  #resultOf({ topic, payload: shared, properties }: Received): StoredResult {
    const payload = Buffer.from(shared); // other calls can have the same message
    const decode = () => this.#decode(topic, payload);
    let data: unknown;
    return {
      topic,
      payload,
      properties: { ...properties },
      get data() {
        return data ??= decode();
      },
    };
  }

  #decode(topic: string, payload: Buffer): unknown {
    try {
      return (this.settings.codec.decode ?? decodeBigInts)(payload);
    } catch (cause) {
      throw new AvocetError(`the result ${topic} cannot be decoded: ${String(cause)}`, { cause });
    }
  }
}
