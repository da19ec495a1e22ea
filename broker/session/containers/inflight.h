/* Packet ids in use in one direction of one session, with what each stands
 * for: a small open-addressed table keyed by the id. Ids run in order, so the
 * first probe nearly always hits.
 * Private to broker/session. Owner: the session's worker. Limit: 65,535. */
#ifndef BROKER_SESSION_CONTAINERS_INFLIGHT_H
#define BROKER_SESSION_CONTAINERS_INFLIGHT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct held_job;
struct message;

enum inflight_state {
    /* outgoing: what the client owes */
    INFLIGHT_PUBACK = 1,
    INFLIGHT_PUBREC,
    INFLIGHT_COMMITTING, /* PUBREC came; PUBREL follows its commit */
    INFLIGHT_PUBCOMP,
    /* incoming QoS 2 */
    INFLIGHT_ACCEPTING, /* PUBREC not sent yet */
    INFLIGHT_RECORDED,  /* PUBREC sent, PUBREL not seen */
    INFLIGHT_RELEASING, /* PUBREL is on its way through the log */
};

enum inflight_kind {
    INFLIGHT_PLAIN,   /* nothing has to be kept */
    INFLIGHT_DURABLE, /* seq: of the machine */
    INFLIGHT_SHARED,  /* shared: owned; timed by the state machine */
    INFLIGHT_JOB,     /* job: see flow/jobs.h */
};

/* A message that a member of a group has and others may have to take over. */
struct inflight_shared {
    struct message *message; /* a reference; NULL once it is revoked */
    uint64_t group;
    uint64_t entry; /* of a durable group; 0: transient group */
};
struct inflight_shared *shared_create(struct message *m, uint64_t group,
                                      uint64_t entry);
void shared_free(struct inflight_shared *sh);

struct inflight_entry {
    union {
        uint64_t seq;
        struct inflight_shared *shared;
        struct held_job *job;
    };
    uint32_t bytes; /* of the payload, of what is sent */
    uint16_t id;    /* 0: free */
    uint8_t state;
    uint8_t kind : 5;
    bool revoked : 1; /* see handback.h */
    /* The rest belongs to send_order.h. */
    bool awaited : 1, skipped : 1;
    uint16_t older, newer;
    union {
        uint32_t passes;    /* while it is awaited */
        uint32_t skipped_s; /* since when it is skipped */
    };
};

/* Zero-initialised is empty and valid. */
struct inflight {
    struct inflight_entry *slots;
    uint32_t cap; /* power of two or 0 */
    uint32_t count;
    uint32_t displaced; /* entries not where their id says */
    uint8_t shift;      /* the next table has 2^shift times the minimum size */
    bool grew;          /* this table has had to grow */
};

static inline struct inflight_entry *inflight_find(const struct inflight *t,
                                                   uint16_t id)
{
    if (t->count == 0) {
        return NULL;
    }
    uint32_t mask = t->cap - 1;
    if (t->displaced == 0) {
        struct inflight_entry *e = &t->slots[id & mask];
        return e->id == id && id != 0 ? e : NULL;
    }
    for (uint32_t i = id & mask; t->slots[i].id != 0; i = (i + 1) & mask) {
        if (t->slots[i].id == id) {
            return &t->slots[i];
        }
    }
    return NULL;
}

struct inflight_entry *inflight_add_slow(struct inflight *t, uint16_t id);
/* Adds an id that is not there (id > 0); the entry is zeroed but for the id and
 * valid until the next add or remove. */
static inline struct inflight_entry *inflight_add(struct inflight *t,
                                                  uint16_t id)
{
    if (t->count + t->count / 4 < t->cap) {
        struct inflight_entry *e = &t->slots[id & (t->cap - 1)];
        if (e->id == 0) {
            *e = (struct inflight_entry){.id = id};
            t->count++;
            return e;
        }
    }
    return inflight_add_slow(t, id);
}
void inflight_remove_slow(struct inflight *t, struct inflight_entry *e);
static inline void inflight_remove(struct inflight *t, struct inflight_entry *e)
{
    if (t->count > 1 && t->displaced == 0 && e->id != 0) {
        e->id = 0;
        t->count--;
    } else {
        inflight_remove_slow(t, e);
    }
}
/* Iterates: start with *cursor = 0; NULL at the end. No change meanwhile. */
struct inflight_entry *inflight_next(const struct inflight *t,
                                     uint32_t *cursor);
/* Frees the table; what entries own is the caller's to release before. */
void inflight_close(struct inflight *t);

#endif
