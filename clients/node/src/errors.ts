import { type Duration, milliseconds } from './values';

export class AvocetError extends Error {
  override name = this.constructor.name;
}

/** The broker refused the call, which had no effect. `code` is the MQTT 5.0 reason code. */
export class RefusedError extends AvocetError {
  constructor(message: string, readonly code: number) {
    super(message);
  }
}

/** No group stores jobs of this topic. The call had no effect. */
export class NoGroupError extends AvocetError {}

/** The call could not be sent, and had no effect. */
export class UnavailableError extends AvocetError {}

/** The call may have taken effect. Repeat it with `dedupId` to find out. */
export class UnknownOutcomeError extends AvocetError {
  constructor(message: string, readonly dedupId?: string) {
    super(message);
  }
}

/** The job that result() asks for has ended without a result. */
export class JobFailedError extends AvocetError {
  /** `reason` is the broker's, such as 'max_deliveries'. `error` is the job's last one, or ''. */
  constructor(message: string, readonly reason: string, readonly error: string) {
    super(message);
  }
}

/** What `onError` gets for a job that has failed or was abandoned. `cause` is the job's error. */
export class JobError extends AvocetError {
  readonly job: { readonly id?: string; readonly topic: string; readonly attempt: number };

  constructor(message: string, { id, topic, attempt }: JobError['job'], cause: unknown) {
    super(message, { cause });
    this.job = { id, topic, attempt };
  }
}

/** Thrown by a handler to make its job a dead letter at once. */
export class PermanentError extends AvocetError {}

interface RetryOptions {
  delay: Duration;
  cause?: unknown;
}

/** Thrown by a handler to choose the delay before the next attempt, up to a day. */
export class RetryError extends AvocetError {
  readonly delay: number;

  constructor(options: RetryOptions);
  constructor(message: string, options: RetryOptions);
  constructor(first: string | RetryOptions, second?: RetryOptions) {
    const options = second ?? first as RetryOptions;
    super(second ? first as string : 'retry later', options);
    this.delay = milliseconds('delay', options?.delay, 0, 86_400_000);
  }
}
