/* Prepares an atomic step for the log. Any thread. */
#ifndef BROKER_SESSION_STEP_H
#define BROKER_SESSION_STEP_H

#include "broker/mqtt/step.h"
#include "broker/state/ground/command.h"
#include "broker/state/ground/delayed_owners.h"

/* Turns a PUBLISH, whose topic is set, into a STEP of this user. `step` is not
 * empty and has passed step_check(). The command points into the arguments. */
void step_describe(struct command *c, const struct step *step,
                   struct delayed_owner user);

#endif
