/* Counts what each user holds of the state. A holder exists while an object
 * refers to it. The counters follow from the rows, and are rebuilt at load.
 *
 * A NULL holder stands for objects without a known user. The holder of a
 * declared tenant includes the counters of its members.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_STORE_HOLDINGS_H
#define BROKER_STATE_GROUND_STORE_HOLDINGS_H

#include "base/bytes.h"

struct holder;
struct holdings;
struct rows;

/* Stored by number. */
enum holder_kind {
    HOLDER_UNKNOWN,
    HOLDER_USER, /* of MQTT; the name is empty for all anonymous clients */
    HOLDER_API,  /* "key:NAME" or "user:NAME" */
    HOLDER_TENANT,
    HOLDER_GROUP, /* a declared group, sink or stream without a tenant */
    HOLDER_KINDS
};

struct holder_id {
    enum holder_kind kind;
    struct bytes name;
};

static inline struct holder_id holder_login(bool api, struct bytes name)
{
    return (struct holder_id){api ? HOLDER_API : HOLDER_USER, name};
}
static inline bool holder_id_equal(struct holder_id a, struct holder_id b)
{
    return a.kind == b.kind && bytes_equal(a.name, b.name);
}
void holder_id_encode(struct buf *out, struct holder_id id);
/* The name is a view. Errors set r->failed. */
struct holder_id holder_id_decode(struct reader *r);

/* The two local counters differ between nodes, so apply must not read them. */
enum holdings_use {
    /* Bytes. */
    USE_LANE_BYTES, /* these two: see lane_meter.h */
    USE_SHARED_BYTES,
    USE_MEMORY, /* estimated, of sessions, subscriptions and groups */
    USE_LOCAL_MEMORY,
    USE_RETAINED_BYTES,
    USE_DELAYED_BYTES,
    /* Counts below 2^32. */
    USE_SESSIONS,
    USE_LOCAL_SESSIONS,
    USE_RETAINED,
    USE_DELAYED,
    USE_KEYS,
    USE_READERS,
    USE_RECEIVERS, /* sessions and groups that can have a backlog */
    USE_LANES,     /* their backlogs on disk */
    HOLDINGS_USES
};

struct holdings_options {
    /* The name of the login's declared tenant; empty if it has none. */
    struct bytes (*tenant_of)(void *ctx, struct holder_id login);
    void *ctx;
    const uint32_t *level; /* the machine's */
};

struct holdings *holdings_create(void);
/* Frees all holders, whatever refers to them. */
void holdings_destroy(struct holdings *hs);
/* The rows own the holdings of their objects. */
struct holdings *rows_holdings(const struct rows *rs);
void holdings_configure(struct holdings *hs,
                        const struct holdings_options *options);
/* May new rows name their holder? That needs feature level 4. */
bool holdings_is_stored(const struct holdings *hs);
/* Call when a tenant's members have changed. Linear in the holders. */
void holdings_regroup(struct holdings *hs);

/* Returns a reference; NULL for HOLDER_UNKNOWN. */
struct holder *holdings_acquire(struct holdings *hs, struct holder_id id);
struct holder *holder_ref(struct holder *h);
/* Take the object's charges back first. */
void holdings_release(struct holdings *hs, struct holder *h);
void holdings_add(struct holdings *hs, struct holder *h, enum holdings_use use,
                  int64_t amount);

/* NULL if it holds nothing. */
struct holder *holdings_find(const struct holdings *hs, struct holder_id id);
/* The name is valid while the holder exists. */
struct holder_id holder_id_of(const struct holder *h);
/* Its declared tenant, or else the holder itself. */
const struct holder *holder_tenant(const struct holder *h);
/* Is `id` this holder, or its declared tenant? False for NULL. */
bool holder_belongs_to(const struct holder *h, struct holder_id id);
uint64_t holdings_use(const struct holdings *hs, const struct holder *h,
                      enum holdings_use use);
uint64_t holdings_total(const struct holdings *hs, enum holdings_use use);
/* Visits the holders in no order: start with *cursor = 0. After a change, a
 * walk may go on, but can skip or repeat holders. */
const struct holder *holdings_next(const struct holdings *hs, size_t *cursor);
/* Covers all replicated counters, so that the state hash does. */
uint64_t holdings_hash(const struct holdings *hs);

/* The rest is not replicated. A login is in use while it has a session, a key,
 * or a message on disk. To have created a group is not enough, because a group
 * can outlive its first consumer by years. */
bool holder_is_in_use(const struct holder *h);
uint64_t holdings_count_in_use(const struct holdings *hs,
                               enum holder_kind kind);
/* New MQTT users are noted without a call. */
void holdings_note_login(struct holdings *hs, uint64_t hash);
/* Do several MQTT users hold something, or has one login followed another since
 * the last call? */
bool holdings_poll_several_logins(struct holdings *hs);

#endif
