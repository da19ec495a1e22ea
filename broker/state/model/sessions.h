/* The registry: one struct session per client id that is known, transient or
 * durable, found by id, by client id and by the node that it is attached to.
 *
 * Durable = created with an expiry > 0; it stays so until it ends. A session is
 * *attached* to (node, incarnation, conn) from its OPEN until its CLOSED or the
 * settling of that incarnation; it is *online* while that incarnation is live.
 * Private to broker/state/. */
#ifndef BROKER_STATE_MODEL_SESSIONS_H
#define BROKER_STATE_MODEL_SESSIONS_H

#include "base/hashmap.h"
#include "base/list.h"
#include "base/wheel.h"
#include "broker/state/ground/command.h"
#include "broker/state/ground/store/pairs.h"
#include "broker/state/ground/store/rows.h"
#include "broker/state/model/queue.h"
#include "broker/state/quota/session_charge.h"

struct machine;
struct machine_client;
struct machine_owner;

/* An OPEN that waits until the present owner has let go. */
struct pending_open {
    uint64_t node, incarnation, conn;
    uint64_t session_id, will_id; /* given at the OPEN's log position */
    struct buf command;           /* the OPEN, encoded */
};

/* In which of the machine's wheels a durable session is. */
enum session_wheel {
    SESSION_IN_NONE,
    SESSION_IN_TIMERS,  /* offline: its end, or its will, is due */
    SESSION_IN_READY,   /* online: REPLAY commands go on with it */
    SESSION_IN_GARBAGE, /* ended: REPLAY commands free its rows */
};

/* What only a durable session has. */
struct durable {
    struct session *session;
    struct queue queue;
    struct list subscriptions; /* struct subscription.link, by id */
    size_t subscription_count;
    uint64_t subscription_bytes; /* sum of subscription_price() */
    struct list replays; /* struct replay.link, by id */
    struct wheel_item timer;
    enum session_wheel wheel; /* where `timer` is */
    uint64_t end_ms;          /* while offline; MACHINE_NEVER */
    uint64_t will_due_ms;     /* 0: no will is scheduled */
    uint16_t *received;       /* inbound QoS 2 ids, sorted */
    size_t received_count, received_cap;
};

/* What a session keeps as text. */
enum session_text {
    SESSION_CLIENT_ID,
    SESSION_USERNAME,
    SESSION_PEER,
    SESSION_LISTENER,
    SESSION_TEXTS
};

struct session {
    struct row row;           /* key: id of this instance */
    struct hashmap_node name; /* in sessions.by_name unless ended */
    struct list all;          /* in sessions.all, by id */
    struct list node_link;    /* its node's sessions, while attached */
    struct list memberships;  /* struct group_member.session_link, by id */
    struct durable *durable;  /* NULL: transient */
    struct pending_open *pending;
    struct session_charge charge;
    struct body *will; /* NULL: none */
    uint64_t incarnation, conn;
    uint64_t attached;        /* rises with each attachment */
    uint64_t queue_bytes_max; /* 0: no limit */
    uint64_t created_ms, connected_ms, disconnected_ms;
    uint32_t expiry_s, receive_max;
    uint32_t queue_max; /* 0: no limit */
    uint32_t membership_count;
    uint32_t will_delay_s, will_expiry_s;
    uint16_t keep_alive, port;
    uint8_t node; /* attached to; 0: offline */
    uint8_t version;
    bool clean_start;
    bool named;      /* in sessions.by_name */
    bool ended;      /* only its rows are left, freed in slices */
    bool subscribes; /* a volatile one, whose SUBSCRIBE goes to the log */
    bool external_login; /* see struct command_open */
    bool name_checked;   /* likewise */
    bool excused; /* from CLOSED until session_detach(): see command_closed */
    bool gives_up_jobs; /* likewise: no claim may keep them */
    bool announced; /* no sink missed this connection's connected event */
    bool lost_stream : 1; /* one that it read was deleted while it was offline */
    bool before_mark : 1; /* see session_mark.h */
    uint32_t text_len[SESSION_TEXTS];
    uint8_t *text; /* one after the other */
};

