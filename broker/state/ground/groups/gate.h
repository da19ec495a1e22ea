/* The gate of a durable group: the policies `paused`, `max_inflight` and
 * `rate_messages` decide whether the next waiting job may be assigned, whatever
 * the strategy is. Probes and retries pass it too.
 *
 * The rate is a schedule with one slot for each job (the generic cell rate
 * algorithm). It uses only the stamps of log entries. While the next slot is in
 * the future, the group has a wake-up time, at which the leader proposes
 * EXPIRE. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_GATE_H
#define BROKER_STATE_GROUND_GROUPS_GATE_H

#include "broker/state/ground/groups/wait_reason.h"

#include <stdbool.h>
#include <stdint.h>

/* Unused slots are kept for this long. */
#define GATE_BURST_MS 100u
/* The shortest time until a wake-up. */
#define GATE_WAKE_MS 20u

struct group;
struct groups;

/* Part of the group's row. All are cluster times. */
struct group_gate {
    uint64_t slot_ns; /* of the last assignment under a rate; 0: none */
    uint64_t wake_ms; /* 0 unless jobs wait for the next slot, or a purge */
    /* Not 0 while EXPIRE ends the back-offs up to this time for an operator.
     * The gate is closed meanwhile, so that no job is retried twice. */
    uint64_t release_ms;
};

bool groups_gate_is_paused(const struct group *g);
/* The group is paused, or jobs wait for the rate or for `release_ms`. */
bool groups_gate_delays(const struct group *g);
/* The same, or the members hold max_inflight jobs. It needs no clock. */
bool groups_gate_is_closed(const struct group *g);
/* May a job be assigned in the current command? */
bool groups_gate_admits(const struct groups *gs, const struct group *g);

/* ---- private to this folder */

/* Why groups_gate_admits() is false; WAIT_NONE if it is true. */
enum wait_reason groups_gate_reason(const struct groups *gs,
                                    const struct group *g);
/* See share_job.interval_ms. */
uint32_t groups_gate_interval_ms(const struct group *g);
/* Uses a slot for the assignment of a job that was published at that time. */
void groups_gate_pass(struct groups *gs, struct group *g,
                      uint64_t published_ms);
/* Gives back the slot of an assignment that was never sent. */
void groups_gate_refund(struct groups *gs, struct group *g);
/* After serving the group: sets or clears its wake-up time. */
void groups_gate_review(struct groups *gs, struct group *g);
/* Sets a wake-up time, which lasts until the group is next served. */
void groups_gate_wake_in(struct groups *gs, struct group *g, uint64_t delay_ms);
/* Clears a wake-up time that has come. The caller then serves the group. */
void groups_gate_wake(struct groups *gs, struct group *g);

#endif
