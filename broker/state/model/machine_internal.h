/* The state machine's struct, and the helpers that all its layers use. Private
 * to broker/state/: users include machine/machine.h. A layer calls only those
 * below it:
 *
 *   machine/   applies an entry; loads and stores the state
 *   commands/  one handler for each command, and what the leader proposes
 *   routing/   decides where a message goes
 *   model/     sessions, their queues and subscriptions; settings
 *   ground/    encodings and containers that know nothing of the above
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
#include "broker/state/ground/dedup.h"
#include "broker/state/ground/delayed.h"
#include "broker/state/ground/fanouts.h"
#include "broker/state/ground/fire_cursor.h"
#include "broker/state/ground/job_sets.h"
#include "broker/state/ground/latest.h"
#include "broker/state/ground/retained.h"
#include "broker/state/ground/store/id_index.h"
#include "broker/state/ground/store/lanes.h"
#include "broker/state/model/clock.h"
#include "broker/state/model/events.h"
#include "broker/state/model/moves.h"
#include "broker/state/model/presence_sinks.h"
#include "broker/state/model/queue.h"
#include "broker/state/model/sessions.h"
#include "broker/state/model/subs.h"
#include "broker/state/model/tickets.h"
#include "broker/state/quota/quota.h"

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
/* Receivers that are always served at once, and those that one entry may serve
 * on credit. Other messages become fan-outs. */
#define MACHINE_RECEIVERS_FREE  8u
#define MACHINE_RECEIVERS_ENTRY 32768u
/* Receivers of one FANOUT. Other commands wait for it on the leader and again
 * on their own node, and for the checkpoint work that it causes. */
#define MACHINE_FANOUT_MAX 1536u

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
    uint64_t retained_share_bytes; /* the default of that; 0: none */
    uint64_t shared_queue_max;
    uint64_t clients_max;
    uint64_t queue_memory_max, queue_disk_max; /* these four: see backlog.h */
    uint64_t backlog_bytes_max, queue_head_max;
    uint64_t queue_disk_scale; /* percent; also see backlog.h */
    uint64_t dedup_max;        /* 0: see machine_dedup_max() */
    bool no_delayed_history;
    bool disks_are_full; /* see backlog_disks_are_full() */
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
    uint64_t consumer; /* see machine_group_finish() */
    uint64_t member;  /* held, and has acknowledged something; 0: none */
    uint64_t session; /* returns the entry instead, for this reason; 0: none */
    enum command_ack_kind why; /* a kind of groups, not COMMAND_ACK_GROUP */
    bool late;        /* acknowledged by one that it was taken back from */
    bool abandoned;   /* see machine_group_abandon() */
    bool resume;      /* of `member`: see machine_group_resume() */
    struct bytes report; /* see machine_group_report(); else empty */
};
/* A dead letter on its way to its group's dead_letter topic. */
struct machine_letter {
    struct message *message;
    uint64_t group; /* does not get it; 0: none */
};

/* A job that has ended, and may owe an answer; see job_ends.h. */
struct machine_job_end {
    struct message *job; /* a reference */
    char *error;         /* owned; NULL: none */
    const char *reason;  /* NULL: it was acknowledged */
    uint64_t group;      /* 0: none */
    bool is_secondary;   /* its group is a sink, or durable only by default */
};

enum machine_right { RIGHT_UNKNOWN, RIGHT_REFUSED, RIGHT_ALLOWED };

struct machine {
    struct row row;        /* ROW_MACHINE: level, last ids, live nodes */
    uint32_t level;        /* see machine_level() */
    bool lacks_rows;       /* it is loaded by a salvage that has lost some */
    uint64_t last_id;      /* highest id given to an object */
    uint64_t id_skip;      /* see id_skip.h */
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
    struct fanouts *fanouts;
    struct dedup *dedup;
    struct ended *ended;
    struct job_sets sets;
    struct latest latest;
    struct { /* see timeouts/repeats.h */
        struct buf name;
        uint64_t until_ms;
    } repeat;
    struct tenants *tenants;
    struct quotas *quotas;
    struct history_recorder *history;
    struct sessions sessions;
    struct subs subs;
    struct ordered settings; /* by name */
    struct machine_limits limits;
    struct machine_clock clock; /* parsed from the settings, like the limits */

    /* Durable sessions, see enum session_wheel: by time and id in timers, by
     * id in the others, so that the order follows from the rows alone. */
    struct wheel *timers;
    struct wheel *ready;
    struct wheel *garbage;

