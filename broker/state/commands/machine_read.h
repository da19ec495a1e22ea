/* Reads the state machine. Owner: the machine's thread. */
#ifndef BROKER_STATE_COMMANDS_MACHINE_READ_H
#define BROKER_STATE_COMMANDS_MACHINE_READ_H

#include "broker/state/ground/delayed.h"
#include "broker/state/ground/retained.h"
#include "broker/state/model/events.h"

/* Emits route, group_changed (joined) and setting for everything there is. */
void machine_announce(struct machine *m);

/* Would an OPEN of this client id be refused for clients_max? For a cluster of
 * one, where apply cannot count the sessions that are not in the log. */
bool machine_is_full(const struct machine *m, struct bytes client_id);
/* Has the client id of this OPEN a session that belongs to another user at this
 * cluster time? A session belongs to the user name of its last connection, and
 * all anonymous clients are one user. An imported session without a user name
 * belongs to the first user who connects. */
bool machine_has_other_user(const struct machine *m,
                            const struct command_open *o, uint64_t now_ms);
/* Is this OPEN refused for the session's owner? With `same_user`, that is
 * machine_has_other_user(). With `respects_owner`, a session whose last user
 * name was checked admits only that name, checked again, unless the session is
 * offline and has neither subscriptions nor messages. */
bool machine_forbids_open(const struct machine *m, const struct command_open *o,
                          uint64_t now_ms);
/* The delayed message that a PUBLISH with these names would replace. Reads
 * delayed_id, client_id, username and listener. False if there is none. */
bool machine_find_delayed(const struct machine *m,
                          const struct command_publish *p,
                          struct delayed_view *out);
/* Is this a message of QoS 2 that was accepted before, and not released? */
bool machine_is_repeat(const struct machine *m,
                       const struct command_publish *p);
/* For the proposer of a STEP: see command_step.subscribed. */
bool machine_is_subscribed(struct machine *m, const struct command_publish *p);
/* Would this PUBLISH or STEP be a duplicate at that time? */
bool machine_is_duplicate(const struct machine *m,
                          const struct command_publish *p, uint64_t now_ms);

struct machine_session {
    uint64_t id;
    struct bytes client_id, username, peer, listener;
    uint64_t node, conn; /* node 0: offline */
    bool durable, online;
    bool is_bridge;    /* the local session of one of this cluster's bridges */
    bool lacks_remote; /* that bridge is not connected to its remote broker */
    bool unlogged;     /* its OPEN is not in the log: a cluster of one */
    uint8_t version;
    bool clean_start;
    uint16_t keep_alive, port;
    uint32_t expiry_s, receive_max, queue_max;
    uint64_t created_ms, connected_ms, disconnected_ms;
    uint64_t queued, inflight, dropped; /* of durable sessions */
    uint64_t subscriptions;
};
bool machine_session_get(const struct machine *m, struct bytes client_id,
                         struct machine_session *out);
bool machine_session_by_id(const struct machine *m, uint64_t id,
                           struct machine_session *out);
/* A view. It also names a member whose jobs wait for it to reconnect. Empty if
 * the member's session has ended otherwise. */
struct bytes machine_member_client_id(const struct machine *m,
                                      const struct group_member *member);
/* In order of id, after `after`; fn returns false to stop. */
void machine_sessions_list(const struct machine *m, uint64_t after,
                           bool (*fn)(void *ctx,
                                      const struct machine_session *s),
                           void *ctx);
/* The same for the clients of one user, or for all if `username` is empty.
 * It passes over the first `skip` of them. */
void machine_user_sessions_list(const struct machine *m, struct bytes username,
                                uint64_t after, uint64_t skip,
                                bool (*fn)(void *ctx,
                                           const struct machine_session *s),
                                void *ctx);
uint64_t machine_user_sessions_count(const struct machine *m,
                                     struct bytes username);
/* Subscriptions held in the machine (durable sessions; shared ones of all). */
void machine_subscriptions_list(
    const struct machine *m, uint64_t session,
    bool (*fn)(void *ctx, const struct machine_subscription *s), void *ctx);
/* The same without the first `skip`. Passing over them is fast if the last call
 * for this session had the same or a slightly lower number. */
void machine_subscriptions_list_from(
    struct machine *m, uint64_t session, uint64_t skip,
    bool (*fn)(void *ctx, const struct machine_subscription *s), void *ctx);
/* Passes over whole sessions that have at most `rank` subscriptions in all, and
 * returns that number. Unless it is 0, *after is the last one's id. It goes up
 * to `steps` sessions from where the last call ended, so it may pass fewer. */
uint64_t machine_subscriptions_seek(struct machine *m, uint64_t rank,
                                    size_t steps, uint64_t *after);
/* How many those functions list for all sessions, by `durable` and by QoS.
 * False while the rows of an ended session are being freed. */
bool machine_subscriptions_count(const struct machine *m, uint64_t out[2][3]);
/* The queue of a durable session, in order, behind the number `after` (0: from
 * the start). */
struct machine_queued {
    uint64_t seq;
    bool inflight; /* its owner has it; else it waits */
    uint8_t qos;   /* effective */
    uint64_t id;   /* of the message */
    const struct message *message;
};
void machine_queue_list(const struct machine *m, uint64_t session,
                        uint64_t after,
                        bool (*fn)(void *ctx, const struct machine_queued *q),
                        void *ctx);
/* The group's job that has this number in that queue, or NULL. */
const struct group_entry *machine_queued_job(const struct machine *m,
                                             uint64_t session, uint64_t seq);
struct retained *machine_retained(struct machine *m);
struct delayed *machine_delayed(struct machine *m);
struct groups *machine_groups(struct machine *m);
/* Cluster time of the last applied entry; may be 0 after a load. */
uint64_t machine_stamp_ms(const struct machine *m);
struct machine_counts {
    uint64_t sessions, online, durable_sessions, subscriptions, routes;
    uint64_t retained, delayed, bodies, body_bytes, queued, groups, members;
};
void machine_counts(const struct machine *m, struct machine_counts *out);

#endif
