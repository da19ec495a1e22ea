/* Whole nodes under the simulated cluster, from session to log, and clients who
 * speak MQTT with them: what the parts share. Private to sim_mqtt*.c.
 *
 *   sim_mqtt.c         struct sim_machine: a node's replica and workers
 *   sim_mqtt_worker.c  a worker: connections and their sessions
 *   sim_mqtt_client.c  the clients: who they are, and what they do
 *   sim_mqtt_receive.c what each of them must see, and must never see
 *   sim_mqtt_wire.c    their packets
 *   sim_mqtt_rights.c  who may publish late
 *   sim_mqtt_group.c   the groups and their policies
 *   sim_mqtt_sink.c    a sink and its destination
 *   sim_mqtt_presence.c a sink for presence events
 *   sim_mqtt_log.c     what the log promised: the reference, by log position
 *   sim_mqtt_delayed.c the same of delayed messages
 *
 * One thread; all randomness is the simulator's. */
#ifndef SIM_SIM_MQTT_H
#define SIM_SIM_MQTT_H

#include "base/hashmap.h"
#include "broker/replica/replica.h"
#include "broker/session/session.h"
#include "broker/state/ground/store/lane_read.h"
#include "broker/state/machine/machine.h"
#include "tests/sim/pauses.h"
#include "tests/sim/sim_world.h"

enum {
    MQ_CLIENTS = 19,
    MQ_TOPICS = 15,
    MQ_TOPIC_S = 14, /* of the group of clean sessions */
    MQ_SUBS = 3,
    MQ_WINDOW = 4, /* publishes under way per client */
    MQ_NODES = 64,
    MQ_NAMES = 4, /* [0] is no name */
    MQ_WORKERS = SIM_THREADS - 1,
    MQ_INFLIGHT = 20, /* max_inflight_messages */
};

/* ---- messages, by number from 1; the payload is the number */
enum mq_will_state {
    MQ_WILL_NONE,
    MQ_WILL_SET,       /* its connection has the session */
    MQ_WILL_DISCARDED, /* a DISCONNECT is committed */
    MQ_WILL_DUE,       /* the connection is lost */
    MQ_WILL_CANCELLED, /* the client came back within the delay */
};

struct mq_message {
    uint8_t publisher, topic, qos;
    uint8_t will; /* enum mq_will_state */
    bool retain, delayed;
    bool once;              /* must not be routed twice */
    bool taken;             /* it may be acknowledged */
    bool past;              /* it was, past the log: nobody wanted it */
    bool refused;           /* somebody did not allow it to go out late */
    bool barred;            /* it repeats, and came after its user's deletion */
    uint8_t name;           /* of a delayed one; 0: none */
    uint8_t every_s, times; /* it is published so often */
    uint32_t number;        /* of its publisher, on this topic and QoS */
    uint32_t routed;        /* how often */
    uint64_t holder;        /* connection of the group member that has it */
    uint64_t group_rank;    /* among the messages of an ordered group */
    bool group_seen;        /* a member got it */
    bool group_acked;       /* a member has acknowledged it */
    bool set_aside;         /* BRIDGE may have given it a new packet id */
    bool dead;              /* a dead letter told of it */
    bool sink_expected;     /* it was routed while the sink existed */
    bool sink_done;         /* the sink delivered it, or has it as a letter */
    uint64_t sink_id;       /* that the sink's destination saw; 0: none */
    uint64_t before;        /* what its publisher said before it, there */
    uint64_t at;            /* when it was sent last … */
    uint64_t conn;          /* … and on which connection */
    bool resent, answered;
};

/* ---- a connection: its two ends may not know of each other's end */
struct mq_conn {
    uint64_t token; /* unique in a run; its number on the node */
    unsigned client;
    bool client_gone;    /* the client's end is */
    struct buf up, down; /* bytes that were not read yet */
    bool clean;          /* as the client asked for it */
    bool named;          /* it has a user name; else it is anonymous */
    bool given;          /* it got its session, says the reference */
    /* the node's end */
    struct mq_node *node; /* NULL: its process is gone */
    struct mq_worker *worker;
    struct session *session; /* NULL: the node has closed it */
    struct outbox out;
    bool held, closing, blocked;
    uint64_t more_at; /* us: the rest of what the client wrote comes then */
    uint64_t session_id;
    struct pause_watch pauses;
};

