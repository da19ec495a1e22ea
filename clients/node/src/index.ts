export { connect } from './client';
export type { Client, ConnectOptions, Outcome, ScheduleOptions, TimeoutState } from './client';
export * from './errors';
export type { Duration } from './values';
export type { Handler, Job, WorkOptions } from './worker';
