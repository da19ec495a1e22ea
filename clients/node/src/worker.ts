import type { Duration } from './values';

/** One delay, a list whose last entry repeats, or a function of an attempt and its error. */
export type Backoff =
  Duration | readonly Duration[] | ((attempt: number, error: unknown) => Duration);

export interface WorkOptions {
  /** Jobs that run at a time, up to 1,024. Default: 1. */
  concurrency?: number;
  /** A job that runs longer is retried. Up to 24 days. Default: '30m'. */
  timeLimit?: Duration;
  /** Joins `$share/GROUP/FILTER` instead of `$queue/FILTER`. Each group gets every job. */
  group?: string;
  /** The deadline of the client's close() and of stop(). Up to 24 days. Default: none. */
  stopTimeout?: Duration;
  /** A job becomes a dead letter after so many, or after its group's limit if that is lower. */
  attempts?: number;
  /** Replaces the group's delay before a retry. Up to 20 % is added at random. At most a day. */
  backoff?: Backoff;
  /**
   * Concurrent jobs share the Sequelize transaction or the MikroORM entity manager in which the
   * worker was started. Default: false.
   */
  shareConnections?: boolean;
  /** job.reply() answers only a Response Topic that starts with this. Default: 'replies/'. */
  replyPrefix?: string;
}

export interface BatchOptions extends Omit<WorkOptions, 'concurrency'> {
  /** The most jobs in a batch, up to 1,024. Default: 100. */
  size?: number;
  /** How long a job waits for its batch to fill. Up to a day. Default: '1s'. */
  wait?: Duration;
}

/** Only a 'working' worker takes jobs. A 'refused' one keeps trying to connect. */
export type WorkerState = 'connecting' | 'refused' | 'working' | 'paused' | 'stopping' | 'stopped';

export interface WorkerStatus {
  state: WorkerState;
  /** The handlers that are running, including those that were told to stop. */
  running: number;
  /** Why the worker is not 'working', unless it was told to stop. */
  problem?: string;
}

export interface Worker {
  status(): WorkerStatus;
  /** Resolves when it has first joined its groups, or rejects if it is stopped before that. */
  ready(): Promise<void>;
  /**
   * Finishes the running jobs, and disconnects. After `timeout`, it aborts their signals, and
   * returns them to their groups within another second. In a handler, it does not wait.
   */
  stop(timeout?: Duration): Promise<void>;
}