/* ---- clients */
struct mq_role {
    const char *id;
    uint32_t expiry_s;
    uint32_t receive_max;
    uint16_t topics; /* it publishes to, bits; 0: it does not */
    struct {
        const char *filter; /* NULL: none */
        uint8_t qos;
    } subs[MQ_SUBS];
    const char *will;
    uint32_t will_delay_s;
    bool keeps;  /* its session never ends: every promise is checked */
    bool sleeps; /* away for long: its queue grows beyond the window */
    bool churns; /* subscribes and unsubscribes all the time */
    bool wild;   /* clean start, expiry and user by chance */
    bool stays;  /* it leaves nobody who still answers */
};
extern const struct mq_role mq_roles[MQ_CLIENTS];
extern const char *const mq_topics[MQ_TOPICS];
/* Of delayed messages; all clients are one user. */
extern const char *const mq_names[MQ_NAMES];

struct mq_client {
    struct mq_conn *conn;
    bool connected; /* CONNACK came on it */
    uint64_t session;
    uint64_t silent; /* steps without news while waiting */
    struct mq_subscribed {
        bool want, flying;
        bool known;        /* no answer is missing */
        uint64_t acked_at; /* SUBACK came; 0: not subscribed, or not sure */
    } subs[MQ_SUBS];
    struct mq_out {
        uint64_t message;
        uint32_t delay_ms;
        uint16_t id;
        uint8_t qos;
        bool received; /* PUBREC came */
    } out[MQ_WINDOW];
    size_t out_n;
    struct mq_message same; /* topic and QoS of the last one */
    uint16_t next_id;
    struct mq_held {
        uint16_t id;
        uint64_t message;
    } * held; /* QoS 2, until PUBREL */
    size_t held_n, held_cap;
    struct mq_held *unacked; /* QoS 1, of this connection */
    size_t unacked_n, unacked_cap;
    struct u64map seen;     /* message -> how often it came as new */
    struct u64map expected; /* message -> rank << 2 | QoS of the delivery */
    uint32_t rank;          /* counts what is expected, in log order */
    uint32_t last[MQ_CLIENTS][MQ_TOPICS][3]; /* rank of the last delivery */
    uint32_t made[MQ_TOPICS][3];
    uint64_t newest[MQ_TOPICS][3]; /* message */
};

/* ---- the reference */
struct mq_owner {
    uint64_t token; /* 0: none */
    uint64_t node, incarnation, conn;
    uint32_t expiry_s;
    uint64_t will; /* message, 0: none */
    bool checked;  /* its OPEN had name_checked */
};

/* A client id at the log position that the reference has reached. */
struct mq_place {
    struct mq_owner owner, pending;
    uint64_t attached; /* rises with each owner */
    uint64_t attached_ms;
    uint64_t session;
    uint64_t ends_ms; /* of a session without an owner */
    uint64_t will_due_ms;
    uint64_t will;
    bool named;               /* see struct mq_conn; of the last owner */
    bool checked;             /* see struct mq_owner; likewise */
    uint32_t inbound;         /* QoS 2 ids, bits */
    uint8_t granted[MQ_SUBS]; /* QoS + 1, 0: not subscribed */
};

struct mq_delayed {
    uint64_t due, id, message;
    uint64_t every_ms;
    uint32_t left; /* how often it is still published */
    uint8_t name;
};

struct mq_log {
    struct machine *machine; /* one that lives as long as the run */
    uint64_t index;          /* reached */
    uint64_t live[MQ_NODES]; /* incarnation, 0: down */
    struct mq_place places[MQ_CLIENTS];
    struct mq_delayed *delayed;
    size_t delayed_n, delayed_cap;
    uint64_t retained[MQ_TOPICS];            /* message */
    uint32_t last[MQ_CLIENTS][MQ_TOPICS][3]; /* number */
    uint64_t attached;
    uint64_t barred_until_ms; /* see REVOKE_GRACE_MS */
    bool group;               /* the durable group is there, for good */
    bool sink;                /* the sink exists */
    uint64_t group_dropped;
    struct u64map group_expected;
    /* What the machine did with the entry being looked at. */
    uint64_t *routed; /* messages */
    size_t routed_n, routed_cap;
    uint64_t denied; /* drops for lack of a right */
};

/* What the operator made of the durable group. */
struct mq_group {
    bool begun;
    uint64_t policy;   /* which one */
    uint64_t settings; /* so many were applied */
    bool timeouts;     /* one of them has */
    bool poisoned;     /* members never acknowledge some messages */
    bool rejected;     /* members answer some messages with an error */
    bool repeats_qos2; /* redeliver_qos2 was proposed for all groups */
    uint64_t unseen;   /* messages of another group, which may be dropped */
    bool ordered;      /* the only one says so */
    uint64_t rank;
    uint64_t last[MQ_CLIENTS][MQ_TOPICS]; /* rank of what came last */
};

