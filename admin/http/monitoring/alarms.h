/* What is wrong with this node: which alarms are active, and which were. States
 * and time come from outside: whoever looks says alarms_see() for each thing
 * that is wrong now, then alarms_settle(). What is seen at ALARM_LOOKS looks in
 * a row becomes active, what is not seen at as many is over: nothing flickers.
 * ALARM_CLUSTER_SLOW becomes active at the first look.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_ALARMS_H
#define ADMIN_HTTP_ALARMS_H

#include "base/bytes.h"
#include "base/list.h"

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define ALARM_LOOKS       3u
#define ALARMS_MAX        256u /* at one time; more are not noted */
#define ALARMS_MAX_BEFORE 500u /* that are over; the oldest goes first */

enum alarm_kind {
    ALARM_NO_QUORUM,
    ALARM_NODE_DOWN,
    ALARM_DISK_LOW,
    ALARM_DISK_FULL,
    ALARM_SNAPSHOT_SPACE,
    ALARM_CERTIFICATE,
    ALARM_MEMORY,
    ALARM_FILES,
    ALARM_DROPS,
    ALARM_CLOCK,
    ALARM_CLUSTER_CONFLICT,
    ALARM_MEMORY_FULL,
    ALARM_BACKLOG,
    ALARM_GROUP_STALLED,
    ALARM_GROUP_ENDED,
    ALARM_GROUP_FULL,
    ALARM_GROUP_LIMIT,
    ALARM_GROUP_NO_STREAM,
    ALARM_GROUP_QOS0,
    ALARM_QOS2_UNCONFIRMED,
    ALARM_AUTHENTICATION,
    ALARM_SINK_FAILING,
    ALARM_SINK_REJECTING,
    ALARM_NODE_DEGRADED,
    ALARM_LINK_DOWN,
    ALARM_CLUSTER_SLOW,
    ALARM_DELAYED_FULL,
    ALARM_CONSUMER_SILENT,
    ALARM_BLOCKED_KEYS,
    ALARM_DEDUP_HIGH,
    ALARM_ENDED_HORIZON,
    ALARM_TIMEOUT_OWNER,
    ALARM_CLOCK_JUMP,
    ALARM_FROZEN,
    ALARM_DEAD_LETTERS,
    ALARM_LETTERS_AT_RISK,
    ALARM_DELAYED_HELD,
    ALARM_DATA_FAULT,
    ALARM_TENANT_FULL,
    ALARM_HISTORY_FLOODED,
    ALARM_UNENFORCED,
    ALARM_USAGE_MISTAKE,
    ALARM_BRIDGE_STALLED,
    ALARM_KINDS
};
/* "no_quorum" … */
const char *alarm_kind_name(enum alarm_kind kind);

struct alarm {
    struct list link;
    enum alarm_kind kind;
    char *name;       /* the kind's, or "kind/subject" */
    char *message;    /* for people; as of the last look */
    uint64_t from_ms; /* UNIX time when it was seen first */
    uint64_t to_ms;   /* … when it was over; 0: it is not */
    bool active;
    bool seen;        /* since the last look was over */
    unsigned against; /* looks in a row that found it otherwise than `active` */
};

/* Called when an alarm has become active, and when it is over. */
typedef void alarm_told_fn(void *ctx, const struct alarm *a);

struct alarms;
struct alarms *alarms_create(alarm_told_fn *told, void *ctx);
void alarms_destroy(struct alarms *all);

/* `subject` tells several of a kind apart; NULL: there is one. Control and
 * bidirectional characters in it and in the message are escaped. */
void alarms_see(struct alarms *all, enum alarm_kind kind, const char *subject,
                const char *fmt, ...) __attribute__((format(printf, 4, 5)));
void alarms_settle(struct alarms *all, uint64_t now_ms);

/* How many of a kind are active. */
size_t alarms_active(const struct alarms *all, enum alarm_kind kind);
/* Those that are active, or those that are over; the latest first. In EMQX's
 * names, without the node's. */
json_t *alarms_json(const struct alarms *all, bool active, uint64_t now_ms);
/* One of them. */
json_t *alarm_json(const struct alarm *a, uint64_t now_ms);
/* Forgets those that are over. */
void alarms_forget(struct alarms *all);

/* Rises when an alarm begins or ends, and when the history is cleared. */
uint64_t alarms_revision(const struct alarms *all);
/* Appends the history. Active alarms are stored as if they ended at `now_ms`,
 * because a node that restarts raises them again. */
void alarms_encode(const struct alarms *all, uint64_t now_ms, struct buf *out);
/* Adds stored alarms to the history. False if the data is malformed. */
bool alarms_decode(struct alarms *all, struct bytes data);

#endif
