/* What is wrong with this node: which alarms are active, and which were. States
 * and time come from outside: whoever looks says alarms_see() with all
 * that is wrong now, then alarms_settle(). What is seen at ALARM_LOOKS looks in
 * a row becomes active, what is not seen at as many is over: nothing flickers.
 * The exceptions are in findings/kinds.h.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_ALARMS_H
#define ADMIN_HTTP_ALARMS_H

#include "admin/http/monitoring/findings/finding.h"
#include "base/list.h"

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define ALARM_LOOKS       3u
#define ALARMS_MAX_BEFORE 500u /* that are over; the oldest goes first */

struct alarm {
    struct list link;
    enum alarm_kind kind;
    char *name;         /* the kind's, or "kind/subject" */
    json_t *row;        /* its texts and severity, as of the last look */
    enum severity peak; /* the highest while it was active */
    uint64_t looks;     /* that have seen it, one a second */
    uint64_t from_ms;   /* UNIX time when it was seen first */
    uint64_t to_ms;     /* … when it was over; 0: it is not */
    bool active;
    bool seen;        /* since the last look was over */
    unsigned against; /* looks in a row that found it otherwise than `active` */
};

/* Called when an alarm has become active or more severe than before, and when
 * it is over. */
typedef void alarm_told_fn(void *ctx, const struct alarm *a);

struct alarms;
struct alarms *alarms_create(alarm_told_fn *told, void *ctx);
void alarms_destroy(struct alarms *all);

void alarms_see(struct alarms *all, const struct findings *found);
void alarms_settle(struct alarms *all, uint64_t now_ms);

/* How many of a kind and severity are active. */
size_t alarms_active(const struct alarms *all, enum alarm_kind kind,
                     enum severity severity);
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
