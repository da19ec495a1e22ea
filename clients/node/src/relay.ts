// The network thread's side of a worker's connection. remote.ts is the other side.
import type { MessagePort } from 'node:worker_threads';
import {
  type Answer, Connection, type Message, type Received, type Request as Outgoing, sizeOf,
} from './connection';
import type { Route } from './route';

export interface RelayOptions {
  route: Route;
  /** If the application's event loop is blocked for longer, the connection gives up its jobs. */
  blockedMaxMs: number;
}

export type Request =
  | ['publish', Message]
  | ['subscribe', string, Record<string, string>]
  | ['unsubscribe', string];

/** A number acknowledges that packet id. */
export type Command = number | 'heartbeat' | 'close' | { id: number; request: Request };

/** A Received. Between threads, arrays and short strings are cheaper than objects and buffers. */
type Packed = [
  kind: 'message', topic: string, payload: string | Uint8Array, properties: Message['properties'],
  packetId: number | undefined, jobId: string | undefined, attempt: number, identity: string,
  maxDeliveries: number | undefined, dueMs: number | undefined,
  responseTopic: string | undefined, correlation: string | undefined,
  resultTopic: string | undefined,
];

export type Event =
  | ['opened']
  | Packed
  | ['dropped', number]
  | ['answer', number, Answer]
  | ['ended', string, unknown];

export const HEARTBEAT_INTERVAL_MS = 1000;
export const QOS0_BYTES_MAX = 16 << 20; // the broker's window does not limit these messages
export const OVERHEAD_BYTES = 1024;
const STRING_PAYLOAD_BYTES_MAX = 1024;
const EXTEND_INTERVAL_MS = 300; // ack_timeout_s can be set to 1 s at any time

/** What a message counts towards QOS0_BYTES_MAX. */
export const footprintOf = ({ payload, responseTopic = '', correlation = '' }: Received) =>
  payload.length + responseTopic.length + correlation.length + OVERHEAD_BYTES;

/** A Buffer arrives from another thread as a Uint8Array. */
const asBuffer = (bytes: Uint8Array) => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);

function pack({
  topic, payload, properties, packetId, jobId, attempt, identity, maxDeliveries, dueMs,
  responseTopic, correlation, resultTopic,
}: Received): Packed {
  const bytes = payload.length <= STRING_PAYLOAD_BYTES_MAX ? payload.toString('latin1') : payload;
  return [
    'message', topic, bytes, properties, packetId, jobId, attempt, identity, maxDeliveries, dueMs,
    responseTopic, correlation, resultTopic];
}

export function unpack(
  [, topic, bytes, properties, packetId, jobId, attempt, identity, maxDeliveries, dueMs,
    responseTopic, correlation, resultTopic]: Packed,
): Received {
  const payload = typeof bytes === 'string' ? Buffer.from(bytes, 'latin1') : asBuffer(bytes);
  return {
    topic, payload, properties, packetId, jobId, attempt, identity, maxDeliveries, dueMs,
    responseTopic, correlation, resultTopic,
  };
}

function contentOf(request: Request): Pick<Outgoing, 'packet' | 'bytes'> {
  switch (request[0]) {
    case 'publish': {
      const message = { ...request[1], payload: asBuffer(request[1].payload) };
      return { packet: message, bytes: sizeOf(message) };
    }
    case 'subscribe': {
      const subscriptions = [{ topic: request[1], qos: 1 as const }];
      const properties = { userProperties: request[2] };
      return { packet: { cmd: 'subscribe', subscriptions, properties }, bytes: 0 };
    }
    case 'unsubscribe':
      return { packet: { cmd: 'unsubscribe', unsubscriptions: [request[1]] }, bytes: 0 };
  }
}

/** Returns a function that collects items, and posts them as one array when `defer` calls back. */
export function batching<T>(
  port: MessagePort, defer: (flush: () => void) => unknown,
): (item: T) => void {
  const items: T[] = [];
  const flush = () => port.postMessage(items.splice(0));
  return (item) => {
    if (items.push(item) === 1) defer(flush);
  };
}

/** Serves one connection until it or the port closes, and extends its unacknowledged jobs. */
export function relay(port: MessagePort, options: RelayOptions): void {
  const post = batching<Event>(port, setImmediate);
  const end = ({ message, code }: NodeJS.ErrnoException) => post(['ended', message, code]);
  try {
    const connection = new Connection(options.route);
    const served = new Relay(connection, post, options.blockedMaxMs);
    port.on('message', (commands: Command[]) => served.execute(commands));
    port.on('close', () => connection.drop(new Error('the connection was given up')));
    connection.opened.then(() => post(['opened']), () => {});
    void connection.ended.then(end);
  } catch (error) {
    end(error as Error);
  }
}

class Relay {
  #unacknowledged = 0;
  #silentMs = 0; // since the application's last command
  #qos0Bytes = 0; // posted while the application is blocked
  #qos0Dropped = 0;

  constructor(
    private readonly connection: Connection,
    private readonly post: (event: Event) => void,
    private readonly blockedMaxMs: number,
  ) {
    const timer = setInterval(() => this.#extend(), EXTEND_INTERVAL_MS);
    void connection.ended.then(() => clearInterval(timer));
    connection.onMessage = (message) => this.#forward(message);
  }

  execute(commands: Command[]): void {
    if (this.#qos0Dropped > 0) this.post(['dropped', this.#qos0Dropped]);
    this.#silentMs = this.#qos0Bytes = this.#qos0Dropped = 0;
    for (const command of commands) {
      if (typeof command === 'number') {
        this.#unacknowledged--;
        this.connection.acknowledge(command);
      } else if (command === 'close') {
        void this.connection.close();
      } else if (command !== 'heartbeat') {
        const answered = (answer: Answer) => this.post(['answer', command.id, answer]);
        this.connection.send({ ...contentOf(command.request), openTries: 0, answered });
      }
    }
  }

  #forward(message: Received): void {
    if (message.packetId) {
      this.#unacknowledged++;
    } else if (this.#qos0Bytes > QOS0_BYTES_MAX) {
      this.#qos0Dropped++;
      return;
    } else if (this.#silentMs > 2 * HEARTBEAT_INTERVAL_MS) {
      this.#qos0Bytes += footprintOf(message);
    }
    this.post(pack(message));
  }

  #extend(): void {
    this.#silentMs += EXTEND_INTERVAL_MS;
    if (this.#silentMs > this.blockedMaxMs + HEARTBEAT_INTERVAL_MS) {
      this.connection.drop(new Error(`the event loop was blocked for ${this.blockedMaxMs} ms`));
    } else if (this.#unacknowledged > 0) {
      this.connection.extendJobs();
    }
  }
}
