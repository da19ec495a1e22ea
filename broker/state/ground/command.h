/* Commands of the replicated machine: what goes through the log. One log entry
 * carries a batch: commands one after the other, in the order in which the
 * proposing node made them. All integers are uvarints unless said otherwise;
 * every command starts with {type u8, version u8, length uvarint}.
 *
 * A command holds facts (what a client did), never decisions that depend on a
 * node's clock, configuration or rights. */
#ifndef BROKER_STATE_GROUND_COMMAND_H
#define BROKER_STATE_GROUND_COMMAND_H

#include "base/bytes.h"
#include "broker/mqtt/message.h"
#include "broker/state/ground/command_bridge.h"
#include "broker/state/ground/command_clock.h"
#include "broker/state/ground/command_report.h"
#include "broker/state/ground/command_step.h"
#include "broker/state/ground/command_table.h"
#include "broker/state/ground/store/holdings.h"

#include <stdbool.h>
#include <stdint.h>

enum command_type {
    COMMAND_OPEN = 1,  /* an accepted CONNECT */
    COMMAND_CLOSED,    /* a connection ended (or was released) */
    COMMAND_SUBSCRIBE, /* of a durable session; shared ones of any session */
    COMMAND_UNSUBSCRIBE,
    COMMAND_INTEREST, /* filters that the node's connections want */
    COMMAND_PUBLISH,  /* a message that takes the log */
    COMMAND_RELEASE,  /* inbound PUBREL of a durable session */
    COMMAND_ACK,      /* outbound acknowledgements, ranges */
    COMMAND_FIRE,     /* leader: delayed messages are due */
    COMMAND_CANCEL,   /* a delayed message is taken back */
    COMMAND_EXPIRE,   /* leader: sessions, wills are due */
    COMMAND_SETTLE,   /* leader: a slice of a closed incarnation's work */
    COMMAND_REPLAY,   /* leader: a slice of pending retained replays */
    COMMAND_KICK,     /* administrator: end a connection, or a session */
    COMMAND_SETTING,  /* named value all nodes agree on (limits, users) */
    COMMAND_MOVE,     /* a delayed message gets another due time */
    COMMAND_DRAIN,    /* administrator: a slice of a group's queue is dropped */
    COMMAND_PASS,     /* a message comes back to its group, which is durable */
    /* From machine level 2 on. */
    COMMAND_REFILL,  /* leader: records leave their lanes */
    COMMAND_SHELVE,  /* leader: heads of idle queues move to their lanes */
    COMMAND_LETTERS, /* administrator: replay or delete dead letters */
    COMMAND_IMPORT,  /* administrator: state of another broker */
    COMMAND_SINK,    /* leader: a destination has handled a batch */
    /* From machine level 3 on. */
    COMMAND_FANOUT, /* leader: a slice of the pending fan-outs */
    COMMAND_REVOKE, /* an account is deleted, with its repeating messages */
    COMMAND_JOBS,   /* administrator: retry or delete waiting jobs */
    COMMAND_SHELVE_BLOCKED, /* leader: blocked jobs move to side lanes */
    COMMAND_SINK_HOLD,      /* leader: a sink's failing messages do */
    COMMAND_STEP, /* a PUBLISH with a deduplication key or with conditions */
    COMMAND_SEEK, /* administrator: moves a reader of a stream */
    /* From machine level 4 on. */
    COMMAND_CLOCK,     /* the calendar steps, or a freeze ends */
    COMMAND_SET_ASIDE, /* leader: blocked jobs move to side lanes, from level 4
                        */
    COMMAND_PURGE,     /* administrator: deletes one object of a tenant */
    /* From machine level 5 on. */
    COMMAND_END_GROUP, /* administrator: deletes a group, or moves its jobs */
    COMMAND_BRIDGE,    /* leader: changes the session of a bridge */
};
#define COMMAND_LAST COMMAND_BRIDGE

