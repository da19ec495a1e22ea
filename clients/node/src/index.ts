/// <reference types="node" preserve="true" />
export { connect } from './client';
export type {
  Client, ClientState, ClientStatus, ConnectOptions, EnqueueItem, EnqueueOptions, MessageOptions,
  Outcome, PublishOptions, PublishOutcome, ScheduleItem, ScheduleOptions, ScheduleState,
  SettleState, TimeoutState,
} from './client';
export * from './errors';
export { createJob } from './job';
export type { BatchHandler, CompleteOptions, Handler, Hook, Job, JobOptions, Result } from './job';
export { decodeBigInts } from './json';
export type { StoredResult } from './results';
export { jobSetOf } from './sets';
export type { JobSet, SetItem, SetOptions, SetOutcome } from './sets';
export type { Codec, Credentials, Duration, Properties } from './values';
export type {
  Backoff, BatchOptions, Worker, WorkerState, WorkerStatus, WorkOptions,
} from './worker';
