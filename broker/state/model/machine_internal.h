/* What the files of the machine share: the struct itself, ids, and the calls
 * between them. Private to broker/state/: users include machine.h.
 *
 *   machine.c      life, the loop over a batch, the live set
 *   open.c         OPEN, CLOSED, KICK: who owns a client id
 *   sessions.c     the registry: sessions by id, by client id, by node
 *   queue.c        a durable session's queue and what is in flight
 *   ack.c          ACK
 *   subs.c         filters: who wants what
 *   subscribe.c    SUBSCRIBE, UNSUBSCRIBE, INTEREST, retained replay
 *   publish.c      PUBLISH, PASS, RELEASE: routing of a message
 *   fire.c         delayed messages: taken in, FIRE, CANCEL, MOVE
 *   group_queue.c  durable groups and sessions' queues
 *   will.c         wills
 *   rights.c       what may be published late: asking, and what was answered
 *   settle.c       sliced work: SETTLE, EXPIRE, REPLAY
 *   settings.c     named values
 *   machine_load.c rows back into a machine, the hash over them
 *   machine_read.c for the API
 *
 * Nothing that is replicated may depend on the order of a hash table, and
 * every order must follow from the rows alone: a loaded machine goes on as one
 * that lived. Owner: the machine's thread. */
#ifndef BROKER_STATE_MODEL_MACHINE_INTERNAL_H
#define BROKER_STATE_MODEL_MACHINE_INTERNAL_H

#include "base/hash.h"
#include "base/hashmap.h"
#include "base/list.h"
#include "base/wheel.h"
#include "broker/filter/index.h"
#include "broker/mqtt/reason.h"
#include "broker/mqtt/share_key.h"
#include "broker/mqtt/topic.h"
#include "broker/state/ground/store/lanes.h"
#include "broker/state/machine/machine.h"
#include "broker/state/model/queue.h"
#include "broker/state/model/sessions.h"
#include "broker/state/model/subs.h"

#define MACHINE_NODES        64u
#define MACHINE_NEVER        UINT64_MAX
#define MACHINE_EXPIRY_NEVER UINT32_MAX
/* Ids of what a cluster of one keeps out of the log. */
#define MACHINE_VOLATILE_BIT (UINT64_C(1) << 63)
/* What one sliced command does at most, whatever it asks for. */
#define MACHINE_SLICE_MAX  1000u
#define MACHINE_SETTLE_MAX 256u
#define MACHINE_FIRE_MAX   256u
#define MACHINE_FIRE_BYTES (1u << 20)

/* One node as the log has it. Commands of an incarnation that is not the live
 * one are void; what it left behind is settled in slices, oldest first. */
struct machine_node {
    uint64_t incarnation;  /* the live one, 0: the node is down */
    struct list sessions;  /* struct session.node_link, by `attached` */
    struct list interests; /* struct interest.node_link, by id */
};

/* Values of ROW_SETTING that apply looks at, parsed; 0: no limit. */
struct machine_limits {
    uint64_t delayed_max;
    uint64_t retained_max;
    uint64_t retained_bytes_max;
    uint64_t shared_queue_max;
    uint64_t clients_max;
    uint64_t queue_memory_max, queue_disk_max; /* these four: see backlog.h */
    uint64_t backlog_bytes_max, queue_head_max;
};

/* What the command that is being applied says of rights. */
struct machine_rights {
    bool asked;
    struct reader rest; /* behind `last` */
    struct command_right last;
};
/* What the groups are to hear. */
struct machine_finished {
    uint64_t entry;   /* finished; 0: none */
    uint64_t member;  /* held, and has acknowledged something; 0: none */
    uint64_t session; /* returns the entry instead, for this reason; 0: none */
    enum command_ack_kind why; /* a kind of groups, not COMMAND_ACK_GROUP */
    bool late;        /* acknowledged by one that it was taken back from */
};
/* A dead letter on its way to its group's dead_letter topic. */
struct machine_letter {
    struct message *message;
    uint64_t group; /* does not get it; 0: none */
};

enum machine_right { RIGHT_UNKNOWN, RIGHT_REFUSED, RIGHT_ALLOWED };

struct machine {
    struct row row;        /* ROW_MACHINE: last_id, last_attach, live nodes */
    uint64_t last_id;      /* highest id given to an object */
    uint64_t last_attach;  /* numbers the attachments of sessions to nodes */
    uint64_t volatile_ids; /* given in this life (not stored) */
    uint64_t live;         /* nodes that are up, bit per id */
    struct machine_node nodes[MACHINE_NODES];

    struct machine_options opt;
    struct machine_at at; /* the entry that is being applied */
    bool volatile_apply;
    struct machine_rights rights;

