import { createHash, randomUUID } from 'node:crypto';
import { Socket } from 'node:net';
import { hostname } from 'node:os';
import * as mqtt from 'mqtt';
import { RefusedError, UnavailableError, UnknownOutcomeError } from './errors';
import { BROKER_PROPERTIES } from './values';
import { Semaphore } from './waiting';

export const enum Code {
  NoMatch = 0x10,
  Failure = 0x80,
  TopicInvalid = 0x90,
  TooLarge = 0x95,
  Quota = 0x97,
}

export interface Message {
  topic: string;
  payload: Buffer;
  properties: Record<string, string>;
}

/** Its `properties` lack those of the broker. At QoS 0, it has neither of the ids. */
export interface Received extends Message {
  packetId?: number;
  jobId?: string;
  attempt: number;
  /** Job id, attempt, and a mark of the message: a restored cluster uses job ids again. */
  identity: string;
}

export interface Answer {
  code: Code;
  reason: string;
  properties: Partial<Record<string, string | string[]>>;
}

type AnswerProperties = Extract<mqtt.Packet, { cmd: 'puback' }>['properties'];

const CONNECT_TIMEOUT_MS = 5000;
const PING_INTERVAL_MS = 2000;
const UNANSWERED_PINGS_MAX = 4;
/** A ping waits behind a large message on a slow link, so each 64 KiB allows one more. */
const BYTES_PER_EXTRA_PING = 64 << 10;
const EXTRA_PINGS_MAX = 7;
/** CONNACK codes that describe the state of a node, and not a fault of the client. */
const TRY_ANOTHER_NODE = [0x80, 0x83, 0x88, 0x89, 0x97, 0x9c, 0x9d, 0x9f];
const WITHHOLD_PUBACK = new Error('the job is acknowledged later');

function answerOf(code = 0, properties?: AnswerProperties): Answer {
  return {
    code,
    reason: properties?.reasonString ?? (mqtt.ReasonCodes as Record<number, string>)[code],
    properties: properties?.userProperties ?? {},
  };
}

function receivedOf({ topic, payload, qos, messageId, properties }: mqtt.IPublishPacket): Received {
  const all = properties?.userProperties ?? {};
  const trusted = qos > 0 ? all : {};
  const jobId = trusted['job-id']?.toString();
  const attempt = Number(trusted['job-attempt'] ?? 1);
  const mark = all['dedup-id']?.toString() ?? createHash('sha256').update(payload).digest('base64');
  const own = Object.keys(all).filter((name) => !BROKER_PROPERTIES.has(name));
  return {
    topic,
    payload: payload as Buffer,
    properties: own.length === 0
      ? {} : Object.fromEntries(own.map((name) => [name, [all[name]].flat().pop() ?? ''])),
    packetId: messageId,
    jobId,
    attempt,
    identity: `${jobId}/${attempt}/${mark}`,
  };
}

export const lacksQuorum = ({ code, reason }: Answer) =>
  code === Code.Quota && reason.startsWith('this node has no quorum');

export const refusal = (what: string, answer: Answer) =>
  new RefusedError(`${what} was refused: ${answer.reason}`, answer.code);

/** An upper bound of the size of its PUBLISH packet. */
export function sizeOf({ topic, payload, properties }: Message): number {
  return 16 + payload.length + Buffer.byteLength(topic + JSON.stringify(properties));
}

/** One MQTT connection. It never reconnects, so no packet id is used on a later one. */
export class Connection {
  /** Why the connection has ended, once it has. */
  error?: Error;
  onMessage?: (message: Received) => void;
  readonly opened: Promise<void>;
  readonly ended: Promise<Error>;
  readonly #client: mqtt.MqttClient;
  readonly #requests = new Map<number, { resolve: (answer?: Answer) => void; bytes: number }>();
  readonly #pubacks: number[] = [];
  #window = new Semaphore(0);
  #maxPacketSize = Infinity;
  #resolveEnded!: (error: Error) => void;
  #pinger?: NodeJS.Timeout;
  #unansweredPings = 0;

