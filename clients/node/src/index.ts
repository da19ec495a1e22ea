export { connect } from './client';
export type {
  Client, ConnectOptions, EnqueueOptions, MessageOptions, Outcome, ScheduleOptions, ScheduleState,
  SettleState, TimeoutState,
} from './client';
export * from './errors';
export { createJob } from './job';
export type { Handler, Hook, Job, JobOptions, Result } from './job';
export { decodeBigInts } from './json';
export type { Credentials } from './link';
export type { Codec, Duration, Properties } from './values';
export type { Worker, WorkerState, WorkerStatus, WorkOptions } from './worker';
