/* Encodes and decodes the bodies of the commands that work on backlogs: REFILL,
 * LETTERS and SINK. A malformed body fails the reader. Private to command.c. */
#ifndef BROKER_STATE_GROUND_COMMAND_BACKLOG_H
#define BROKER_STATE_GROUND_COMMAND_BACKLOG_H

#include "broker/state/ground/command.h"

void command_refill_encode(struct buf *out, const struct command_refill *f);
void command_refill_decode(struct reader *r, struct command_refill *f);
void command_letters_encode(struct buf *out, const struct command_letters *l);
void command_letters_decode(struct reader *r, struct command_letters *l);
void command_sink_encode(struct buf *out, const struct command_sink *s);
void command_sink_decode(struct reader *r, struct command_sink *s);

#endif
