import { createHash, randomUUID } from 'node:crypto';
import { Socket } from 'node:net';
import { hostname } from 'node:os';
import type { Duplex } from 'node:stream';
import * as mqtt from 'mqtt';
import { RefusedError } from './errors';
import { Input, type Pair } from './input';
import { Output, userPropertiesOf } from './output';
import { dial, type Route } from './route';
import { BROKER_PROPERTIES } from './values';

export const enum Code {
  NoMatch = 0x10,
  Failure = 0x80,
  Unsupported = 0x83,
  TopicInvalid = 0x90,
  TooLarge = 0x95,
  Quota = 0x97,
  Kicked = 0x98,
  RetainUnavailable = 0x9a,
}

export interface Message {
  topic: string;
  payload: Buffer;
  properties: Record<string, string>;
  /** The bytes of the Correlation Data in Latin-1, which is cheap to pass between threads. */
  correlation?: string;
  /** If set, it is retained for so many seconds. */
  keepS?: number;
  /** If set, no receiver gets it after so many seconds. */
  expiryS?: number;
}

/** Its `properties` lack those of the broker. At QoS 0, it has neither of the ids. */
export interface Received extends Message {
  packetId?: number;
  jobId?: string;
  attempt: number;
  /** The group's limit, where 0 is none. An older broker does not state it. */
  maxDeliveries?: number;
  dueMs?: number;
  /** These two lack the listener's mount point. */
  responseTopic?: string;
  resultTopic?: string;
  /** Why a job has ended without the result that belongs on this topic. */
  failure?: string;
  /** Whether a subscription with a Subscription Identifier has brought it. */
  isMarked?: boolean;
  /** The job id and a mark of the message: a restored cluster uses job ids again. */
  identity: string;
}

export interface Answer {
  code: Code;
  reason: string;
  properties: Partial<Record<string, string | string[]>>;
}

/** A packet that needs an answer. It gets none if its connection ends. */
export interface Request {
  readonly packet: Message | Extract<mqtt.Packet, { cmd: 'subscribe' | 'unsubscribe' }>;
  /** See sizeOf(). */
  readonly bytes: number;
  /** How often it was sent without an answer. */
  openTries: number;
  /** An unanswered probe does not prevent a DISCONNECT, and close() does not wait for it. */
  readonly isProbe?: boolean;
  answered(answer: Answer): void;
}

/** The `code` of the error with which a connection ends if an operator has closed it. */
export const KICKED = 'kicked';
export const MAX_DELIVERIES = 'job-max-deliveries';

type AnswerProperties = Extract<mqtt.Packet, { cmd: 'puback' }>['properties'];

const PING_INTERVAL_MS = 2000;
const UNANSWERED_PINGS_MAX = 4;
/** A ping waits behind a large message on a slow link, so each 64 KiB allows one more. */
const BYTES_PER_EXTRA_PING = 64 << 10;
const EXTRA_PINGS_MAX = 7;
/** CONNACK codes that describe the state of a node, and not a fault of the client. */
const TRY_ANOTHER_NODE = [0x80, 0x83, 0x88, 0x89, 0x97, 0x9c, 0x9d, 0x9f];
/** The DISCONNECT codes of a node without a quorum. */
const REDIRECTS = [0x89, 0x9c];
/** As many requests are written at once, so that the cluster works while more are prepared. */
const BATCH_REQUESTS = 32;
const DISCONNECT = Buffer.from([0xe0, 0]);
const WITHHOLD_PUBACK = new Error('the job is acknowledged later');

function answerOf(code = 0, properties?: AnswerProperties): Answer {
  return {
    code,
    reason: properties?.reasonString ?? (mqtt.ReasonCodes as Record<number, string>)[code],
    properties: properties?.userProperties ?? {},
  };
}

function receivedOf(
  { topic, payload, qos, messageId, properties }: mqtt.IPublishPacket, mountPoint: string,
  pairs: Pair[] = [],
): Received {
  const unmounted = (full?: string) =>
    full?.startsWith(mountPoint) ? full.slice(mountPoint.length) : full;
  const all = properties?.userProperties ?? {};
  const trusted = qos > 0 ? all : {};
  const jobId = trusted['job-id']?.toString();
  const attempt = Number(trusted['job-attempt'] ?? 1);
  const mark = all['dedup-id']?.toString() ??
    createHash('sha256').update(topic).update(payload).digest('base64');
  // Only the last property can be the broker's. Others of this name are the publisher's.
  const limit = qos > 0 && pairs.at(-1)?.[0] === MAX_DELIVERIES ? pairs.pop() : undefined;
  return {
    topic,
    payload: payload as Buffer,
    properties: Object.fromEntries(pairs.filter(([name]) => !BROKER_PROPERTIES.has(name))),
    packetId: messageId,
    jobId,
    attempt,
    maxDeliveries: limit && Number(limit[1]),
    dueMs: trusted['job-due'] ? Number(trusted['job-due']) : undefined,
    responseTopic: unmounted(properties?.responseTopic),
    resultTopic: unmounted(trusted['job-result-topic']?.toString()),
    failure: all['job-failure']?.toString(),
    correlation: properties?.correlationData?.toString('latin1'),
    isMarked: properties?.subscriptionIdentifier !== undefined,
    identity: jobId ? `${jobId}/${mark}` : randomUUID(),
  };
}

