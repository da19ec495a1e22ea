import { setImmediate as nextIteration } from 'node:timers/promises';
import { inspect } from 'node:util';
import { type Answer, type Message, sizeOf } from './connection';
import { UnavailableError } from './errors';
import { type Publisher, WINDOW_BYTES } from './publisher';
import { OVERHEAD_BYTES } from './relay';
import { Waiters } from './waiting';

/** Limits of one iteration of the event loop, which must also send the items and read answers. */
const ITEMS_PER_ITERATION = 1024;
const ITERATION_MS = 20;
/** An iterable is slow if it takes this part of the time-out between two pauses. */
const SLOW_PART_OF_TIMEOUT = 1 / 32;

/** Such as an array or a Set. Unlike a generator, it is known to end. */
export const isCollection = (items: object) =>
  !(Symbol.asyncIterator in items) && ('length' in items || 'size' in items);

/** A publishing call: what it sends, and how it reads the answer. */
export interface Call<R> {
  message: Message;
  interpret(answer: Answer): R;
}

/** A call for many items, which it reads and encodes a window at a time. */
export class Batch<Item, R> {
  readonly #results: (R | Error | undefined)[] = [];
  readonly #progress = new Waiters();
  #openBytes = 0;
  #wakeAtBytes = 0;
  #resumedMs = performance.now();
  /** Whether close() waits for the items that have not been read. */
  #delaysClose = false;
  /** The result of all further items. */
  #halt?: Error;

  constructor(
    private readonly publisher: Publisher, private readonly prepare: (item: Item) => Call<R>,
    private readonly stopsAtError = false,
  ) {}

  async run(items: Iterable<Item> | AsyncIterable<Item>): Promise<(R | Error)[]> {
    this.#delaysClose = isCollection(items) && this.publisher.beginCollection();
    try {
      if (Symbol.asyncIterator in items) {
        for await (const item of items) if (this.#add(item)) await this.#pause();
      } else {
        for (const item of items) if (this.#add(item)) await this.#pause();
      }
    } finally {
      if (this.#delaysClose) this.publisher.endCollection();
      await this.#untilOpenBytes(0);
    }
    return this.#results as (R | Error)[];
  }

  /** Returns whether to pause. */
  #add(item: Item): boolean {
    const index = this.#results.push(this.#halt) - 1;
    if (!this.#halt) {
      try {
        if (typeof item !== 'object' || item === null) {
          throw new TypeError('an item must be an object such as { topic, data }, ' +
            `not ${inspect(item, { maxStringLength: 40 })}`);
        }
        this.#start(index, this.prepare(item));
      } catch (error) {
        this.#results[index] = error instanceof Error
          ? error : new TypeError('the item cannot be encoded', { cause: error });
        if (this.stopsAtError) this.#halt = this.#results[index];
      }
    }
    return this.#openBytes >= WINDOW_BYTES || (index + 1) % ITEMS_PER_ITERATION === 0 ||
      performance.now() - this.#resumedMs > ITERATION_MS;
  }

  #start(index: number, call: Call<R>): void {
    const bytes = sizeOf(call.message);
    this.#openBytes += bytes + OVERHEAD_BYTES;
    this.publisher.sendItem(call.message, bytes, this.#delaysClose, (outcome, isOutage) => {
      this.#results[index] = outcome instanceof Error ? outcome : call.interpret(outcome);
      if ((isOutage || this.stopsAtError) && outcome instanceof Error) {
        this.#halt ??=
          new UnavailableError(`not sent after an earlier failure: ${outcome.message}`);
      }
      this.#openBytes -= bytes + OVERHEAD_BYTES;
      if (this.#openBytes <= this.#wakeAtBytes) this.#progress.wakeAll();
    });
  }

  async #pause(): Promise<void> {
    const readingMs = performance.now() - this.#resumedMs;
    if (this.#openBytes > 0 && readingMs > SLOW_PART_OF_TIMEOUT * this.publisher.timeoutMs) {
      await this.#untilOpenBytes(0); // or each of their round trips would wait for another read
    } else if (this.#openBytes >= WINDOW_BYTES) {
      await this.#untilOpenBytes(WINDOW_BYTES - (WINDOW_BYTES >> 4));
    } else {
      await nextIteration();
    }
    this.#resumedMs = performance.now();
  }

  async #untilOpenBytes(most: number): Promise<void> {
    this.#wakeAtBytes = most;
    if (this.#openBytes > most) await this.#progress.wait();
  }
}
