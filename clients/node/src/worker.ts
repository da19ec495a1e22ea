import type { Duration } from './values';

export interface WorkOptions {
  /** Jobs that run at a time, up to 1,024. Default: 1. */
  concurrency?: number;
  /** A job that runs longer is retried. Up to 24 days. Default: '30m'. */
  timeLimit?: Duration;
  /** Joins `$share/GROUP/FILTER` instead of `$queue/FILTER`. Each group gets every job. */
  group?: string;
  /** The deadline of the client's close() and of stop(). Up to 24 days. Default: none. */
  stopTimeout?: Duration;
}

/** Only a 'working' worker takes jobs. A 'refused' one keeps trying to connect. */
export type WorkerState = 'connecting' | 'refused' | 'working' | 'paused' | 'stopping' | 'stopped';

export interface WorkerStatus {
  state: WorkerState;
  /** The handlers that are running, including those that were told to stop. */
  running: number;
  /** Why the worker is 'connecting', 'refused' or 'paused'. */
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