/* What the proposer was told when it asked whether messages whose publishers
 * are not there any more (delayed ones, wills) may go out. Apply never judges
 * rights: of what comes up it publishes what is allowed here, drops and counts
 * what is refused, and leaves alone what is not named. */
struct command_rights {
    bool asked;        /* false: nobody decides, all may go out */
    struct bytes list; /* command_right_next(), in the order of coming up */
    uint32_t count;
};
struct command_right {
    uint64_t id; /* of the delayed message, or of the will's message */
    bool allowed;
};

struct command_will {
    bool present;
    uint8_t qos;
    bool retain;
    uint32_t delay_s;
    uint32_t expiry_s; /* 0xFFFFFFFF: none */
    struct bytes topic;
    struct bytes properties; /* forwardable list, see message.h */
    struct bytes payload;
};

struct command_open {
    struct bytes client_id;
    uint64_t conn; /* unique within the proposer's incarnation */
    bool clean_start;
    /* Refuse it with 0x87 if the client id has a session of another user; needs
     * machine level 3. */
    bool same_user;
    /* These two need CHECKED_SESSIONS_LEVEL; see machine_forbids_open(). */
    bool name_checked;   /* a source of logins has checked `username` */
    bool respects_owner; /* refuse it at another user's checked session */
    /* The user database did not check this login, so the will has no
     * superuser's permissions. Needs machine level 3. */
    bool external_login;
    uint32_t expiry_s;    /* session expiry; 0 transient; 0xFFFFFFFF never */
    uint32_t receive_max; /* 1..65535 */
    uint32_t queue_max;   /* messages waiting beyond the window; 0: no limit */
    uint64_t queue_bytes_max; /* 0: no limit */
    uint8_t version;          /* enum mqtt_version */
    uint16_t keep_alive;
    uint16_t port; /* peer's */
    struct bytes username;
    struct bytes peer;     /* text of the address */
    struct bytes listener; /* its name */
    struct command_will will;
    /* Of the will that an earlier connection of the client may have left. When
     * it comes up and is not named the OPEN is refused: it came in the middle
     * of something. */
    struct command_rights rights;
};

struct command_closed {
    uint64_t session;
    uint64_t conn;
    bool discard_will; /* DISCONNECT 0x00 */
    bool expiry_set;
    uint32_t expiry_s; /* from DISCONNECT */
    uint8_t reason;    /* for the API and logs */
    /* The first delivery, by sequence number, that was handed to the connection
     * and not sent by it; 0: not known, all may have been. */
    uint64_t unsent_from;
    /* The rest needs machine level 3; the replica removes it below that.
     * The client is not to blame (shutdown, evacuation, a lost lease), so the
     * jobs that it was sent use no attempt. */
    bool excused;
    bool by_client; /* it sent DISCONNECT, so `reason` is its own */
    bool lost;      /* the connection ended without a DISCONNECT */
    /* With `sent_known`, `sent` lists the memberships for which the connection
     * has sent a job (command_sent_next()). All later assignments, and those of
     * other memberships, were never sent. Without it, all may have been. */
    bool sent_known;
    struct bytes sent;
};

struct command_filter {
    struct bytes full; /* $share/… included */
    uint8_t qos;
    bool no_local;
    bool retain_as_published;
    bool exempt; /* from authorization; needs EXEMPT_SUBSCRIPTIONS_LEVEL */
    uint8_t retain_handling;
    uint32_t subscription_id; /* 0: none */
    uint64_t offset; /* of a stream; needs machine level 3 unless it is 0 */
    struct job_options jobs; /* need machine level 4 */
};
struct command_subscribe {
    uint64_t session;
    uint64_t conn;
    struct bytes client_id; /* for a session whose OPEN may not be in the log
                               (a transient one on a cluster of one) */
    struct bytes filters;   /* encoded list: command_filter_next() */
    uint32_t count;
    struct bytes username; /* as the client id; needs machine level 4 */
};
struct command_unsubscribe {
    uint64_t session;
    uint64_t conn;
    struct bytes filters; /* list of blobs: reader_blob() */
    uint32_t count;
};
struct command_interest {
    struct bytes changes; /* list: u8 1 add / 0 remove, blob filter */
    uint32_t count;
};