    struct rows *rows;
    struct bodies *bodies;
    struct retained *retained;
    struct delayed *delayed;
    struct groups *groups;
    struct lanes *lanes;
    struct sessions sessions;
    struct subs subs;
    struct ordered settings; /* by name */
    struct machine_limits limits;

    /* Durable sessions, see enum session_wheel: by time and id in timers, by
     * id in the others, so that the order follows from the rows alone. */
    struct wheel *timers;
    struct wheel *ready;
    struct wheel *garbage;

    /* Queue entries of sessions by the id of their group entry. */
    struct u64map group_entries;
    /* For the end of the command, see group_queue.c. */
    struct machine_finished *finished;
    size_t finished_count, finished_cap;
    struct machine_letter *letters;
    size_t letter_count, letter_cap;
    /* Why a sink's destination has rejected the entries being buried. */
    struct bytes letter_error;
    /* Client id of whoever publishes, if the command tells it. */
    struct bytes publisher;
    /* How many expired messages this command may still drop. */
    size_t expire_budget;
    /* How many rows of sessions that end it may still free. */
    size_t sweep_budget;
    /* What the retained messages of its SUBSCRIBE may still cost. */
    size_t replay_budget;
    uint64_t entries; /* queue entries of all sessions */

    /* The message that is being routed was acknowledged earlier, so there is
     * no publisher to refuse. */
    bool routing_accepted;
    uint64_t routing_skips; /* the id of a group; 0: none */
    struct bytes wanted; /* of the command; see machine_note_wanted() */

    /* Not replicated: where the leader looks for heads to shelve. */
    struct list idle_queues; /* struct queue.idle */
    uint64_t group_scan_ms;

    uint64_t sink_generation; /* not replicated; see sink_generation() */

    /* Scratch of one apply. */
    struct buf note;
    struct buf reasons;
    struct buf text;
    struct filter_matches matches;
    struct subscription **hits;
    size_t hits_cap;
    struct session **turn;
    size_t turn_cap;
    uint64_t *group_ids;
    size_t group_ids_cap;
    uint32_t *subscription_ids;
    size_t subscription_ids_cap;
};

/* Whose command it is. */
struct machine_owner {
    uint64_t node, incarnation, conn;
};

/* ---- machine.c */
/* The next object id: (log index << 16) + running number, or what follows the
 * last one given if an entry made more than 65,535 objects. */
uint64_t machine_new_id(struct machine *m);
bool machine_is_live(const struct machine *m, uint64_t node,
                     uint64_t incarnation);
void machine_dropped(struct machine *m, int counter, uint64_t n);
/* The same, with the name of the queue for the log and the alarm. */
void machine_discarded(struct machine *m, struct bytes queue, int counter,
                       uint64_t n);
void machine_session_dropped(struct machine *m, struct session *s, int counter,
                             uint64_t n);
void machine_group_dropped(struct machine *m, const struct group *g,
                           int counter, uint64_t n);
void machine_counted(struct machine *m, int counter);
/* Room for `max` sessions, until the next call. */
struct session **machine_turn(struct machine *m, size_t max);
/* What groups know a client id by; the same on all nodes. */
static inline uint64_t machine_identity(struct bytes client_id)
{
    return share_identity(client_id);
}
static inline bool machine_is_self(const struct machine *m, uint64_t node)
{
    return node == m->opt.self;
}

/* ---- open.c */
void machine_do_open(struct machine *m, const struct command_open *o,
                     struct machine_result *result);
void machine_do_closed(struct machine *m, const struct command_closed *c,
                       struct machine_result *result);
void machine_do_kick(struct machine *m, const struct command_kick *k,
                     struct machine_result *result);
/* The client's session, or NULL. One that the log does not know is ended. */
struct session *machine_logged_session(struct machine *m,
                                       struct bytes client_id);
/* The node of an attached session is gone: as its CLOSED without DISCONNECT. */
void machine_session_lost(struct machine *m, struct session *s);

/* ---- subscribe.c */
void machine_do_subscribe(struct machine *m, const struct command_subscribe *c,
                          struct machine_result *result);
void machine_do_unsubscribe(struct machine *m,
                            const struct command_unsubscribe *c,
                            struct machine_result *result);
void machine_do_interest(struct machine *m, const struct command_interest *c,
                         struct machine_result *result);
/* Goes on with the session's replays, the oldest first, until something waits
 * or they have cost about `max`; returns how much. */
size_t machine_replay(struct machine *m, struct session *s, size_t max);

/* ---- publish.c */
void machine_do_publish(struct machine *m, const struct command_publish *p,
                        struct machine_result *result);
void machine_do_pass(struct machine *m, const struct command_pass *c,
                     struct machine_result *result);
void machine_do_release(struct machine *m, const struct command_release *c,
                        struct machine_result *result);
/* Routes a message that was accepted earlier (delayed, a will, a dead letter):
 * sets a retained value, queues it for sessions and groups, and emits
 * publish(). Consumes no reference. Returns whether a receiver that all
 * replicas know has it. */