    /* Queue entries of sessions by the id of their group entry. */
    struct id_index group_entries;
    /* For the end of the command, see routing/group_queue.h. */
    struct machine_finished *finished;
    size_t finished_count, finished_cap;
    struct machine_letter *letters;
    size_t letter_count, letter_cap;
    struct machine_job_end *job_ends;
    size_t job_end_count, job_end_cap;
    struct bytes answered_topic; /* see job_ends_note_result() */
    /* These budgets are of one command below level 3. From then on, the
     * commands of clients in one entry share them.
     * How many expired messages it may still drop. */
    size_t expire_budget;
    /* How many rows of sessions that end it may still free. */
    size_t sweep_budget;
    /* What the retained messages of its SUBSCRIBE may still cost. */
    size_t replay_budget;
    /* How many receivers this entry may still serve on credit. Steps pay
     * from it for the queues and side lanes that they look at. */
    uint64_t receiver_budget;
    uint64_t concerned; /* see machine_concerned() */
    size_t stream_budget; /* see STREAM_VISITS_PER_ENTRY */
    uint64_t entries; /* queue entries of all sessions */

    /* Not replicated: where the leader looks for heads to shelve. */
    struct list idle_queues; /* struct queue.idle */
    uint64_t group_scan_ms;
    uint64_t crowded_group; /* see backlog/backlog_side.h; 0: none */
    bool nodes_are_busy;    /* see backlog_set_busy() */
    struct moves moves;
    /* These four: see backlog/stream_copy.c. */
    uint64_t last_reader, copy_credit, copy_paced_until_ms;
    bool readers_are_starved;
    struct ticket tickets[TICKETS_MAX];
    bool streams_need_review; /* see streams_review_space() */
    /* See letters_review_space(). */
    uint64_t letters_scan_ms;
    uint64_t letters_caps[3]; /* by enum list_rank */
    struct letter_threshold { /* see routing/letter_threshold.h */
        uint64_t page_bytes;  /* the threshold; 0 before the first review */
        uint64_t ceiling;     /* it may rise to this for the heads; or 0 */
        /* At the last review: the dead letters' share, max_queue_memory and
         * queue_disk_scale. */
        uint64_t share, heads_max, scale;
        uint64_t rescales_until_ms; /* set when the bound falls */
        bool is_high;               /* so high that other messages may suffer */
        uint64_t inherited_bytes; /* of dead letters, when it became so high */
    } letter_threshold;
    struct letter_flood { /* see routing/letter_flood.h */
        uint32_t tenant;
        uint64_t lead_bytes;
    } unmatched_flood, misaddressed_flood;
    struct letter_shares *letter_shares; /* see backlog/letter_shares.h */
    struct fire_cursor fire_cursor;
    struct stalls *stalls;                   /* see stalls/stalls.h */
    const struct machine_observer *observer; /* may be NULL */
    struct observation *observation;         /* while it observes a command */

    uint64_t sink_generation; /* not replicated; see sink_generation() */
    struct presence_sinks presence;

    /* Scratch of one apply. */
    struct buf note;
    struct buf reasons;
    struct buf text;
    struct filter_matches matches;
    struct subscription **hits;
    size_t hits_cap;
    struct receiver_source *sources; /* see routing/receivers.h */
    size_t sources_cap;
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
/* Call after a change of its user, will, subscriptions or memberships. */
void machine_recharge(struct machine *m, struct session *s);
/* stamp + seconds, in ms; 0 when it never expires. */
uint64_t machine_expires(const struct machine *m, uint32_t expiry_s);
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
/* Notes an effect for a client of `node`. True if this node is to emit it. */
static inline bool machine_concern(struct machine *m, uint64_t node)
{
    m->concerned |= UINT64_C(1) << node;
    return machine_is_self(m, node);
}

/* ---- deferred to the end of the command: see routing/group_queue.h */
/* Its group hears of it at the end of the command. `consumer` is the session
 * that has acknowledged it, or 0 if it has expired in a session's queue. */
void machine_group_finish(struct machine *m, uint64_t entry, uint64_t consumer,
                          bool late);
/* As above: this session has the entry, and says something else of it. */
void machine_group_return(struct machine *m, uint64_t entry, uint64_t session,
                          enum command_ack_kind why);
/* As above: an earlier connection of this session may have received the entry
 * at QoS 2, and the present one may not have it. */
void machine_group_abandon(struct machine *m, uint64_t entry, uint64_t session);
/* As above: the member (may be NULL) has acknowledged something. */
void machine_group_heard(struct machine *m, const struct group_member *gm);
/* As above: groups_member_resume(), after all that was deferred so far. */
void machine_group_resume(struct machine *m, const struct group_member *gm);
/* As above: an encoded report, which is a view into the command. */
void machine_group_report(struct machine *m, struct bytes report);

#endif