/* For `delayed_id` and a step's `cancel`. Needs machine level 4. */
struct command_naming {
    bool once; /* a schedule is a duplicate if its name has ended */
    /* The proposer sets these two from TIMEOUT_GUARDS_LEVEL on. The schedule is
     * refused if its name is settled, and if another login has a pending or
     * settled time-out with its name and topic. */
    bool refuses_settled, refuses_rival;
    /* The publisher is an MQTT client, and the topic begins with the mount
     * point of its listener, which may be empty. */
    bool has_mount;
    uint16_t mount_len;
};

/* Why a message with an `address` was refused, unless it is misaddressed. Needs
 * REFUSED_MESSAGES_LEVEL. */
struct command_refusal {
    uint8_t reason;    /* enum letter_reason; 0: there is no refusal */
    bool is_final;     /* the message must never be replayed */
    struct bytes peer; /* the publisher's network address; may be empty */
};

struct command_publish {
    uint64_t session;   /* publisher's registry id, 0: none (API) */
    uint64_t conn;      /* 0: none */
    uint16_t packet_id; /* inbound QoS 2 of a durable session; else 0 */
    bool delayed;
    bool delay_absolute;
    uint64_t delay;    /* ms; UNIX ms if absolute */
    uint32_t expiry_s; /* message expiry; 0xFFFFFFFF: none; counted from the
                          stamp, or from firing for a delayed one */
    /* Delayed only. */
    struct bytes delayed_id;  /* names it among its user's; empty: no name */
    uint32_t every_s;         /* again that long after each time; 0: once */
    struct bytes cron; /* or by this schedule (broker/calendar/cron.h), from the
                          delay on; needs machine level 2 */
    uint32_t times;           /* how often in all; 0: no end */
    uint64_t until_ms;        /* cluster time: not after it; 0: no end */
    bool expiry_from_publish; /* the expiry runs while it waits */
    bool external_login;      /* as in OPEN; ignored below machine level 3 */
    /* Of the publisher. The client id is told of any message that a group may
     * distribute by it. A delayed message of the API has none, and names its
     * owner as delayed_owner_of() describes. */
    struct bytes client_id, username, listener;
    struct message_parts message; /* origin, times are set by apply */
    struct command_naming naming;
    struct command_step step;
    /* The rest needs machine level 4. */
    bool wanted; /* by a subscriber that is not logged: machine_note_wanted() */
    /* The invalid topic of a misaddressed message, which is only kept for a
     * replay. Such a command is `delayed`, so that it names its publisher. */
    struct bytes address, address_error;
    struct command_refusal refusal;
    struct holder_id
        retainer; /* publisher of a retained message, unless delayed */
    /* Its publisher is the bridge `client_id`: see routing/incoming.h. With it,
     * `wanted` covers all connected subscribers. Needs BRIDGE_INCOMING_LEVEL. */
    bool bridged;
    /* Unless 0, it replaces step_payload_digest() of the message when payments
     * are compared. Needs COMPARED_PAYLOAD_LEVEL. */
    uint64_t payload_digest;
    /* Unless 0, the cluster time at which it expires, in place of expiry_s. A
     * proposal can wait for a quorum for any time. Needs REQUEST_LEVEL. */
    uint64_t deadline_ms;
    /* Its publisher named no QoS, so it has QoS 0, and 1 in queues, sinks and
     * streams. Needs BROKER_JOBS_LEVEL. */
    bool is_job;
};

/* Is it a delayed or retained message that counts for its publisher? A payment
 * is never refused for that. */
static inline bool command_stores_message(const struct command_publish *p)
{
    bool has_payload = p->message.payload.len > 0;
    return (p->delayed ? has_payload || p->delayed_id.len == 0
                       : p->message.retain && has_payload) &&
           p->step.cancel.len == 0 && p->address.len == 0;
}

