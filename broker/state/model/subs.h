/* Who wants what: one struct filter per topic filter in use, with the
 * subscriptions of durable sessions (by session), the interest of nodes, and
 * the groups on it. Private to broker/state/. */
#ifndef BROKER_STATE_MODEL_SUBS_H
#define BROKER_STATE_MODEL_SUBS_H

#include "base/list.h"
#include "broker/filter/index.h"
#include "broker/state/ground/command.h"
#include "broker/state/ground/retained.h"
#include "broker/state/ground/store/ordered.h"
#include "broker/state/ground/store/rows.h"

struct group;
struct machine;
struct session;

/* The value of a node of the filter index. */
struct filter {
    struct filter_node *node;
    const struct filter_index *index; /* that node is in */
    struct ordered subs;              /* by session id */
    uint64_t *groups;                 /* ids; the resting ones come first */
    struct list interests;            /* struct interest.filter_link */
    uint32_t group_count, group_cap;
    uint32_t resting_count; /* see filter_group_rests() */
    uint32_t durable;  /* subscriptions granted QoS >= 1 */
    bool told_durable; /* what route() said last */
    uint64_t told_nodes;
    uint64_t nodes;     /* interested nodes, bits */
    uint64_t oldest_id; /* caches filter_oldest_id(); 0: unknown */
};

/* Retained messages that are still to be queued for a new subscription. */
struct replay {
    struct list link; /* the session's, by id */
    uint64_t id;      /* messages set later were delivered when they came */
    struct subscription *sub;
    struct retained_cursor cursor;
};

struct subscription {
    struct row row;   /* key: id */
    struct list link; /* its session's, by id */
    struct session *session;
    struct filter *filter;
    struct replay *replay; /* NULL: none is pending */
    uint32_t subscription_id;
    uint8_t qos;
    uint8_t retain_handling;
    bool no_local, retain_as_published;
    bool exempt; /* as in struct command_filter */
};

/* The connections of (node, incarnation) want a filter. */
struct interest {
    struct row row; /* key: id */
    struct list node_link;
    struct list filter_link;
    struct filter *filter;
    uint64_t node, incarnation;
};

/* Where a listing of one session's subscriptions has paused. */
struct subscription_mark {
    const struct subscription *sub; /* NULL: none */
    uint64_t rank;                  /* in its session's list */
};
#define SUBSCRIPTION_MARKS 16u

struct subs {
    struct filter_index *index;
    uint64_t subscriptions; /* of durable sessions */
    uint64_t by_qos[3];     /* of those */
    uint64_t routes;        /* filters with a route told */
    /* By session id, modulo their number. Not replicated. */
    struct subscription_mark marks[SUBSCRIPTION_MARKS];
};

void subs_init(struct subs *subs);
/* Frees filters and interests; the subscriptions are the sessions'. */
void subs_close(struct machine *m);

struct filter *filter_find(const struct machine *m, struct bytes text);
struct filter *filter_make(struct machine *m, struct bytes text);
struct bytes filter_text(const struct filter *f);
/* After a change: emits route() if it differs, forgets an unused filter. */
void filter_changed(struct machine *m, struct filter *f);
/* The second time changes nothing. */
void filter_group_add(struct filter *f, struct group *g);
/* Is it a group that ordinary messages need not visit? There can be thousands
 * of these for one topic. */
bool filter_group_rests(const struct group *g);
/* Call it after each change of the group. */
void filter_group_review(struct filter *f, struct group *g);
void filter_group_remove(struct filter *f, struct group *g);

/* The lowest id of its subscriptions; UINT64_MAX if it has none. It walks them
 * only when that subscription has ended since the last call. */
uint64_t filter_oldest_id(struct filter *f);

/* The first subscription whose session has this id or a higher one. */
struct ordered_pos subscription_seek(const struct filter *f, uint64_t session);
struct subscription *subscription_find(const struct filter *f,
                                       const struct session *s);
/* The one with `rank` others before it in the list of a durable session, which
 * must have it. The search begins where the last one for that session ended. */
const struct subscription *subscription_at(struct subs *subs,
                                           const struct session *s,
                                           uint64_t rank);
struct subscription *subscription_create(struct machine *m, struct session *s,
                                         struct filter *f,
                                         const struct command_filter *options);
void subscription_update(struct machine *m, struct subscription *sub,
                         const struct command_filter *options);
void subscription_remove(struct machine *m, struct subscription *sub);
/* Frees a session's subscriptions without a trace. */
void subscriptions_close(struct session *s);

/* Begins (again) with all retained messages there are now. */
void replay_start(struct machine *m, struct subscription *sub);
void replay_end(struct machine *m, struct subscription *sub);
void replay_free(struct replay *r);

struct interest *interest_find(const struct filter *f, uint64_t node,
                               uint64_t incarnation);
void interest_add(struct machine *m, struct filter *f);
void interest_remove(struct machine *m, struct interest *i);

void subscription_row_encode(void *ctx, const struct row *row, struct buf *out);
int subscription_load(struct machine *m, uint64_t id, struct bytes value);
void interest_row_encode(void *ctx, const struct row *row, struct buf *out);
int interest_load(struct machine *m, uint64_t id, struct bytes value);

#endif