struct mq_event {
    uint64_t id; /* of the message; 0 in the reference */
    uint64_t connected_ms;
    unsigned client;
    bool connected, node_down;
};

struct mq_presence {
    bool drawn, wanted; /* does this run have the sink? */
    bool exists;        /* says the reference */
    struct mq_events {
        struct mq_event *v;
        size_t count, cap;
    } expected, received;
};

struct mq_shared {
    struct mq_message *messages; /* [0] is nobody */
    size_t message_n, message_cap;
    struct mq_conn **conns; /* by token - 1 */
    size_t conn_n, conn_cap;
    struct mq_client clients[MQ_CLIENTS];
    struct mq_log log;
    struct mq_group group;
    struct mq_presence presence;
    uint64_t clock;     /* counts what clients see and do */
    uint64_t left;      /* when a clean group's member went last */
    uint64_t joined;    /* when its first one got a SUBACK; 0: not yet */
    struct u64map late; /* message by the id it is asked about with */
    bool checked;
};

struct mq_message *mq_message(struct mq_shared *s, uint64_t number);
uint64_t mq_message_new(struct mq_shared *s, const struct mq_message *m);
bool mq_matches(const char *filter, unsigned topic);

/* ---- a node, for one life of its process */
struct mq_worker {
    struct session_host host;
    struct inbox *inbox;
    struct event *tick;
    struct mq_conn **conns;
    size_t conn_n, conn_cap;
    bool ended;
    uint64_t stopped_until; /* us, in the midst of a turn; 0: it is not */
    uint64_t asleep_until;  /* us, before a turn; 0: it is not */
};

struct mq_node {
    struct sim_node *node;
    struct mq_shared *shared;
    struct replica *replica;
    struct mq_worker workers[MQ_WORKERS];
    uint64_t hash; /* of the state, 0: not known */
    uint64_t probe_ms;
};

/* An operator's, or the API's. */
void mq_submit(struct mq_node *n, const struct command *c);

/* ---- sim_mqtt_worker.c */
void mq_worker_open(struct mq_worker *w, struct mq_node *n, unsigned number);
/* All stop before one is closed: sessions that end post to other workers. */
void mq_worker_stop(struct mq_worker *w);
void mq_worker_close(struct mq_worker *w);
void mq_worker_turn(struct mq_worker *w);
/* A client connects. */
void mq_accept(struct mq_node *n, struct mq_conn *c);
/* The client wrote something, or hung up. */
void mq_wake(const struct mq_conn *c);

/* ---- sim_mqtt_wire.c: what a client reads and writes */
struct mq_packet {
    uint8_t type; /* enum packet_type */
    uint8_t reason, qos;
    bool dup, retain, present;
    bool retained_sent; /* a SUBACK has retained-sent=true */
    uint16_t id;
    uint32_t attempt;     /* job-attempt; 0: none */
    uint64_t job_id;      /* 0: none */
    uint64_t ts, skipped; /* of a stream's message; 0: none */
    uint64_t message;     /* number */
};
bool mq_read(struct mq_conn *c, struct mq_packet *out);
void mq_write_connect(struct mq_conn *c, uint32_t expiry_s, uint64_t will);
void mq_write_publish(struct mq_conn *c, const struct mq_message *m,
                      const struct mq_out *o, bool dup);
void mq_write_ack(struct mq_conn *c, uint8_t type, uint16_t id);
void mq_write_rejection(struct mq_conn *c, uint16_t id);
void mq_write_subscribe(struct mq_conn *c, unsigned sub, bool wanted);
void mq_write_disconnect(struct mq_conn *c);
/* Of the answer to SUBSCRIBE and UNSUBSCRIBE. */
#define MQ_SUB_ID 100u

/* ---- sim_mqtt_rights.c */
const char *mq_listener(const struct mq_role *role);

/* ---- sim_mqtt_group.c */
/* An operator changes policies, drains, takes back delayed messages … */
void mq_operate(struct mq_node *n, struct rand *random);
/* After the faults: a head of one message costs three commits for each. */
void mq_widen_heads(struct mq_node *n);
/* Ends a pause of the group, so that it can come to rest. */
void mq_resume_group(struct mq_node *n);
/* The reference comes to a policy, to a message for the group. */
void mq_group_setting(struct mq_shared *s, const struct command_setting *c);
void mq_group_routed(struct mq_shared *s, struct mq_message *m);
bool mq_group_drops(int counter);
/* Does this run keep the group of clean sessions in memory? */
bool mq_clean_group_is_in_memory(void);
/* A member's connection gets it, as new. */
void mq_group_take(struct mq_shared *s, uint64_t token, uint64_t number);
bool mq_group_rests(const struct mq_node *n);
/* Calls `fn`, with `s`, for each dead letter of a group in the reference. */
void mq_read_dead_letters(struct mq_shared *s, const char *group,
                          bool (*fn)(void *s, const struct lane_item *item));
