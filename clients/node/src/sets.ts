// Job sets. Their requests are those of schedule() and enqueue(), with further properties.
import { Batch, type Call, isCollection } from './batch';
import type { EnqueueItem } from './client';
import { Code, type Message } from './connection';
import { RefusedError } from './errors';
import type { Job } from './job';
import type { Publisher } from './publisher';
import { checkName, checkTopic, type Duration, integer, type Properties } from './values';

const SIZE_MAX = 1_000_000;
// A node without job sets would publish their requests as plain messages. With this, it refuses.
const GUARD = { 'job-required': 'true' };

/** The arguments of enqueue(), except `delay`. In a set, `dedupId` only labels the job. */
export type SetItem<T = unknown> = Omit<EnqueueItem<T>, 'delay'>;

/** 'pending' if all jobs are stored, or else how the set has ended. */
export type SetOutcome = 'pending' | 'finished' | 'cancelled' | 'deadline';

export interface SetOptions {
  /** The follow-up job. */
  then: { topic: string; data?: unknown; properties?: Properties };
  /** The follow-up comes after this time at the latest. Unfinished jobs then run uncounted. */
  deadline: Duration;
  /** The number of items. Required unless they have a `length` or `size`. */
  size?: number;
}

/** `size` is the sum of `done`, `failed`, `cancelled` and `unfinished`. */
export interface JobSet {
  name: string;
  state: 'running' | 'finished' | 'cancelled' | 'deadline';
  size: number;
  /** How many jobs the producer has stored. */
  added: number;
  done: number;
  failed: number;
  cancelled: number;
  unfinished: number;
}

function parse(name: string, properties: Readonly<Record<string, unknown>>): JobSet {
  const count = (what: string) => Number(properties[`set-${what}`]);
  return {
    name,
    state: properties['set-state'] as JobSet['state'],
    size: count('size'),
    added: count('added'),
    done: count('done'),
    failed: count('failed'),
    cancelled: count('cancelled'),
    unfinished: count('unfinished'),
  };
}

/** The final counts in a follow-up job. Throws for any other job. */
export function jobSetOf({ topic, properties }: Pick<Job, 'topic' | 'properties'>): JobSet {
  if (!('set-name' in properties)) {
    throw new TypeError(`the job of ${topic} is not the follow-up of a job set`);
  }
  return parse(String(properties['set-name']), properties);
}

/** @internal */
export async function readSet(
  publisher: Publisher, name: string, topic: string,
): Promise<JobSet | undefined> {
  const { properties } = await publisher.send({
    topic: checkTopic(topic),
    payload: Buffer.alloc(0),
    properties: { 'job-set': checkName(name), ...GUARD },
  });
  return properties['set-state'] ? parse(name, properties) : undefined;
}

/** @internal */
export function sizeOfSet(items: object, size?: number): number {
  const known = items as { length?: number; size?: number };
  const actual = known.length ?? known.size;
  if ((size ?? actual) === undefined) {
    throw new TypeError('enqueueSet() needs the option size, or items with a length');
  }
  if (size !== undefined && actual !== undefined && size !== actual) {
    throw new RangeError(`size is ${size}, but there are ${actual} items`);
  }
  return integer('the size of a set', size ?? actual ?? 0, 0, SIZE_MAX);
}

/** @internal Makes the request for a time-out open a set. */
export function markOpening(message: Message, size: number): void {
  Object.assign(message.properties, { 'job-set-size': String(size) }, GUARD);
}

type Prepare = (item: SetItem) => Call<unknown>;

function encode(item: SetItem, prepare: Prepare): Message {
  if ('delay' in item) throw new TypeError('a job of a set cannot have a delay');
  const { message } = prepare(item);
  if (!item.dedupId) delete message.properties['dedup-id']; // the index recognises a repeat
  return message;
}

/** @internal So that a mistake that all items share opens no set. */
export function checkFirstItem(items: object, prepare: Prepare): void {
  if (!isCollection(items) || 'next' in items) return;
  for (const item of items as Iterable<SetItem>) {
    encode(item, prepare);
    return;
  }
}

/** @internal For a set that takes no more jobs. Throws unless it is the caller's, and complete. */
export function endOfSet(name: string, size: number, end?: JobSet): SetOutcome {
  if (!end || end.state === 'running' || end.size !== size) {
    throw new RefusedError(`the name ${name} has been used for another job set or a time-out; ` +
      'use a new name', Code.Unsupported);
  }
  if (end.state === 'deadline' && end.added < size) {
    throw new RefusedError(`the job set ${name} has reached its deadline with only ${end.added} ` +
      `of ${size} jobs stored; put the rest into a set with a new name`, Code.Unsupported);
  }
  return end.state;
}

/** @internal Adds the jobs to a set that is open. Returns false if it has ended meanwhile. */
export async function addToSet(
  publisher: Publisher, name: string, size: number,
  items: Iterable<SetItem> | AsyncIterable<SetItem>, prepare: Prepare,
): Promise<boolean> {
  let count = 0;
  let ended = false;
  const batch = new Batch(publisher, (item: SetItem): Call<void> => {
    if (ended) throw new Error('the set has ended');
    if (count === size) throw new RangeError(`size is ${size}, but there are more items`);
    const message = encode(item, prepare);
    message.properties['job-set'] = name;
    message.properties['job-set-index'] = String(count++);
    return {
      message,
      interpret: ({ properties }) => {
        ended ||= 'timeout-state' in properties;
      },
    };
  }, true);
  const failure = (await batch.run(items)).find((result) => result instanceof Error);
  if (ended) return false;
  if (failure instanceof Error) throw failure;
  if (count < size) throw new RangeError(`size is ${size}, but there are ${count} items`);
  return true;
}
