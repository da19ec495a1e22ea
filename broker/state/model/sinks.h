/* Sinks in the state machine. A sink is a setting, SINK_SETTING + name, which
 * declares the group `$share/$sink.NAME/FILTER`. That group assigns nothing to
 * members. The leader reads its waiting entries, and proposes COMMAND_SINK for
 * those that the destination has confirmed or rejected. So a failover changes
 * no entry. Failing messages that crowd the head move to side lanes: see
 * broker/state/backlog/sink_hold.h.
 *
 * When a sink is deleted, its backlog becomes dead letters. All of this needs
 * machine level SINK_LEVEL. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_SINKS_H
#define BROKER_STATE_MODEL_SINKS_H

#include "broker/state/model/events.h"

#define SINK_SETTING      "sink/"
#define SINK_GROUP_PREFIX "$sink."
#define SINKS_MAX         64u
#define SINK_NAME_MAX     64u   /* bytes */
#define SINK_FILTER_MAX   1024u /* bytes */

/* The value of the setting. COMMAND_SETTING is ignored if the record or the
 * name is invalid, if it changes the filter, or if it exceeds SINKS_MAX. */
struct sink_record {
    bool paused;
    bool from_file; /* a configuration file has set it, and may change it */
    struct bytes filter;
    struct bytes options; /* JSON, with secrets; opaque to the machine */
    struct bytes tenant;  /* empty: none; otherwise it needs machine level 4 */
};
void sink_record_encode(struct buf *out, const struct sink_record *record);
/* The views point into `value`. False if it is empty or malformed. */
bool sink_record_decode(struct sink_record *out, struct bytes value);

/* 1 to SINK_NAME_MAX letters, digits, '_', '.' or '-'. */
bool sink_name_valid(struct bytes name);
/* A topic filter of at most SINK_FILTER_MAX bytes whose messages take the log:
 * not under $SYS, $share, $queue or $delayed. */
bool sink_filter_valid(struct bytes filter);
/* Appends the subscription of the sink's group. */
void sink_subscription(struct buf *out, struct bytes name, struct bytes filter);
/* Appends the COMMAND_SETTING that stores a sink; NULL deletes it. */
void sink_propose_record(struct buf *out, struct bytes name,
                         const struct sink_record *record);

/* False if there is no such sink. The views last until the next apply. */
bool sink_find(const struct machine *m, struct bytes name,
               struct sink_record *out);
/* NULL if there is no such sink. */
const struct group *sink_group(const struct machine *m, struct bytes name);
/* Visits the sinks in order of name. */
typedef void sink_visit_fn(void *ctx, struct bytes name,
                           const struct sink_record *record);
void sink_each(const struct machine *m, sink_visit_fn *fn, void *ctx);
/* Does the group's name have the form of a sink's, whether that exists or not?
 */
bool sink_reserves_group(const struct machine *m, struct bytes group);
/* Is this the group of an existing sink? */
bool sink_owns_group(const struct machine *m, struct bytes group,
                     struct bytes filter);
/* The tenant of the sink that has this group; empty if there is none. */
struct bytes sink_tenant(const struct machine *m, struct bytes group);
/* False if the setting is not a sink's. */
bool sink_name_of_setting(struct bytes setting, struct bytes *name);
/* Changes whenever a sink's setting does. It is not replicated. */
uint64_t sink_generation(const struct machine *m);

/* An ordered sink keeps the order of the messages that have the same key: the
 * topic, or the client id of a presence event. The result is stored, so it must
 * never change. */
uint64_t sink_order_key(const struct message *msg);

/* Visits the group's entries in memory whose ids are above `after`, oldest
 * first, until `fn` returns false. */
void sink_entries(const struct group *g, uint64_t after,
                  bool (*fn)(void *ctx, const struct group_entry *e),
                  void *ctx);

#endif