void mq_group_verdict(struct mq_shared *s);

/* ---- sim_mqtt_sink.c */
void mq_sink_operate(struct mq_node *n, struct rand *random);
/* On the leader: the destination confirms, rejects or fails some messages. */
void mq_sink_write(struct mq_node *n, struct rand *random);
/* The reference comes to a setting (true if it is the sink's), to a message. */
bool mq_sink_setting(struct mq_shared *s, const struct command_setting *c);
void mq_sink_routed(const struct mq_shared *s, struct mq_message *m);
void mq_sink_verdict(struct mq_shared *s);

/* ---- sim_mqtt_presence.c: as for the other sink */
void mq_presence_operate(struct mq_node *n, struct rand *random);
void mq_presence_write(struct mq_node *n, struct rand *random);
bool mq_presence_setting(struct mq_shared *s, const struct command_setting *c);
/* The reference comes to a change of a session's owner. */
void mq_presence_expect(struct mq_shared *s, struct mq_event event);
void mq_presence_verdict(const struct mq_shared *s);
void mq_presence_close(struct mq_presence *p);

/* ---- sim_mqtt_bridges.c */
void mq_bridge_hold(struct mq_node *n);
void mq_bridge_return(struct mq_node *n);

/* ---- sim_mqtt_client.c */
void mq_clients_begin(struct mq_shared *s);
void mq_clients_step(struct mq_node *n, struct rand *random, bool calm);
/* Was anybody who wants the topic told so before then? */
const char *mq_promised(const struct mq_shared *s, unsigned topic, uint64_t at);
bool mq_clients_idle(const struct mq_shared *s);
void mq_clients_close(struct mq_shared *s);
const struct mq_role *mq_role_of(const struct mq_shared *s,
                                 const struct mq_client *c);

/* ---- sim_mqtt_receive.c */
void mq_take_publish(struct mq_shared *s, struct mq_client *c,
                     const struct mq_packet *p);
void mq_take_pubrel(struct mq_shared *s, struct mq_client *c,
                    const struct mq_packet *p);
/* Acknowledges some now, some later. */
void mq_acknowledge(struct mq_shared *s, struct mq_client *c,
                    struct rand *random, bool calm);
/* Was everything promised kept? */
void mq_clients_verdict(struct mq_shared *s);

/* One entry on its way through the reference. */
struct mq_step {
    struct mq_shared *shared;
    struct mq_log *log;
    uint64_t index, stamp, node, incarnation;
    uint64_t date; /* the stamp on the calendar */
    size_t routed; /* of log->routed, that many are explained */
    /* Of the command, as far as wills go; NULL: it publishes none. */
    const struct command_rights *rights;
    unsigned whose;         /* of this client; MQ_CLIENTS: of all */
    uint64_t refused;       /* delayed messages that were not to go out */
    uint64_t refused_wills; /* at most so many wills were not */
};

/* ---- sim_mqtt_log.c; the first two do nothing for what it has seen */
void mq_log_apply(struct mq_shared *s, const struct cluster_entry *e);
void mq_log_node(struct mq_shared *s, const struct cluster_entry *e,
                 uint64_t node, uint64_t incarnation, bool up);
void mq_log_begin(struct mq_shared *s);
void mq_log_close(struct mq_log *log);
void mq_expect_ignored(const struct mq_step *st, const char *what, bool ignored,
                       bool want);
/* The next message that the machine published must be this one. */
void mq_routed_next(struct mq_step *st, uint64_t number);

/* ---- sim_mqtt_delayed.c: commands, and the machine against the reference */
void mq_delayed_add(struct mq_step *st, const struct command_publish *p,
                    uint64_t id, uint64_t number);
void mq_delayed_take_back(struct mq_step *st, const struct command_publish *p,
                          const struct machine_result *r);
/* Checks whether the message is refused because its user was deleted. */
bool mq_delayed_is_barred(struct mq_step *st, uint64_t number,
                          const struct machine_result *r);
void mq_delayed_revoke(struct mq_step *st, const struct command_revoke *c,
                       bool ignored);
void mq_delayed_fire(struct mq_step *st, const struct command_fire *f);
void mq_delayed_cancel(struct mq_step *st, uint64_t id, bool ignored);
void mq_delayed_move(struct mq_step *st, const struct command_move *c,
                     bool ignored);
void mq_delayed_check(const struct mq_step *st);

#endif
