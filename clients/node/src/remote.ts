import { once } from 'node:events';
import { join } from 'node:path';
import { MessageChannel, type MessagePort, Worker as Thread } from 'node:worker_threads';
import { type Answer, KICKED, type Message, type Received } from './connection';
import { AvocetError, RefusedError, UnavailableError, UnknownOutcomeError } from './errors';
import {
  batching, type Command, type Event, HEARTBEAT_INTERVAL_MS, relay, type RelayOptions,
  type Request, unpack,
} from './relay';

let networkThread: Promise<Thread> | undefined;
let hasWarned = false;

async function startThread(report: (error: Error) => void): Promise<Thread> {
  const thread = new Thread(join(__dirname, 'network-thread.js'), { execArgv: [] });
  await once(thread, 'message');
  thread.on('error', report).on('exit', () => networkThread = undefined).unref();
  return thread;
}

/** A bundler can leave out the thread's file, and a function in `tls` cannot be sent to it. */
async function startRelay(
  port: MessagePort, options: RelayOptions, report: (error: Error) => void,
  isClosed: () => boolean,
): Promise<void> {
  try {
    (await (networkThread ??= startThread(report))).postMessage([port, options], [port]);
  } catch (error) {
    if (isClosed()) return; // a closed port cannot be transferred
    if (!hasWarned) {
      process.emitWarning('avocet-client cannot use its network thread, so a handler that ' +
        `blocks the event loop can lose its job: ${(error as Error).message}`);
    }
    hasWarned = true;
    relay(port, options);
  }
}

/** A Connection on the network thread, which keeps its jobs while a handler blocks this one. */
export class RemoteConnection {
  error?: Error;
  wasKicked = false;
  onMessage?: (message: Received) => void;
  readonly #open = Promise.withResolvers<void>();
  readonly #end = Promise.withResolvers<Error>();
  readonly opened = this.#open.promise;
  readonly ended = this.#end.promise;
  readonly #port: MessagePort;
  readonly #post: (command: Command) => void;
  readonly #heartbeat = setInterval(() => this.#post('heartbeat'), HEARTBEAT_INTERVAL_MS);
  readonly #requests = new Map<number, (answer?: Answer) => void>();
  #lastId = 0;

  constructor(
    options: RelayOptions,
    private readonly report: (error: Error) => void,
    fail: (cause: unknown) => void,
  ) {
    const { port1, port2 } = new MessageChannel();
    this.#port = port1;
    // An immediate would come too late, after the next handler that blocks.
    this.#post = batching(port1, (flush) => process.nextTick(flush));
    void this.ended.then(this.#open.reject);
    port1.on('message', (events: Event[]) => {
      try {
        for (const event of events) this.#receive(event);
      } catch (error) {
        fail(error);
      }
    });
    port1.on('close', () => this.drop(new Error('the network thread has ended')));
    void startRelay(port2, options, report, () => this.error !== undefined);
  }

  publish(message: Message): Promise<Answer> {
    return this.#request(['publish', message]);
  }

  subscribe(filter: string, properties: Record<string, string>): Promise<Answer> {
    return this.#request(['subscribe', filter, properties]);
  }

  unsubscribe(filter: string): Promise<Answer> {
    return this.#request(['unsubscribe', filter]);
  }

  acknowledge(packetId: number): void {
    this.#post(packetId);
  }

  async close(): Promise<void> {
    this.#post('close');
    await this.ended;
  }

  drop(error: Error): void {
    if (this.error) return;
    this.error = error;
    clearInterval(this.#heartbeat);
    this.#port.close();
    this.#end.resolve(error);
    for (const resolve of this.#requests.values()) resolve();
  }

  async #request(request: Request): Promise<Answer> {
    if (this.error) throw new UnavailableError(this.error.message);
    const id = ++this.#lastId;
    this.#post({ id, request });
    const answer = await new Promise<Answer | undefined>((done) => this.#requests.set(id, done));
    this.#requests.delete(id);
    if (!answer) throw new UnknownOutcomeError('the node did not answer');
    return answer;
  }

  #receive(event: Event): void {
    if (this.error) return;
    switch (event[0]) {
      case 'opened':
        return this.#open.resolve();
      case 'message':
        return this.onMessage?.(unpack(event));
      case 'dropped':
        return this.report(new AvocetError(
          `dropped ${event[1]} QoS 0 messages while the event loop was blocked; use QoS 1`));
      case 'answer':
        return this.#requests.get(event[1])?.(event[2]);
      case 'ended': {
        const [, message, code] = event;
        this.wasKicked = code === KICKED;
        return this.drop(typeof code === 'number'
          ? new RefusedError(message, code) : new Error(message || String(code)));
      }
    }
  }
}