/* A time-out, or the result of a step: it is kept if no subscriber gets it. */
static inline bool command_needs_subscriber(const struct command_publish *p)
{
    return p->delayed || command_step_is_outcome(&p->step);
}

/* A group gave it to a member while it was transient; now that it is durable
 * whoever is next has it from the machine, under a packet id of the machine. */
struct command_pass {
    struct bytes group;           /* named, as for DRAIN */
    struct message_parts message; /* with its origin and times */
    /* The connection of the proposing node to which it was sent already; needs
     * DURABLE_POLICY_LEVEL. The result's id is then that of the group's job. */
    struct command_sent_to {
        uint64_t session, conn;
        uint8_t qos; /* of the delivery; 0: it was not sent */
    } sent_to;
};

struct command_release {
    uint64_t session;
    uint64_t conn;
    uint16_t packet_id;
};

enum command_ack_kind {
    COMMAND_ACK_DONE,     /* PUBACK, PUBCOMP, PUBREC >= 0x80, dropped */
    COMMAND_ACK_RECEIVED, /* PUBREC */
    COMMAND_ACK_GROUP,    /* a transient member of a durable group is done;
                             `session` is the group, `first` the entry, `count`
                             the session that said so, 1, or 0 for expiry */
    /* The client had no right to it: what a group gave goes to another one. */
    COMMAND_ACK_REFUSED,       /* as COMMAND_ACK_DONE */
    COMMAND_ACK_GROUP_REFUSED, /* as COMMAND_ACK_GROUP */
    /* From machine level 2 on; the replica translates them until then. */
    COMMAND_ACK_REJECTED,       /* PUBACK or PUBREC >= 0x80; as ..._DONE */
    COMMAND_ACK_GROUP_REJECTED, /* the same; as COMMAND_ACK_GROUP */
    COMMAND_ACK_GROUP_UNSENT,   /* no byte of it was written to the client */
    COMMAND_ACK_GROUP_CLAIM,    /* the member's node is about to send it */
    /* From machine level 3 on: not a range, see command_report.h. */
    COMMAND_ACK_REPORT,
};
#define COMMAND_ACK_LAST COMMAND_ACK_GROUP_CLAIM /* of the ranges */
static inline bool command_ack_is_group(enum command_ack_kind kind)
{
    return kind == COMMAND_ACK_GROUP || kind == COMMAND_ACK_GROUP_REFUSED ||
           (kind >= COMMAND_ACK_GROUP_REJECTED && kind <= COMMAND_ACK_LAST);
}
/* A durable session's deliveries have numbers, `seq`, from which their packet
 * ids follow: 1 to this. */
#define COMMAND_DELIVERY_IDS 65535u
static inline uint16_t command_delivery_id(uint64_t seq)
{
    return (uint16_t)(seq % COMMAND_DELIVERY_IDS + 1);
}

struct command_ack_range {
    uint64_t session;
    uint64_t first; /* sequence number */
    uint64_t count;
    enum command_ack_kind kind;
    struct bytes report; /* COMMAND_ACK_REPORT: for command_report_take() */
};
struct command_ack {
    struct bytes ranges; /* command_ack_next() */
    uint32_t count;
};

struct command_fire {
    uint64_t until_ms; /* cluster time */
    uint32_t max;      /* messages */
    struct command_rights rights;
    struct bytes wanted; /* see machine_note_wanted(); level 2 */
    struct bytes released; /* ids (uvarints) of held messages; level 4 */
};
/* See commands/revoke.h. */
struct command_revoke {
    bool api; /* with `owner`: a struct delayed_owner */
    struct bytes owner;
    struct bytes setting; /* the account; empty: the leader continues */
    bool purges; /* its rules are deleted too; needs LOGIN_PURGE_LEVEL */
};
/* Groups are named, `$share/NAME/FILTER` or `$queue/FILTER`: on a cluster of
 * one the log, when it is read again, may give a group another id. */
