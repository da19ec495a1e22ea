/* Recognizes consumers that may stop reading while a job runs, as Paho for Java
 * does. The node remembers the client ids of its last 256 hangs, each for
 * JOB_WINDOW_HUNG_MS. `now_ms` is the workers' monotonic clock.
 * Private to broker/session. Owner: any thread. */
#ifndef BROKER_SESSION_PACING_JOB_CLIENT_H
#define BROKER_SESSION_PACING_JOB_CLIENT_H

#include "base/bytes.h"
#include "broker/session/pacing/job_window.h"

void job_client_note_hang(struct bytes client_id, uint64_t now_ms);
enum job_client job_client_classify(struct bytes client_id, uint64_t now_ms);

#endif