  constructor(url: URL, options: mqtt.IClientOptions) {
    const client = this.#client = mqtt.connect(url.href, {
      ...options,
      clientId: `${hostname()}-${process.pid}-${randomUUID().slice(-12)}`,
      protocolVersion: 5,
      properties: { userProperties: { 'job-requests': 'true' } },
      reconnectPeriod: 0,
      connectTimeout: CONNECT_TIMEOUT_MS,
    });
    // mqtt.js reads nothing more until done(), and then acknowledges unless it is given an error.
    client.handleMessage = (packet, done) => {
      if (!this.error) this.onMessage?.(receivedOf(packet));
      done(WITHHOLD_PUBACK);
    };
    // The callback of publish() does not get the PUBACK of a success.
    client.on('packetreceive', (packet) => this.#receive(packet));
    client.on('error', (error) => this.drop(error));
    client.on('close', () => this.drop(new Error('the connection was closed')));
    client.stream.on('data', () => this.#unansweredPings = 0);
    if (client.stream instanceof Socket) client.stream.setNoDelay();
    this.ended = new Promise((resolve) => this.#resolveEnded = resolve);
    this.opened = new Promise((resolve, reject) => {
      client.once('connect', () => resolve());
      void this.ended.then(reject);
    });
  }

  /** Rejects with UnknownOutcomeError if the message was sent and has no answer. */
  async publish(message: Message, signal?: AbortSignal): Promise<Answer> {
    if (sizeOf(message) > this.#maxPacketSize) {
      const reasonString = `it exceeds max_packet_size (${this.#maxPacketSize} bytes)`;
      return answerOf(Code.TooLarge, { reasonString });
    }
    const { topic, payload, properties: userProperties } = message;
    // mqtt.js cannot encode an empty set of user properties.
    const properties = Object.keys(userProperties).length > 0 ? { userProperties } : {};
    return this.#request(
      () => this.#client.publish(topic, payload, { qos: 1, properties }), signal, payload.length);
  }

  subscribe(filter: string, userProperties: Record<string, string>): Promise<Answer> {
    return this.#request(
      () => this.#client.subscribe(filter, { qos: 1, properties: { userProperties } }));
  }

  unsubscribe(filter: string): Promise<Answer> {
    return this.#request(() => this.#client.unsubscribe(filter));
  }

  /** The PUBACKs of one event-loop iteration share a system call. */
  acknowledge(packetId: number): void {
    if (this.#pubacks.length === 0) setImmediate(() => this.#writePubacks());
    this.#pubacks.push(0x40, 2, packetId >> 8, packetId & 0xff);
  }

  extendJobs(): void {
    if (!this.error) this.#client.publish('$job/extend', '');
  }

  /** Waits until the node has read everything, and has closed its side. */
  async close(): Promise<void> {
    this.#writePubacks();
    if (this.#client.connected && this.#requests.size === 0) this.#client.end();
    else this.drop(new Error('the client was closed'));
    await this.ended;
  }

  drop(error: Error): void {
    if (this.error) return;
    this.error = error;
    clearInterval(this.#pinger);
    this.#client.stream.destroy();
    this.#resolveEnded(error);
    for (const id of this.#requests.keys()) this.#answer(id);
  }

  #writePubacks(): void {
    const bytes = Buffer.from(this.#pubacks.splice(0));
    if (bytes.length > 0 && !this.error) this.#client.stream.write(bytes);
  }

  async #request(send: () => void, signal?: AbortSignal, bytes = 0): Promise<Answer> {
    await this.#window.acquire(signal);
    if (this.error) {
      this.#window.release();
      throw new UnavailableError(this.error.message);
    }
    const answer = await new Promise<Answer | undefined>((resolve) => {
      send();
      this.#requests.set(this.#client.getLastMessageId(), { resolve, bytes });
      signal?.addEventListener('abort', () => resolve(undefined));
    });
    if (!answer) throw new UnknownOutcomeError('the node did not answer');
    return answer;
  }

  #answer(id = 0, answer?: Answer): void {
    this.#requests.get(id)?.resolve(answer);
    if (this.#requests.delete(id)) this.#window.release();
  }

  #receive(packet: mqtt.Packet): void {
    if (this.error) return;
    switch (packet.cmd) {
      case 'connack':
        return this.#receiveConnack(packet);
      case 'puback':
        return this.#answer(packet.messageId, answerOf(packet.reasonCode, packet.properties));
      case 'suback':
      case 'unsuback':
        return this.#answer(packet.messageId,
          answerOf(Number(packet.granted[0]), packet.properties));
      case 'disconnect':
        return this.drop(new Error(answerOf(packet.reasonCode, packet.properties).reason));
    }
  }

  #receiveConnack({ reasonCode, properties }: mqtt.IConnackPacket): void {
    const answer = answerOf(reasonCode, properties);
    if (TRY_ANOTHER_NODE.includes(answer.code)) return this.drop(new Error(answer.reason));
    if (answer.code >= Code.Failure) return this.drop(refusal('the login', answer));
    if (!answer.properties['job-requests']) {
      return this.drop(new Error('it lacks feature level 4; upgrade all nodes to Avocet 0.4.0'));
    }
    this.#window = new Semaphore(Math.min(properties?.receiveMaximum ?? Infinity, 1024));
    this.#maxPacketSize = properties?.maximumPacketSize ?? Infinity;
    this.#pinger = setInterval(() => this.#ping(), PING_INTERVAL_MS);
  }

  /** Counts pings instead of time, so that a blocked event loop does not look like a hung node. */
  #ping(): void {
    const largest = Math.max(0, ...[...this.#requests.values()].map(({ bytes }) => bytes));
    const extra = Math.min(Math.floor(largest / BYTES_PER_EXTRA_PING), EXTRA_PINGS_MAX);
    const isSilent = this.#unansweredPings++ >= UNANSWERED_PINGS_MAX + extra;
    if (isSilent) this.drop(new Error('the node is silent'));
    else if (!this.#client.disconnecting) this.#client.sendPing();
  }
}
