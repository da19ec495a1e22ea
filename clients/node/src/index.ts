export { connect } from './client';
export type {
  Client, ConnectOptions, EnqueueOptions, MessageOptions, Outcome, ScheduleOptions, TimeoutState,
} from './client';
export * from './errors';
export { createJob } from './job';
export type { Handler, Hook, Job, JobOptions, Result } from './job';
export type { Credentials } from './link';
export type { Codec, Duration, Properties } from './values';
export type { WorkOptions } from './worker';
