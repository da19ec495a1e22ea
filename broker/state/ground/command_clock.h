/* CLOCK: see commands/clock.c. Also the encodings of MOVE and CANCEL. Pure. */
#ifndef BROKER_STATE_GROUND_COMMAND_CLOCK_H
#define BROKER_STATE_GROUND_COMMAND_CLOCK_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stdint.h>

/* Of a skew, in both directions: 35,000 years. */
#define CLOCK_SKEW_LIMIT_MS (INT64_C(1) << 50)

enum clock_action {
    CLOCK_OBSERVE,  /* leader: a majority's clocks show cluster time + skew */
    CLOCK_CONTINUE, /* leader: a slice of the work that the others leave */
    CLOCK_CONFIRM,  /* administrator: the held jump is real */
    CLOCK_UNFREEZE, /* administrator: ends the freeze of a restore */
    CLOCK_ACTIONS
};

/* The result is `ignored` if there is nothing to confirm or to unfreeze. */
struct command_clock {
    enum clock_action action;
    int64_t skew_ms;
    uint64_t outage_at_ms; /* cluster time of an uncounted outage; 0: none */
};
void command_clock_encode(struct buf *out, const struct command_clock *c);
void command_clock_decode(struct reader *r, struct command_clock *c);

struct command_move {
    uint64_t id;
    uint64_t due_ms;  /* cluster time; in the past: at the next FIRE */
    bool on_calendar; /* due_ms is a date instead; needs CLOCK_LEVEL */
    /* key:NAME or user:NAME; may be empty. Needs HISTORY_CALLER_LEVEL. */
    struct bytes caller;
};
void command_move_encode(struct buf *out, const struct command_move *c);
void command_move_decode(struct reader *r, struct command_move *c);

struct command_cancel {
    uint64_t id;
    struct bytes caller; /* as in MOVE */
};
void command_cancel_encode(struct buf *out, const struct command_cancel *c);
void command_cancel_decode(struct reader *r, struct command_cancel *c);

#endif