struct sessions {
    struct u64map by_id;
    struct hashmap by_name;
    struct pairs by_user;     /* see session_users.h */
    struct list all;          /* logged ones by id, then volatile ones */
    struct list *last_logged; /* where the next logged one goes behind */
    struct session_mark {
        struct list *last; /* in `all`: the last link before the mark */
        uint64_t rank;     /* subscriptions before the mark */
    } mark;
    uint64_t count, online, durable;
    uint64_t volatile_named; /* in by_name, but not in the log */
};

void sessions_init(struct sessions *ss);
/* Frees all sessions with what they own, without effects. */
void sessions_close(struct machine *m);

/* A view. */
struct bytes session_text(const struct session *s, enum session_text which);
/* Views, for an event. */
struct machine_client session_as_client(const struct session *s);

struct session *session_by_id(const struct machine *m, uint64_t id);
struct session *session_by_name(const struct machine *m, struct bytes name);

/* A new session under `id`, not attached. Volatile when the id says so. */
struct session *session_register(struct machine *m, uint64_t id, bool durable,
                                 struct bytes client_id);
/* Takes over the client's values (not the will). */
void session_set(struct machine *m, struct session *s,
                 const struct command_open *o);
void session_attach(struct machine *m, struct session *s,
                    const struct machine_owner *owner);
/* Members of groups go offline, then the session; its timer is not set. */
void session_detach(struct machine *m, struct session *s);
/* subs.c: the parts of session_detach() and session_sweep() for groups. */
void memberships_disconnect(struct machine *m, struct session *s,
                            bool may_claim);
/* The only way to change `membership_count` of a running machine. */
void memberships_count(struct machine *m, struct session *s, int change);
void memberships_end(struct machine *m, struct session *s);
/* Its member stays in the group, and awaits a claim: see claims.h. */
void session_release_member(struct machine *m, struct session *s,
                            struct group_member *gm);
/* A view of the client id for a member's `session`, also if that member is
 * absent. Empty if the session or the absent member is gone. */
struct bytes consumer_client_id(const struct machine *m, uint64_t session);
/* Offline: puts it into timers as end_ms and will_due_ms want it. */
void session_schedule(struct machine *m, struct session *s);
/* Out of whichever wheel it is in. */
void session_unschedule(struct machine *m, struct session *s);
/* Attached: puts it into `ready` or takes it out: there is work for REPLAY
 * while it is online and has a replay but nothing waiting, or has more expired
 * messages than one command drops. */
void session_review(struct machine *m, struct session *s);
/* The session (not attached) is over: memberships end, rows go at once or, if
 * they are many, in slices. It has no will: see session_unregister(). */
void session_remove(struct machine *m, struct session *s);
/* Frees at most `max` rows of an ended session and adds their number to *done;
 * true when it is gone. */
bool session_sweep(struct machine *m, struct session *s, size_t max,
                   size_t *done);
/* Before each change of what the row holds. */
void session_touch(struct machine *m, struct session *s);
/* A volatile session is written down from now on. */
void session_promote(struct machine *m, struct session *s);
void pending_free(struct session *s);

/* Would one more client id be beyond clients_max? What the log says must not
 * depend on sessions that are not in it: with `all` false these do not count.
 */
bool sessions_full(const struct machine *m, bool all);

bool session_volatile(const struct session *s);
bool session_online(const struct machine *m, const struct session *s);
/* Online and not about to change its owner: deliveries go out. */
bool session_served(const struct machine *m, const struct session *s);
/* Is (node, incarnation, conn) its owner at this log position? */
bool session_owned_by(const struct machine *m, const struct session *s,
                      const struct machine_owner *owner);

/* Inbound QoS 2 packet ids. */
bool session_received(const struct session *s, uint16_t id);
void session_received_add(struct machine *m, struct session *s, uint16_t id);
/* False when it was not there. */
bool session_received_remove(struct machine *m, struct session *s, uint16_t id);

void session_row_encode(void *ctx, const struct row *row, struct buf *out);
int session_load(struct machine *m, uint64_t id, struct bytes value);

#endif
