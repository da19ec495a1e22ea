/* Encodes and decodes the bodies of the commands that work on backlogs: DRAIN,
 * REFILL, SHELVE, LETTERS, SINK, SINK_HOLD, JOBS, SHELVE_BLOCKED, SET_ASIDE,
 * SEEK, PURGE and END_GROUP. A malformed body fails the reader.
 * Private to command.c. */
#ifndef BROKER_STATE_GROUND_COMMAND_BACKLOG_H
#define BROKER_STATE_GROUND_COMMAND_BACKLOG_H

#include "broker/state/ground/command.h"

void command_drain_encode(struct buf *out, const struct command_drain *c);
void command_drain_decode(struct reader *r, struct command_drain *c);
void command_purge_encode(struct buf *out, const struct command_purge *c);
void command_purge_decode(struct reader *r, struct command_purge *c);
void command_end_group_encode(struct buf *out,
                              const struct command_end_group *c);
void command_end_group_decode(struct reader *r, struct command_end_group *c);
void command_seek_encode(struct buf *out, const struct command_seek *c);
void command_seek_decode(struct reader *r, struct command_seek *c);
void command_refill_encode(struct buf *out, const struct command_refill *f);
void command_refill_decode(struct reader *r, struct command_refill *f);
void command_shelve_encode(struct buf *out, const struct command_shelve *c);
void command_shelve_decode(struct reader *r, struct command_shelve *c);
void command_letters_encode(struct buf *out, const struct command_letters *l);
void command_letters_decode(struct reader *r, struct command_letters *l);
void command_sink_encode(struct buf *out, const struct command_sink *s);
void command_sink_decode(struct reader *r, struct command_sink *s);
void command_sink_hold_encode(struct buf *out,
                              const struct command_sink_hold *h);
void command_sink_hold_decode(struct reader *r, struct command_sink_hold *h);
void command_jobs_encode(struct buf *out, const struct command_jobs *j);
void command_jobs_decode(struct reader *r, struct command_jobs *j);
void command_shelve_blocked_encode(struct buf *out,
                                   const struct command_shelve_blocked *s);
void command_shelve_blocked_decode(struct reader *r,
                                   struct command_shelve_blocked *s);
void command_set_aside_encode(struct buf *out, const struct bytes *items);
void command_set_aside_decode(struct reader *r, struct bytes *items);

#endif