struct command_drain {
    struct bytes group;
    uint32_t max; /* messages: the oldest of those that wait */
    /* The bounds need BOUNDED_DRAIN_LEVEL; 0: none. Jobs on disk can only be
     * dropped all at once, so they stay unless `limit` covers the backlog. */
    uint64_t limit;   /* jobs that this and the following commands may drop */
    uint64_t last_id; /* only jobs in memory, up to this id */
};
static inline bool command_drain_is_bounded(const struct command_drain *c)
{
    return c->limit != 0 || c->last_id != 0;
}
/* The reason in the result of DRAIN, unless that is 0. */
enum command_drain_outcome {
    COMMAND_DRAIN_ON_DISK = 0x83, /* `limit` would split the jobs on disk */
    COMMAND_DRAIN_DONE = 0x92,    /* no job up to `last_id` is left */
};
struct command_expire {
    uint32_t max;                 /* sessions and retained messages */
    struct command_rights rights; /* of the sessions' wills */
};
struct command_settle {
    uint64_t node, incarnation;
    uint32_t max;
    struct command_rights rights; /* of the sessions' wills */
};
struct command_kick {
    struct bytes client_id;
    bool session; /* which may be offline; else only its connection ends */
};
struct command_setting {
    struct bytes name;
    struct bytes value; /* empty: removed */
};
/* The lists are described in backlog/backlog_refill.h. */
struct command_refill {
    uint64_t epoch; /* of the lanes when they were read; else it is void */
    struct bytes shelves;
    struct bytes runs;
    struct bytes wanted; /* see machine_note_wanted() */
    struct bytes copies; /* see backlog/stream_copy.h; needs machine level 3 */
    struct bytes allowed; /* see struct letter_answers; needs machine level 4 */
};
/* It is ignored unless the group reads a stream. The group's waiting jobs are
 * removed; those that members hold stay. */
struct command_seek {
    struct bytes group; /* named, as for DRAIN */
    uint64_t offset;    /* see broker/mqtt/stream_filter.h */
};
struct command_shelve {
    struct bytes queues; /* list: a session id, or 0 and a group's name */
};
struct command_shelve_blocked {
    struct bytes group; /* named, as for DRAIN */
    uint64_t key;       /* of an ordered group: the hot key */
};
/* The result's id is the number of letters that were scheduled. From level 3 on
 * a replay has a ticket, which tells how many were replayed. Its reason is 0x10
 * if no group could take a replay, and 0x97 if too many requests are pending.
 * It is ignored if the name has no letters. */
struct command_letters {
    struct bytes name; /* see letters.h */
    bool replay;       /* else delete */
    bool all;
    struct bytes ids; /* unless `all`: u64 each, at most LANE_REQUESTS_MAX */
};

enum command_purge_kind {
    COMMAND_PURGE_SESSION,
    COMMAND_PURGE_RETAINED,
    /* Only if groups/unclaimed.h allows it. Drops the jobs on disk and up to
     * COMMAND_PURGE_JOBS from memory, and deletes the group once it is empty.
     * The result's id is the number of jobs that are left. */
    COMMAND_PURGE_GROUP,
    COMMAND_PURGE_LETTERS, /* the result's id is their number */
    COMMAND_PURGE_KINDS
};
#define COMMAND_PURGE_JOBS 256U
/* It is ignored unless the object belongs to `tenant`. */
struct command_purge {
    enum command_purge_kind kind;
    struct holder_id tenant; /* or one login */
    struct bytes name;       /* a client id, a topic, or a group as for DRAIN */
};

/* See groups/handover.h. The result's reason is an enum handover_refusal. */
struct command_end_group {
    struct bytes group;     /* as for DRAIN */
    struct bytes successor; /* likewise; may be empty */
    bool discards;
    bool undeclares; /* a declared group ends too; from UNDECLARE_LEVEL on */
};

