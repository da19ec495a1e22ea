// Reads kept results, which are retained messages. It has a connection of its own, because a
// publish waits for the SUBSCRIBE before it. Each call subscribes with retained-lookup, so its
// SUBACK follows the topic's value or proves that it has none.
import {
  type Answer, Code, Connection, type Received, refusal, type Request,
} from './connection';
import { AvocetError, RefusedError, UnavailableError } from './errors';
import { hasLargeInteger } from './json';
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
  /** The calls for which a connection has proved that there is no value yet. */
  readonly waiting: Set<Call>;
  latest?: Received;
  /** The latest at QoS 0, at which a retained value is sent. */
  kept?: Received;
}

interface Call {
  readonly topic: Topic;
  /** The topic's latest message when the call began. */
  readonly before?: Received;
  mayWait: boolean;
  finish(outcome?: Received | Error): void;
}

const CALLS_MAX = 50_000;
const STALL_CHECK_MS = 10_000; // a node without a quorum answers pings, but no SUBSCRIBE
const CLOSE_MAX_MS = 500;
const CLOSED = 'the client is closed';

const unavailable = (topic: string, why: string) =>
  new UnavailableError(`cannot read ${topic}: ${why}`);

/** @internal */
export class Results {
  readonly #topics = new Map<string, Topic>();
  #link?: Link<Connection>;
  #count = 0; // of calls
  #sent = 0; // requests, on the current connection
  #answered = 0;
  #failure?: string; // why it takes no further call
  #hasWarnedOfRounding = false;

  constructor(private readonly settings: Settings) {}

  /** After the wait, a call without a connection has the client's time-out to get one. */
  async read(name: string, waitMs: number): Promise<StoredResult | undefined> {
    if (this.#failure || this.#count >= CALLS_MAX) {
      throw unavailable(name, this.#failure ?? `${CALLS_MAX} calls are already pending`);
    }
    const outcome = await new Promise<Received | Error | undefined>(
      (resolve) => this.#begin(name, waitMs, resolve));
    if (outcome instanceof Error) throw outcome;
    return outcome && this.#resultOf(outcome);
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
    for (const call of this.#calls()) call.finish(unavailable(call.topic.name, why));
  }

  #calls(): Call[] {
    return [...this.#topics.values()].flatMap(({ calls }) => [...calls]);
  }

  #begin(name: string, waitMs: number, resolve: Call['finish']): void {
    const topic = this.#topics.get(name) ?? { name, calls: new Set(), waiting: new Set() };
    const call: Call = {
      topic,
      before: topic.latest,
      mayWait: waitMs > 0,
      finish: (outcome) => {
        timers.forEach(clearTimeout);
        this.#forget(call);
        resolve(outcome);
      },
    };
    const timers = [
      setTimeout(() => this.#endWait(call), waitMs),
      setTimeout(() => this.#expire(call), waitMs + this.settings.timeoutMs)];
    this.#topics.set(name, topic);
    topic.calls.add(call);
    this.#count++;
    if (!this.#link) this.#connect();
    else if (this.#link.current) this.#subscribe(this.#link.current, call);
  }

  #forget(call: Call): void {
    const { name, calls, waiting } = call.topic;
    calls.delete(call);
    waiting.delete(call);
    this.#count--;
    if (calls.size > 0) return;
    this.#topics.delete(name);
    const connection = this.#link?.current;
    if (connection && !this.#failure) {
      this.#send(connection, { cmd: 'unsubscribe', unsubscriptions: [name] });
    }
  }

  /** Asks again: the node may hang, or may have dropped the live message. */
  #endWait(call: Call): void {
    const connection = this.#link?.current;
    call.mayWait = false;
    if (call.topic.waiting.has(call) && connection) this.#subscribe(connection, call);
  }

  #expire(call: Call): void {
    const link = this.#link;
    const why = link && !link.current ? link.problem : 'the node did not answer in time';
    call.finish(unavailable(call.topic.name, why));
  }

  #connect(): void {
    this.#link = new Link(this.settings, {
      background: false,
      open: (route) => new Connection(route),
      prepare: ({ beganWithoutQuorum }) => beganWithoutQuorum
        ? Promise.reject(new Error('this node has no quorum')) : Promise.resolve(),
      onReady: (connection) => this.#use(connection),
    });
    this.#link.started.catch((error: Error) => {
      if (error instanceof RefusedError) for (const call of this.#calls()) call.finish(error);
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
    for (const { waiting } of this.#topics.values()) waiting.clear();
    for (const call of this.#calls()) this.#subscribe(connection, call);
  }

  #send(connection: Connection, packet: Request['packet'], then?: Request['answered']): void {
    const answered = (answer: Answer) => {
      this.#answered++;
      then?.(answer);
    };
    this.#sent++;
    connection.send({ packet, bytes: 0, openTries: 0, answered, isProbe: true });
  }

  #subscribe(connection: Connection, call: Call): void {
    this.#send(connection, {
      cmd: 'subscribe',
      subscriptions: [{ topic: call.topic.name, qos: 1 }],
      properties: { subscriptionIdentifier: 1, userProperties: { 'retained-lookup': 'true' } },
    }, (answer) => this.#onSuback(connection, call, answer));
  }

  #onSuback(connection: Connection, call: Call, answer: Answer): void {
    const { name, calls, waiting, kept, latest } = call.topic;
    const sent = answer.properties['retained-sent'];
    if (!calls.has(call)) return;
    if (answer.code >= Code.Failure) return call.finish(refusal(name, answer));
    if (sent === 'retry') return this.#subscribe(connection, call);
    if (sent === 'true' && kept) return call.finish(kept);
    if (sent !== 'false') {
      const why = sent === 'true' ? 'the node has sent it under another topic'
        : 'the node cannot prove that there is none; upgrade it to Avocet 0.9.0';
      return call.finish(new RefusedError(`cannot read ${name}: ${why}`, Code.Unsupported));
    }
    if (!call.mayWait) return call.finish();
    if (latest !== call.before) return call.finish(latest);
    waiting.add(call);
  }

  #receive(connection: Connection, message: Received): void {
    if (!message.isMarked) return; // a plugin has subscribed the connection, perhaps to jobs
    if (message.packetId) connection.acknowledge(message.packetId);
    const topic = this.#topics.get(message.topic);
    if (!topic || message.payload.length === 0) return;
    topic.latest = message;
    if (!message.packetId) topic.kept = message;
    for (const call of topic.waiting) call.finish(message);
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
    const { codec: { decode }, report } = this.settings;
    try {
      if (decode) return decode(payload);
      const text = payload.toString();
      const data: unknown = JSON.parse(text);
      if (!this.#hasWarnedOfRounding && hasLargeInteger(text)) {
        this.#hasWarnedOfRounding = true;
        report(new AvocetError(`the data of the result ${topic} rounds an integer beyond 2^53; ` +
          'set the option decode to decodeBigInts, or send the integer as a string'));
      }
      return data;
    } catch (cause) {
      throw new AvocetError(`the result ${topic} cannot be decoded: ${String(cause)}`, { cause });
    }
  }
}
