/* The topic to which a refused message was published. Pure. */
#ifndef BROKER_STATE_GROUND_COMMAND_ADDRESS_H
#define BROKER_STATE_GROUND_COMMAND_ADDRESS_H

#include "broker/state/ground/command.h"

/* The bytes that are kept of that topic. */
#define REFUSAL_ADDRESS_MAX 256U

/* Appends it. A command has only the parsed form of a $delayed topic, so the
 * spelling may differ. */
void command_put_address(struct buf *out, const struct command_publish *p);

#endif
