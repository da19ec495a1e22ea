/* Checks H1 to H3 of tests/sim/README.md: neither a paused connection nor a
 * waiting packet is forgotten. It only reads, and draws no random numbers.
 * Violations go to sim_fail(). One thread. */
#ifndef TESTS_SIM_PAUSES_H
#define TESTS_SIM_PAUSES_H

#include <stdbool.h>
#include <stdint.h>

struct mq_conn;
struct mq_node;
struct mq_worker;

/* Of one connection, as of its worker's last turn. Times are now_ms of that
 * worker. Zero-initialised is valid. */
struct pause_watch {
    /* [0]: the reason for its next packet; [1]: backpressure. */
    uint8_t reasons[2];
    uint64_t over_ms[2]; /* since when its condition is met; 0: it is not */
    uint64_t calm_ms;    /* since when nothing holds up its queues, or 0 */
    bool has_gate, has_line;
    uint64_t carried;
};

/* The session has called session_host.hold or .resume. */
void pauses_note(struct mq_conn *c);
/* At the end of each turn. */
void pauses_check(struct mq_worker *w);
/* The cluster has calmed, and its clients are silent. */
void pauses_verdict(const struct mq_node *n);
/* Prints how often all runs have reached each queue and each reason. */
void pauses_print_totals(void);

#endif
