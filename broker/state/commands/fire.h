/* What other handlers need of delayed messages. Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_FIRE_H
#define BROKER_STATE_COMMANDS_FIRE_H

#include "broker/state/ground/delayed.h"
#include "broker/state/model/events.h"

/* A delayed PUBLISH: takes it in, or takes back the one that it names. `result`
 * has its new id and gets the reason. False when it is to be published now. */
bool machine_publish_later(struct machine *m, const struct command_publish *p,
                           struct machine_result *result);
/* What it counts of MACHINE_FIRE_BYTES. */
static inline size_t machine_fire_cost(const struct delayed_view *v)
{
    const struct message_parts *p = &v->message;
    return sizeof(struct message) + p->topic.len + p->properties.len +
           p->payload.len;
}
/* For a message that is due when it is published, and has this id: records that
 * it fires, and returns its tag (broker/mqtt/timer_tag.h) in `tag`. */
struct bytes machine_fire_at_once(struct machine *m,
                                  const struct command_publish *p, uint64_t id,
                                  uint8_t *tag);
/* Removes a delayed message. The reason is for the history. It may be NULL, and
 * so may the command that asks for this. */
void machine_cancel_delayed(struct machine *m, const struct delayed_view *v,
                            const char *reason,
                            const struct command_publish *by);
/* The same for the delayed-cancel of a step. */
void machine_settle_delayed(struct machine *m, const struct delayed_view *v,
                            const struct command_publish *step);
/* For the history: the step was refused because its time-out is not pending. */
void machine_note_late_payment(struct machine *m,
                               const struct command_publish *step);
/* For a message that was due when it was published, and has been routed. */
void machine_fired_at_once(struct machine *m, const struct command_publish *p);

/* The login that a delayed or retained message is charged to. */
struct holder_id machine_publisher_of(const struct machine *m,
                                      const struct command_publish *p);

#endif