enum command_jobs_action {
    COMMAND_JOBS_RETRY_ALL, /* ends every back-off of the group */
    COMMAND_JOBS_RETRY,     /* ends one job's back-off */
    COMMAND_JOBS_DELETE,    /* drops one waiting job */
    COMMAND_JOBS_ACTIONS
};
/* The reason in the result of JOBS, unless that is 0. */
enum command_jobs_refusal {
    COMMAND_JOBS_NO_BACKOFF = 0x83, /* it waits, but not for a retry */
    COMMAND_JOBS_HELD = 0x91,       /* a member holds it */
    COMMAND_JOBS_NOT_FOUND = 0x92,
    COMMAND_JOBS_BUSY = 0x97, /* LANE_SEARCHES_MAX searches are pending */
};
/* It is ignored if there is no such group. The result's id is the number of
 * jobs that were retried or deleted. If the result has a ticket instead, the
 * leader searches the disk for the job (model/tickets.h). */
struct command_jobs {
    struct bytes group; /* named, as for DRAIN */
    enum command_jobs_action action;
    uint64_t id; /* a job id or a message id; not for COMMAND_JOBS_RETRY_ALL */
};

/* Lists of group entry ids (uvarints); those that no longer wait are skipped.
 * The result's id is the number of entries that were finished. */
#define COMMAND_SINK_ENTRIES_MAX 4000u /* in each list */
#define COMMAND_SINK_ERROR_MAX   512u  /* bytes */
struct command_sink {
    struct bytes delivered;
    struct bytes rejected; /* they become dead letters */
    struct bytes error;    /* of those; printable UTF-8 */
    struct bytes filtered; /* by the sink's `where`; needs machine level 3 */
};

/* The lists are described in backlog/sink_hold.h. The result's id is the
 * number of entries that have left the head. Its reason is 0x97 if `retries`
 * exceeds the limits of one command; the rest of it stays in the head. */
struct command_sink_hold {
    struct bytes retries;
    struct bytes blockers;
};

/* A decoded command; views point into the batch. */
struct command {
    enum command_type type;
    union {
        struct command_open open;
        struct command_closed closed;
        struct command_subscribe subscribe;
        struct command_unsubscribe unsubscribe;
        struct command_interest interest;
        struct command_publish publish;
        struct command_release release;
        struct command_ack ack;
        struct command_fire fire;
        struct command_cancel cancel;
        struct command_expire expire;
        struct command_settle settle;
        uint32_t replay_max;
        uint32_t fanout_max; /* receivers */
        struct command_kick kick;
        struct command_setting setting;
        struct command_move move;
        struct command_drain drain;
        struct command_pass pass;
        struct command_refill refill;
        struct command_shelve shelve;
        struct command_letters letters;
        struct command_sink sink;
        struct command_bridge bridge;
        struct command_sink_hold sink_hold;
        struct command_revoke revoke;
        struct command_jobs jobs;
        struct command_seek seek;
        struct command_purge purge;
        struct command_end_group end_group;
        struct command_clock clock;
        struct command_shelve_blocked shelve_blocked;
        struct bytes import; /* see import_record.h */
        struct bytes set_aside; /* see backlog/set_aside.h */
    };
};

/* Is `publish` its member? */
static inline bool command_publishes(const struct command *c)
{
    return c->type == COMMAND_PUBLISH || c->type == COMMAND_STEP;
}

/* Appends one command. */
void command_encode(struct buf *out, const struct command *c);
/* Helpers to build the lists. */
void command_filter_put(struct buf *out, const struct command_filter *f);
bool command_filter_next(struct reader *r, struct command_filter *out);
void command_ack_put(struct buf *out, const struct command_ack_range *r);
bool command_ack_next(struct reader *r, struct command_ack_range *out);
void command_right_put(struct buf *out, const struct command_right *right);
bool command_right_next(struct reader *r, struct command_right *out);

/* The next command of a batch: 1, 0 at the end, ERR_CORRUPT, or ERR_VERSION
 * for a type or version this program does not know (the node stops then). */
int command_next(struct reader *r, struct command *out);

struct command_frame {
    uint8_t type; /* need not be valid; 0 at the end of the batch */
    struct bytes body;
};
/* Moves past the next command of a batch without decoding or validating it. */
struct command_frame command_skip(struct reader *r);

#endif