export const lacksQuorum = ({ code, reason }: Answer) =>
  code === Code.Quota && reason.startsWith('this node has no quorum');

export const lacksSpace = ({ code, reason }: Answer) =>
  code === Code.Quota && !reason.includes('message_size_limit');

/** Whether every repeat of the message would be refused too. */
export const isFinalRefusal = (answer: Answer) => answer.code === Code.Quota ? !lacksSpace(answer)
  : [Code.TopicInvalid, Code.TooLarge, Code.RetainUnavailable].includes(answer.code);

export const refusal = (what: string, answer: Answer) =>
  new RefusedError(`${what} was refused: ${answer.reason}`, answer.code);

/** An upper bound of the size of its PUBLISH packet. */
export function sizeOf(message: Message): number {
  const { topic, payload, correlation, expiryS } = message;
  const properties = userPropertiesOf(message);
  let bytes = 16 + payload.length + Buffer.byteLength(topic) + (expiryS ? 5 : 0);
  if (correlation !== undefined) bytes += 3 + correlation.length;
  for (const name in properties) {
    bytes += 5 + Buffer.byteLength(name) + Buffer.byteLength(properties[name]);
  }
  return bytes;
}

/** One MQTT connection. It never reconnects, so no packet id is used on a later one. */
export class Connection {
  /** Why the connection has ended, once it has. */
  error?: Error;
  /** Whether it has ended because its node cannot serve it. */
  wasRedirected = false;
  /** Whether its CONNACK said that the node has no quorum. */
  beganWithoutQuorum = false;
  onMessage?: (message: Received) => void;
  readonly opened: Promise<void>;
  readonly #end = Promise.withResolvers<Error>();
  readonly ended = this.#end.promise;
  readonly #client: mqtt.MqttClient;
  readonly #output = new Output((bytes) => this.#client.stream.write(bytes));
  readonly #unsent = new Set<Request>();
  readonly #sent = new Map<number, Request>();
  readonly #pubacks: number[] = [];
  #isFlushDue = false;
  #lastId = 0;
  #window = 0;
  #maxPacketSize = Infinity;
  #canRetain = true;
  #mountPoint = '';
  #pinger?: NodeJS.Timeout;
  #unansweredPings = 0;

