/* Shared groups on their way from the cluster thread: copied there into a
 * buffer, shown as JSON here. */
#ifndef ADMIN_HTTP_GROUP_ROW_H
#define ADMIN_HTTP_GROUP_ROW_H

#include "admin/json/reply.h"
#include "broker/state/ground/groups/groups.h"

/* Texts point into the reader's input. */
struct group_row {
    struct bytes name, filter;
    bool durable;
    enum count_bound bound; /* of `waiting` */
    struct share_policy policy;
    uint64_t members, online;
    uint64_t waiting, bytes, inflight;
    uint64_t retrying;  /* of the waiting ones, those in a back-off */
    uint64_t oldest_ms; /* cluster time of the oldest unfinished; 0: none */
    uint64_t ends_ms;   /* cluster time at which its wait ends; 0: none */
    bool ending;        /* it only disposes of its backlog */
    enum wait_reason wait_reason;
    struct lost_job lost_job; /* its id is 0 if none is reported */
    struct group_counts counts;
};

/* Appends the group's numbers and texts. */
void group_row_put(struct buf *out, const struct group *g);
/* False at the end. */
bool group_row_next(struct reader *r, struct group_row *out);

/* "$share/name/filter" or "$queue/filter". */
void group_row_subscription(struct buf *out, const struct group_row *row);
json_t *group_row_json(const struct group_row *row, uint64_t now_ms);

/* Sets the field that says how to read a count, unless that is exact. */
void count_bound_set(json_t *o, const char *name, enum count_bound bound);

/* The words of share.h as an object, numbers and booleans as such; and back:
 * NULL, or the name of a member that is neither text, number nor boolean, or
 * holds a blank. */
json_t *group_policy_json(const struct share_policy *p);
/* The same, with a default durability spelled out. A client that sends the
 * result back as a policy would otherwise move the group into memory. */
json_t *group_effective_policy_json(const struct share_policy *p, bool durable);
json_t *group_words_json(struct bytes words);
const char *group_words_of_json(struct buf *out, const json_t *object);
/* Removes the fields that need a higher cluster level than `level` and have
 * their default values. A caller can then send back the policy that it read. */
void group_policy_strip_defaults(json_t *object, unsigned level);

#endif
