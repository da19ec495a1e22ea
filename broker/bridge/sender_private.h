/* Shared by sender.c (storage and sending), sender_retry.c (failures) and
 * sender_hold.c. */
#ifndef BROKER_BRIDGE_SENDER_PRIVATE_H
#define BROKER_BRIDGE_SENDER_PRIVATE_H

#include "broker/bridge/sender.h"

/* So many messages after a topic's first take turns as its probe. */
#define SENDER_PROBES 8U
/* While other topics pass, a refused message is given up after this time. The
 * long one applies if its destination may just be full. */
#define PATIENCE_SHORT_MS 30000U
#define PATIENCE_LONG_MS  3600000U

enum topic_state { TOPIC_FLOWING, TOPIC_BLOCKED, TOPIC_RECOVERING };

enum refusal_kind {
    REFUSAL_REJECTED,
    REFUSAL_NO_ROOM,
    REFUSAL_CLOSED, /* or not answered */
};

/* It exists while it has transfers, or does not flow. */
struct sender_topic {
    uint64_t key;
    enum topic_state state;
    struct list link; /* in sender.blocked or sender.recovering */
    struct list transfers;
    size_t count, bytes;
    unsigned in_flight, leaving, unsourced;
    unsigned window; /* while it recovers */

    /* Since it last became blocked. */
    enum refusal_kind refusal;
    const char *error;
    unsigned failures; /* 0: it only resembles topics that fail */
    unsigned probes;
    bool probes_next;
    uint64_t since_ms, due_ms;
    uint64_t accepted;      /* sender.accepted at the last failure */
    bool others_pass;       /* between its last two failures */
    struct transfer *retry; /* in flight, or NULL */
    uint64_t retry_ms;      /* when that was sent */
};

static inline struct transfer *transfer_at(const struct list *in_topic)
{
    return container_of(in_topic, struct transfer, in_topic);
}

/* ---- sender.c */

void sender_set_state(struct sender *s, struct sender_topic *topic,
                      enum topic_state state);
/* Lets the topic flow, and frees it if it is empty. */
void sender_release(struct sender *s, struct sender_topic *topic);
/* Is there room for one more in flight? It counts towards the rate. */
bool sender_may_send(struct sender *s);
/* Returns false if the transfer has ended instead. */
bool sender_send(struct sender *s, struct transfer *t);
/* These two free the topic if it flows and becomes empty. */
void sender_end(struct sender *s, struct transfer *t, enum transfer_end end);
void sender_give_up(struct sender *s, struct transfer *t, const char *error);

/* ---- sender_retry.c */

/* Blocks a flowing topic that resembles those that close the connection. */
bool retry_anticipate(struct sender *s, const struct transfer *t);
/* For a transfer that has just left the flight. */
void retry_note_accepted(struct sender *s, struct transfer *t, bool was_retry);
void retry_note_refused(struct sender *s, struct transfer *t, bool was_retry,
                        enum refusal_kind kind, const char *error);
/* Sends for the topics that do not flow. */
void retry_step(struct sender *s);

#endif