  constructor(route: Route) {
    const client = this.#client = dial(route, {
      clientId: `${hostname()}-${process.pid}-${randomUUID().slice(-12)}`,
      protocolVersion: 5,
      properties: { userProperties: { 'job-requests': 'true' } },
      reconnectPeriod: 0,
    });
    // mqtt.js reads until the CONNACK, and would acknowledge a message that arrives with it.
    client.handleMessage = (packet, done) => done(WITHHOLD_PUBACK);
    client.on('packetreceive', (packet) => {
      if (packet.cmd === 'connack' && !this.error) this.#receiveConnack(packet);
    });
    this.#read(client.stream);
    client.on('error', (error) => this.drop(error));
    client.on('close', () => this.drop(new Error('the connection was closed')));
    if (client.stream instanceof Socket) client.stream.setNoDelay();
    this.opened = new Promise((resolve, reject) => {
      // mqtt.js also reports a connection that was dropped for its CONNACK.
      client.once('connect', () => this.error ? reject(this.error) : resolve());
      void this.ended.then(reject);
    });
  }

  /** Whether one more request fits the node's Receive Maximum. */
  get hasRoom(): boolean {
    return this.#unsent.size + this.#sent.size < this.#window;
  }

  send(request: Request): void {
    if (request.bytes > this.#maxPacketSize) {
      const reasonString = `it exceeds max_packet_size (${this.#maxPacketSize} bytes)`;
      return request.answered(answerOf(Code.TooLarge, { reasonString }));
    }
    if (!this.#canRetain && (request.packet as Message).keepS) {
      const reasonString = 'keep needs retain_available';
      return request.answered(answerOf(Code.RetainUnavailable, { reasonString }));
    }
    this.#unsent.add(request);
    this.#flushSoon();
  }

  /** Forgets a request if it still waits for the node's Receive Maximum. */
  withdraw(request: Request): void {
    this.#unsent.delete(request);
  }

  acknowledge(packetId: number): void {
    this.#pubacks.push(0x40, 2, packetId >> 8, packetId & 0xff);
    this.#flushSoon();
  }

  extendJobs(): void {
    if (!this.error) this.#client.publish('$job/extend', '');
  }

  /** Waits until the node has read everything, and has closed its side. */
  async close(): Promise<void> {
    this.#flush();
    const { connected, stream } = this.#client;
    if (connected && this.#sent.size === 0) {
      this.#client.end();
    } else {
      const isIdle = this.#sent.values().every(({ isProbe }) => isProbe);
      if (connected && isIdle) stream.write(DISCONNECT);
      this.drop(new Error('the client was closed'));
    }
    await this.ended;
  }

  drop(error: Error): void {
    if (this.error) return;
    this.error = error;
    clearInterval(this.#pinger);
    this.#client.stream.destroy();
    this.#end.resolve(error);
    this.#unsent.clear();
    this.#sent.clear();
  }

  /** Waits for the promises that are ready, so that their calls share a system call. */
  #flushSoon(): void {
    const sendable = Math.min(this.#unsent.size, this.#window - this.#sent.size);
    if (sendable >= BATCH_REQUESTS) return this.#flush();
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    queueMicrotask(() => process.nextTick(() => this.#flush()));
  }

  #flush(): void {
    this.#isFlushDue = false;
    if (this.error || this.#client.disconnecting) return;
    try {
      for (const request of this.#unsent) {
        if (this.#sent.size >= this.#window) break;
        do this.#lastId = this.#lastId % 0xffff + 1; while (this.#sent.has(this.#lastId));
        this.#unsent.delete(request);
        this.#sent.set(this.#lastId, request);
        request.openTries++;
        const { packet } = request;
        if ('cmd' in packet) this.#output.add({ ...packet, messageId: this.#lastId });
        else this.#output.addPublish(this.#lastId, packet);
      }
      if (this.#pubacks.length > 0) this.#output.write(Buffer.from(this.#pubacks.splice(0)));
      this.#output.flush();
    } catch (error) {
      this.drop(error as Error);
    }
  }

  #answer(id = 0, answer: Answer): void {
    const request = this.#sent.get(id);
    if (!request) return;
    this.#sent.delete(id);
    request.openTries--;
    request.answered(answer);
    if (this.#unsent.size > 0) this.#flushSoon();
  }

  #receive(packet: mqtt.Packet, pairs?: Pair[]): void {
    if (this.error) return;
    switch (packet.cmd) {
      case 'pingresp':
        return this.#client.reschedulePing(true); // a node's keep alive can be as short as 1 s
      case 'publish':
        return this.onMessage?.(receivedOf(packet, this.#mountPoint, pairs));
      case 'puback':
        return this.#answer(packet.messageId, answerOf(packet.reasonCode, packet.properties));
      case 'suback':
      case 'unsuback':
        return this.#answer(packet.messageId,
          answerOf(Number(packet.granted[0]), packet.properties));
      case 'disconnect': {
        const { code, reason } = answerOf(packet.reasonCode, packet.properties);
        const error = new Error(reason);
        this.wasRedirected = REDIRECTS.includes(code);
        return this.drop(code === Code.Kicked ? Object.assign(error, { code: KICKED }) : error);
      }
    }
  }

  #receiveConnack({ reasonCode, properties }: mqtt.IConnackPacket): void {
    const answer = answerOf(reasonCode, properties);
    if (TRY_ANOTHER_NODE.includes(answer.code)) return this.drop(new Error(answer.reason));
    if (answer.code >= Code.Failure) return this.drop(refusal('the login', answer));
    if (!answer.properties['job-requests']) {
      return this.drop(new Error('it is not Avocet, or its version is too old'));
    }
    this.beganWithoutQuorum = answer.properties['job-quorum'] === 'false';
    this.#mountPoint = answer.properties['job-mount-point']?.toString() ?? '';
    this.#window = Math.min(properties?.receiveMaximum ?? Infinity, 1024);
    this.#maxPacketSize = properties?.maximumPacketSize ?? Infinity;
    this.#canRetain = properties?.retainAvailable ?? true;
    this.#pinger = setInterval(() => this.#ping(), PING_INTERVAL_MS);
    (this.#client.stream as Duplex).unpipe().resume(); // from here on, only #read() gets the input
  }

  /** Starts at the first byte, because the CONNACK can arrive with a part of the next packet. */
  #read(stream: Duplex): void {
    const input = new Input((packet, pairs) => this.#receive(packet, pairs));
    stream.on('data', (bytes: Buffer) => {
      this.#unansweredPings = 0;
      try {
        input.add(bytes);
      } catch (error) {
        this.drop(error as Error);
      }
    });
  }

  /** Counts pings instead of time, so that a blocked event loop does not look like a hung node. */
  #ping(): void {
    const largest = Math.max(0, ...this.#sent.values().map(({ bytes }) => bytes));
    const extra = Math.min(Math.floor(largest / BYTES_PER_EXTRA_PING), EXTRA_PINGS_MAX);
    if (this.#unansweredPings === 0) this.#client.reschedulePing(true); // mqtt.js sees no input
    const isSilent = this.#unansweredPings++ >= UNANSWERED_PINGS_MAX + extra;
    if (isSilent) this.drop(new Error('the node is silent'));
    else if (!this.#client.disconnecting) this.#client.sendPing();
  }
}