bool machine_route(struct machine *m, struct message *msg, uint64_t id);
/* A cluster of one keeps the subscriptions of clean sessions out of the log.
 * So a command that publishes stored messages lists the ids (uvarints) of those
 * that such a subscription matches. The proposer appends to the list with the
 * first function, and apply asks the second. */
void machine_note_wanted(const struct machine *m, uint64_t id,
                         struct bytes topic, struct buf *list);
bool machine_is_wanted(struct machine *m, uint64_t id);
/* A copy whose times start at this entry's stamp. */
struct message *machine_restamp(const struct machine *m,
                                const struct message *msg, uint32_t expiry_s);
/* stamp + seconds, in ms; 0 when it never expires. */
uint64_t machine_expires(const struct machine *m, uint32_t expiry_s);

/* ---- fire.c */
/* A delayed PUBLISH: takes it in, or takes back the one that it names. `result`
 * has its new id and gets the reason. False when it is to be published now. */
bool machine_publish_later(struct machine *m, const struct command_publish *p,
                           struct machine_result *result);
/* What it counts of MACHINE_FIRE_BYTES. */
static inline size_t machine_fire_cost(const struct delayed_view *v)
{
    const struct message_parts *p = &v->message;
    return sizeof(struct message) + p->topic.len + p->properties.len +
           p->payload.len;
}
void machine_do_fire(struct machine *m, const struct command_fire *f,
                     struct machine_result *result);
void machine_do_cancel(struct machine *m, const struct command_cancel *c,
                       struct machine_result *result);
void machine_do_move(struct machine *m, const struct command_move *c,
                     struct machine_result *result);

/* ---- will.c */
void will_set(struct machine *m, struct session *s,
              const struct command_will *w, uint64_t id);
void will_drop(struct machine *m, struct session *s);
/* Consumes the reference. One that is not allowed is dropped. */
void machine_will_publish(struct machine *m, struct body *will,
                          uint32_t expiry_s, struct bytes client_id);
void will_fire(struct machine *m, struct session *s);

/* ---- rights.c */
/* Between these two a command is applied; without, all is allowed. */
void machine_rights_begin(struct machine *m, const struct command_rights *r);
void machine_rights_end(struct machine *m);
/* Of what comes up with this id. Asked in the order of the list: what is
 * behind the last one that was found is searched. */
enum machine_right machine_right_of(struct machine *m, uint64_t id);
/* Has the session a will that the command says nothing of? */
bool machine_will_unknown(struct machine *m, const struct session *s);

/* ---- group_queue.c: what groups want, and what goes back to them */
struct groups_events machine_groups_events(struct machine *m);
/* Its group hears of it at the end of the command. */
void machine_group_finish(struct machine *m, uint64_t entry, bool late);
/* As above: this session has the entry, and says something else of it. */
void machine_group_return(struct machine *m, uint64_t entry, uint64_t session,
                          enum command_ack_kind why);
/* As above: the member (may be NULL) has acknowledged something. */
void machine_group_heard(struct machine *m, const struct group_member *gm);
/* That end. */
void machine_groups_finish(struct machine *m);
void machine_do_drain(struct machine *m, const struct command_drain *c,
                      struct machine_result *result);

/* ---- ack.c */
void machine_do_ack(struct machine *m, const struct command_ack *a,
                    struct machine_result *result);

/* ---- settle.c */
/* The oldest attachment of a closed incarnation up to this one, or NULL; the
 * next one. */
struct session *machine_left_first(const struct machine_node *n,
                                   uint64_t incarnation);
struct session *machine_left_next(const struct machine_node *n,
                                  struct session *s, uint64_t incarnation);
/* What a session costs a slice: itself and what its memberships hold. */
size_t machine_settle_cost(const struct session *s);
void machine_do_settle(struct machine *m, const struct command_settle *c,
                       struct machine_result *result);
void machine_do_expire(struct machine *m, const struct command_expire *c,
                       struct machine_result *result);
void machine_do_replay(struct machine *m, uint32_t max,
                       struct machine_result *result);

/* ---- settings.c */
/* What the settings say of this group, on top of *out. */
void settings_policy(const struct machine *m, struct bytes name,
                     struct bytes filter, struct share_policy *out);
void settings_close(struct machine *m);
void settings_set_encoder(struct machine *m);
void machine_do_setting(struct machine *m, const struct command_setting *c,
                        struct machine_result *result);
int settings_load(struct machine *m, uint64_t id, struct bytes value);
void settings_announce(struct machine *m);
void settings_rows(const struct machine *m, rows_visit_fn *fn, void *ctx);

/* ---- machine_load.c */
void machine_row_encode(void *ctx, const struct row *row, struct buf *out);

#endif
