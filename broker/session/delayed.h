/* The schedule of a delayed message, as the node that receives it prepares it
 * for the log. Owner: the session's worker, unless stated otherwise. */
#ifndef BROKER_SESSION_DELAYED_H
#define BROKER_SESSION_DELAYED_H

#include "broker/mqtt/topic.h"
#include "broker/state/ground/command.h"

struct packet_publish;
struct session;

/* Appends the file of an IANA time zone from $TZDIR or /usr/share/zoneinfo;
 * nothing if there is none. Any thread. */
void delayed_read_zone(struct buf *tzif, struct bytes name);
/* cron_compile() with that file. Any thread. */
const char *delayed_compile_cron(struct buf *out, struct bytes expression,
                                 struct bytes zone, uint64_t now_ms);

/* Adds the user properties to `t` and compiles its cron schedule, if it has
 * one. False if they or the due time are invalid: host_state.refusal then says
 * why, and the cause is logged. */
bool delayed_parse(struct session *s, struct topic_publish *t,
                   const struct packet_publish *p);
/* Fills in the schedule that delayed_parse() has just accepted. */
void delayed_describe(const struct session *s, const struct topic_publish *t,
                      struct command_publish *c);

#endif
