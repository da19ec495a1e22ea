/* Bridges in the state machine. A bridge is a session, and a setting that the
 * leader maintains for it. From BRIDGE_LEVEL on, apply reads that setting's
 * name, flags and session. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_BRIDGES_H
#define BROKER_STATE_MODEL_BRIDGES_H

#include "broker/state/model/events.h"

#define BRIDGE_SETTING      "bridge/"
#define BRIDGE_SETTING_SIZE (sizeof BRIDGE_SETTING + 16)

struct id_set;
struct session;

struct bridge_record {
    bool absent;  /* it is not connected to its remote broker */
    bool refused; /* that broker accepts no message */
    struct bytes local_id, name;
    struct bytes state_topic; /* may be empty */
    struct bytes filters;     /* of bridge_filter_encode() */
    /* Likewise: deleted retained topics, each with its position as the mark. */
    struct bytes deletions;
    /* Likewise: the outgoing filters at the last connect. The mark is a digest
     * of the remote filter that has their retained values, or 0 if none has. */
    struct bytes destinations;
    uint64_t session; /* the id of its local session, which may be unlogged */
    /* Of bridge_filter_encode(): the outgoing filters of QoS 1. Their messages
     * have entered the backlog since the message id in the mark. */
    struct bytes queued;
};

struct bridge_filter {
    bool is_remote;
    struct bytes text;
    /* Local: the remote broker has the retained messages up to this message id.
     * Remote: 1 more than the QoS that was subscribed, or 0 before that. */
    uint64_t mark;
};
void bridge_filter_encode(struct buf *out, const struct bridge_filter *f);
/* False at the end, or if the rest is malformed. */
bool bridge_filter_next(struct reader *list, struct bridge_filter *out);
/* Looks for `is_remote` and `text`, and sets `mark` if it returns true. */
bool bridge_filter_find(struct bytes list, struct bridge_filter *f);

/* Returns a view of `out`. */
struct bytes bridge_setting_name(char out[BRIDGE_SETTING_SIZE],
                                 struct bytes local_id);
void bridge_record_encode(struct buf *out, const struct bridge_record *record);
/* The views last until the next apply. *out is zero if there is no record. */
bool bridge_find(const struct machine *m, struct bytes local_id,
                 struct bridge_record *out);
typedef void bridge_visit_fn(void *ctx, const struct bridge_record *record);
void bridge_each(const struct machine *m, bridge_visit_fn *fn, void *ctx);

/* Is it the session of a bridge? */
bool bridge_has_session(const struct session *s);
/* Is it the session of a bridge that forwards nothing now? At a bound, it then
 * counts as offline. */
bool bridge_is_cut_off(const struct machine *m, const struct session *s);

/* Appends `$share/$bridge.NAME/#`, the name of a bridge's dead letters. */
void bridge_letters_name(struct buf *out, struct bytes bridge);
bool bridge_owns_letters(const struct machine *m, struct bytes list);

/* All zero if there is no such persistent session. */
struct bridge_backlog {
    uint64_t messages, bytes; /* including those in flight */
    uint64_t waiting;         /* for the window, in topics that are not held */
    uint64_t held_topics, held_messages;
    bool has_lanes; /* further topics can be held */
};
struct bridge_backlog bridge_backlog_of(const struct machine *m,
                                        uint64_t session);

/* The session of the bridge's stored incoming messages (routing/incoming.h), or
 * NULL. The first function appends its client ID. */
void bridge_incoming_id(struct buf *out, struct bytes local_id);
struct session *bridge_incoming_session(const struct machine *m,
                                        struct bytes local_id);
/* The inverse: a view of the local client ID of that session's bridge. */
struct bytes bridge_of_incoming(const struct session *s);
/* All zero without that session. The views last until the next apply. */
struct bridge_incoming {
    struct bytes client_id;
    uint64_t messages, bytes, topics;
    uint64_t expired;
    /* The message that has been refused longest. */
    uint64_t refused_ms; /* cluster time; 0: none */
    struct bytes topic;
    uint32_t payload_len;
};
struct bridge_incoming bridge_incoming_of(const struct machine *m,
                                          struct bytes local_id);
/* Of all bridges, and linear in their number. */
struct bridge_incoming_totals {
    uint64_t sessions, messages;
};
struct bridge_incoming_totals bridge_incoming_totals(const struct machine *m);

/* Adds the packet ids whose acknowledgement would complete a message. That
 * includes jobs that have timed out. */
void bridge_add_in_flight(const struct machine *m, uint64_t session,
                          struct id_set *ids);
/* No stored message has a higher id. */
uint64_t bridge_position(const struct machine *m);

#endif
