/* Counters: plain 64-bit words in a block per thread, written by that thread
 * alone with relaxed stores, summed by the reader. Adding one is one line in
 * COUNTERS; the name is what the API and Prometheus show
 * (dots become underscores there). */
#ifndef BROKER_BASE_COUNTER_H
#define BROKER_BASE_COUNTER_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

/* clang-format off */
#define COUNTERS(X)                                                            \
    X(BYTES_RECEIVED, "bytes.received")                                        \
    X(BYTES_SENT, "bytes.sent")                                                \
    X(PACKETS_RECEIVED, "packets.received")                                    \
    X(PACKETS_SENT, "packets.sent")                                            \
    X(PACKETS_CONNECT_RECEIVED, "packets.connect.received")                    \
    X(PACKETS_CONNACK_SENT, "packets.connack.sent")                            \
    X(PACKETS_CONNACK_ERROR, "packets.connack.error")                          \
    X(PACKETS_CONNACK_AUTH_ERROR, "packets.connack.auth_error")                \
    X(PACKETS_PUBLISH_RECEIVED, "packets.publish.received")                    \
    X(PACKETS_PUBLISH_SENT, "packets.publish.sent")                            \
    X(PACKETS_PUBLISH_ERROR, "packets.publish.error")                          \
    X(PACKETS_PUBLISH_AUTH_ERROR, "packets.publish.auth_error")                \
    X(PACKETS_PUBACK_RECEIVED, "packets.puback.received")                      \
    X(PACKETS_PUBACK_SENT, "packets.puback.sent")                              \
    X(PACKETS_PUBREC_RECEIVED, "packets.pubrec.received")                      \
    X(PACKETS_PUBREC_SENT, "packets.pubrec.sent")                              \
    X(PACKETS_PUBREL_RECEIVED, "packets.pubrel.received")                      \
    X(PACKETS_PUBREL_SENT, "packets.pubrel.sent")                              \
    X(PACKETS_PUBCOMP_RECEIVED, "packets.pubcomp.received")                    \
    X(PACKETS_PUBCOMP_SENT, "packets.pubcomp.sent")                            \
    X(PACKETS_SUBSCRIBE_RECEIVED, "packets.subscribe.received")                \
    X(PACKETS_SUBSCRIBE_ERROR, "packets.subscribe.error")                      \
    X(PACKETS_SUBSCRIBE_AUTH_ERROR, "packets.subscribe.auth_error")            \
    X(PACKETS_SUBACK_SENT, "packets.suback.sent")                              \
    X(PACKETS_UNSUBSCRIBE_RECEIVED, "packets.unsubscribe.received")            \
    X(PACKETS_UNSUBACK_SENT, "packets.unsuback.sent")                          \
    X(PACKETS_PINGREQ_RECEIVED, "packets.pingreq.received")                    \
    X(PACKETS_PINGRESP_SENT, "packets.pingresp.sent")                          \
    X(PACKETS_DISCONNECT_RECEIVED, "packets.disconnect.received")              \
    X(PACKETS_DISCONNECT_SENT, "packets.disconnect.sent")                      \
    X(PACKETS_AUTH_RECEIVED, "packets.auth.received")                          \
    X(PACKETS_MALFORMED, "packets.malformed")                                  \
    X(MESSAGES_RECEIVED, "messages.received")                                  \
    X(MESSAGES_ACCEPTED, "messages.accepted")                                  \
    X(PAYLOAD_BYTES_RECEIVED, "messages.received.bytes")                       \
    X(PAYLOAD_BYTES_SENT, "messages.sent.bytes")                               \
    X(MESSAGES_SENT, "messages.sent")                                          \
    X(MESSAGES_QOS0_RECEIVED, "messages.qos0.received")                        \
    X(MESSAGES_QOS1_RECEIVED, "messages.qos1.received")                        \
    X(MESSAGES_QOS2_RECEIVED, "messages.qos2.received")                        \
    X(MESSAGES_QOS0_SENT, "messages.qos0.sent")                                \
    X(MESSAGES_QOS1_SENT, "messages.qos1.sent")                                \
    X(MESSAGES_QOS2_SENT, "messages.qos2.sent")                                \
    X(MESSAGES_PUBLISH, "messages.publish")                                    \
    X(MESSAGES_DELIVERED, "messages.delivered")                                \
    X(MESSAGES_ACKED, "messages.acked")                                        \
    X(MESSAGES_FORWARD, "messages.forward")                                    \
    X(MESSAGES_PERSISTED, "messages.persisted")                                \
    X(MESSAGES_DELAYED, "messages.delayed")                                    \
    X(MESSAGES_DELAYED_FIRED, "messages.delayed.fired")                        \
    X(MESSAGES_DELAYED_CANCELLED, "messages.delayed.cancelled")                \
    X(MESSAGES_RETAINED, "messages.retained")                                  \
    X(MESSAGES_DROPPED, "messages.dropped")                                    \
    X(DROPPED_NO_SUBSCRIBERS, "messages.dropped.no_subscribers")               \
    X(DROPPED_QUOTA, "messages.dropped.quota_exceeded")                        \
    X(DROPPED_STORAGE_FULL, "messages.dropped.storage_full")                   \
    X(DROPPED_RECEIVE_MAXIMUM, "messages.dropped.receive_maximum")             \
    X(DELIVERY_DROPPED, "delivery.dropped")                                    \
    X(DELIVERY_DROPPED_NO_LOCAL, "delivery.dropped.no_local")                  \
    X(DELIVERY_DROPPED_TOO_LARGE, "delivery.dropped.too_large")                \
    X(DELIVERY_DROPPED_QOS0, "delivery.dropped.qos0_msg")                      \
    X(DELIVERY_DROPPED_QUEUE_FULL, "delivery.dropped.queue_full")              \
    X(DELIVERY_DROPPED_EXPIRED, "delivery.dropped.expired")                    \
    X(DELIVERY_DROPPED_DENIED, "delivery.dropped.denied")                      \
    X(DELIVERY_DROPPED_SESSION, "delivery.dropped.session_ended")              \
    X(DELIVERY_DROPPED_AGE, "delivery.dropped.max_age")                        \
    X(DELIVERY_DROPPED_DELIVERIES, "delivery.dropped.max_deliveries")          \
    X(DELIVERY_DROPPED_DRAINED, "delivery.dropped.drained")                    \
    X(DELIVERY_DROPPED_NODE_LOST, "delivery.dropped.node_lost")                \
    X(CLIENT_CONNECT, "client.connect")                                        \
    X(CLIENT_CONNECTED, "client.connected")                                    \
    X(CLIENT_DISCONNECTED, "client.disconnected")                              \
    X(CLIENT_CONNECT_TIMEOUT, "client.connect_timeout")                        \
    X(CLIENT_KEEPALIVE_TIMEOUT, "client.keepalive_timeout")                    \
    X(CLIENT_LOGIN_EXPIRED, "client.login_expired")                            \
    X(CLIENT_SENT_AWAY, "client.sent_away")                                    \
    X(CLIENT_SUBSCRIBE, "client.subscribe")                                    \
    X(CLIENT_UNSUBSCRIBE, "client.unsubscribe")                                \
    X(CLIENT_REFUSED_LIMIT, "client.refused.limit")                            \
    X(SESSION_CREATED, "session.created")                                      \
    X(SESSION_RESUMED, "session.resumed")                                      \
    X(SESSION_TAKENOVER, "session.takenover")                                  \
    X(SESSION_DISCARDED, "session.discarded")                                  \
    X(SESSION_TERMINATED, "session.terminated")                                \
    X(AUTHENTICATION_SUCCESS, "authentication.success")                        \
    X(AUTHENTICATION_FAILURE, "authentication.failure")                        \
    X(AUTHENTICATION_ANONYMOUS, "authentication.success.anonymous")            \
    X(AUTHORIZATION_ALLOW, "authorization.allow")                              \
    X(AUTHORIZATION_DENY, "authorization.deny")                                \
    X(ACCESS_QUESTIONS, "access.questions")                                    \
    X(ACCESS_LATE, "access.late")                                              \
    X(ACCESS_REFUSED_BUSY, "access.refused_busy")                              \
    X(ACCESS_ERRORS, "access.errors")                                          \
    X(WILL_PUBLISHED, "will.published")                                        \
    X(SHARED_REDELIVERED, "shared.redelivered")                                \
    X(SHARED_QOS0_MISSED, "shared.qos0_missed")                                \
    X(SHARED_NO_MEMBER, "shared.no_member")                                    \
    X(SHARED_DEAD_LETTERS, "shared.dead_letters")                              \
    X(MESH_SENT, "mesh.sent")                                                  \
    X(MESH_RECEIVED, "mesh.received")                                          \
    X(MESH_RESENT, "mesh.resent")                                              \
    X(MESH_DROPPED, "mesh.dropped")                                            \
    X(CLUSTER_PROPOSED, "cluster.proposed")                                    \
    X(CLUSTER_REPROPOSED, "cluster.reproposed")                                \
    X(CLUSTER_APPLIED, "cluster.applied")                                      \
    X(CLUSTER_COMMANDS_IGNORED, "cluster.commands.ignored")                    \
    X(CLUSTER_ELECTIONS, "cluster.elections")                                  \
    X(CLUSTER_LEASE_LOST, "cluster.lease.lost")                                \
    X(CLUSTER_SNAPSHOTS_SENT, "cluster.snapshots.sent")                        \
    X(CLUSTER_SNAPSHOTS_INSTALLED, "cluster.snapshots.installed")              \
    X(CLUSTER_HELD, "cluster.held_by_admission")                               \
    X(LOG_COMMITS, "log.commits")                                              \
    X(LOG_BYTES, "log.bytes")                                                  \
    X(CHECKPOINTS, "checkpoint.count")                                         \
    X(CHECKPOINT_ROWS, "checkpoint.rows")                                      \
    X(CHECKPOINT_BYTES, "checkpoint.bytes")                                    \
    X(CLIENT_REFUSED_NODE, "client.refused.connections")                       \
    X(CLIENT_REFUSED_LISTENER, "client.refused.listener")                      \
    X(CLIENT_REFUSED_ADDRESS, "client.refused.address")                        \
    X(CLIENT_REFUSED_UNAUTHENTICATED, "client.refused.unauthenticated")        \
    X(CLIENT_REFUSED_PROXY, "client.refused.proxy")                            \
    X(CLIENT_REFUSED_TLS, "client.refused.tls")                                \
    X(CLIENT_REFUSED_WEBSOCKET, "client.refused.websocket")                    \
    X(CLIENT_TLS_HANDSHAKES, "client.tls.handshakes")                          \
    X(CLIENT_TLS_RESUMED, "client.tls.resumed")                                \
    X(CLIENT_THROTTLED_BYTES, "client.throttled.bytes_rate")                   \
    X(PACKETS_AUTH_SENT, "packets.auth.sent")                                  \
    X(DROPPED_MESSAGE_SIZE, "messages.dropped.message_size")                   \
    X(TOPIC_OVER_LIMITS, "topic.refused.limit")                                \
    X(SUBSCRIBE_OVER_LIMITS, "subscribe.refused.limit")                        \
    X(CLIENT_OVER_RECEIVE_MAXIMUM, "client.over_receive_maximum")              \
    X(CLIENT_HELD_MESSAGE_RATE, "client.held.message_rate")                    \
    X(CLIENT_REFUSED_CONNECT_RATE, "client.refused.connect_rate")              \
    X(CLIENT_REFUSED_TAKEOVER_RATE, "client.refused.takeover_rate")            \
    X(CLIENT_REFUSED_SESSION_OWNER, "client.refused.session_owner")            \
    X(DELIVERY_WAITED_INFLIGHT_BYTES, "delivery.waited.inflight_bytes")        \
    X(AUTHENTICATION_AGAIN, "authentication.again")                            \
    X(CLIENT_REFUSED_BANNED, "client.refused.banned")                          \
    X(CLIENT_CLOSED_BANNED, "client.closed.banned")                            \
    X(ADMIN_REFUSED, "admin.login.refused")                                    \
    X(ADMIN_LOCKED, "admin.login.locked")                                    \
    X(CLUSTER_REFUSED_MISSING, "cluster.refused.no_certificate")               \
    X(CLUSTER_REFUSED_EXPIRED, "cluster.refused.expired")                      \
    X(CLUSTER_REFUSED_UNTRUSTED, "cluster.refused.untrusted")                  \
    X(CLUSTER_REFUSED_NODE, "cluster.refused.other_node")                      \
    X(CLUSTER_REFUSED_MALFORMED, "cluster.refused.malformed")                  \
    X(CLUSTER_REFUSED_HELLO, "cluster.refused.hello")                          \
    X(CLUSTER_REFUSED_TIMEOUT, "cluster.refused.timeout")                      \
    X(CLUSTER_REFUSED_CROWDED, "cluster.refused.crowded")                      \
    X(CLUSTER_REFUSED_BY_PEER, "cluster.refused_by_peer")                      \
    X(PACKETS_TOO_LARGE, "packets.too_large")                                  \
    X(CLIENT_REFUSED_LOGIN_FAILURES, "client.refused.login_failures")          \
    X(DROPPED_NO_QUORUM, "messages.dropped.no_quorum")                         \
    X(LISTENER_PAUSED, "listener.paused")                                      \
    X(RELOAD_FAILED, "config.reload.failed")                                   \
    X(ACKS_MISSED, "packets.ack.missed")                                       \
    X(WEBSOCKET_MALFORMED, "websocket.frames.refused")                         \
    X(CLUSTER_SNAPSHOTS_FAILED, "cluster.snapshots.not_received")              \
    X(CLUSTER_SNAPSHOTS_CANCELLED, "cluster.snapshots.cancelled")              \
    X(REQUESTS_INTERRUPTED, "requests.interrupted")                            \
    X(REQUESTS_NO_SUBSCRIBERS, "requests.no_subscribers")                      \
    X(REQUESTS_RECEIVED, "requests.received")                                  \
    X(REQUESTS_REFUSED, "requests.refused")                                    \
    X(REQUESTS_REPLIED, "requests.replied")                                    \
    X(REQUESTS_REPLIES_DROPPED, "requests.replies.dropped")                    \
    X(REQUESTS_FAILED, "requests.failed")                                      \
    X(REQUESTS_TIMEOUT, "requests.timeout")                                    \
    X(ADMIN_BAD_REQUESTS, "admin.refused.bad_request")                         \
    X(ADMIN_REFUSED_ORIGIN, "admin.refused.origin")                            \
    X(DELIVERY_DROPPED_OVERTAKEN, "delivery.dropped.overtaken")                \
    X(DELIVERY_DROPPED_BACKLOG_FULL, "delivery.dropped.backlog_full")          \
    X(DROPPED_MEMORY_FULL, "messages.dropped.memory_full")                     \
    X(CLIENT_CLOSED_QUEUE_FULL, "client.closed.queue_full")                    \
    X(CLIENT_REFUSED_MEMORY, "client.refused.memory")                          \
    X(BACKLOG_WRITTEN, "backlog.written")                                      \
    X(BACKLOG_REFILLED, "backlog.refilled")                                    \
    X(BACKLOG_SHELVED, "backlog.shelved")                                      \
    X(FANOUTS_CREATED, "fanout.created")                                       \
    X(FANOUTS_REFUSED, "fanout.refused")                                       \
    X(DEDUP_DUPLICATES, "dedup.duplicates")                                    \
    X(DEDUP_REFUSED, "dedup.refused")                                          \
    X(HISTORY_RECORDED, "history.recorded")                                    \
    X(HISTORY_DROPPED, "history.dropped")                                      \
    X(HISTORY_STEPS_RECORDED, "history.steps.recorded")                        \
    X(HISTORY_STEPS_DROPPED, "history.steps.dropped")                          \
    X(STEPS_CONDITION_FAILED, "steps.condition_failed")                        \
    X(STEPS_JOBS_COMPLETED, "steps.jobs_completed")                            \
    X(STEPS_MALFORMED, "steps.malformed")                                      \
    X(STREAMS_EVICTED, "streams.evicted")                                      \
    X(SHARED_RETRIED, "shared.retried")                                        \
    X(SHARED_DEAD_LETTERS_DROPPED, "shared.dead_letters.dropped")              \
    X(MESSAGES_DELAYED_EMPTY, "messages.delayed.empty")                        \
    X(MESSAGES_DELAYED_HELD, "messages.delayed.held")                          \
    X(MESSAGES_MISADDRESSED, "messages.misaddressed")                          \
    X(MESSAGES_DELAYED_UNMATCHED, "messages.delayed.unmatched")                \
    X(AUTHENTICATION_UNAVAILABLE, "authentication.unavailable")                \
    X(CLIENT_CLOSED_MEMORY, "client.closed.memory")                            \
    X(CLIENT_HELD_MEMORY, "client.held.memory")                                \
    X(CLIENT_HELD_SLOW_SUBSCRIBER, "client.held.slow_subscriber")              \
    X(CLIENT_HELD_STARTUP, "client.held.startup")                              \
    X(CLIENT_HELD_AUTHORIZATION, "client.held.authorization")                  \
    X(CLIENT_HELD_SESSION, "client.held.session")                              \
    X(CLIENT_HELD_NO_QUORUM, "client.held.no_quorum")                          \
    X(CLIENT_HELD_UNACKNOWLEDGED, "client.held.unacknowledged")                \
    X(CLIENT_HELD_SUBSCRIPTIONS, "client.held.subscriptions")                  \
    X(CLIENT_HELD_ORDER, "client.held.order")                                  \
    X(CLIENT_HELD_CLOSING, "client.held.closing")                              \
    X(CLIENT_HELD_REPLICATION, "client.held.replication")                      \
    X(CLIENT_HELD_LOG, "client.held.log")                                      \
    X(CLIENT_HELD_FANOUT, "client.held.fanout")                                \
    X(CLIENT_HELD_LINK, "client.held.link")                                    \
    X(CLIENT_HELD_GROUP_LINK, "client.held.group_link")                        \
    X(CLIENT_HELD_OTHER_WORKER, "client.held.other_worker")                    \
    X(WORKER_GATHER_SLEEPS, "worker.gather_sleeps")                            \
    X(SUBSCRIBE_REFUSED_MEMORY, "subscribe.refused.memory")                    \
    X(CLIENT_CLOSED_UNACKNOWLEDGED, "client.closed.unacknowledged")            \
    X(ADMIN_REFUSED_CONNECTIONS, "admin.refused.connections")
/* clang-format on */

enum counter {
#define COUNTER_ENUM(name, text) COUNTER_##name,
    COUNTERS(COUNTER_ENUM)
#undef COUNTER_ENUM
        COUNTER_MAX
};

/* Histograms: how often something took how long. */
enum latency {
    LATENCY_COMMIT,   /* from a worker's batch of commands to its answer */
    LATENCY_DELIVERY, /* from publishing to the receiver's worker, of the oldest
                         message of each batch that comes to it by way of the
                         log, another worker or another node */
    LATENCY_MAX,
};
#define LATENCY_BUCKETS 13u /* and one for all that took longer */
extern const uint32_t latency_bounds_ms[LATENCY_BUCKETS];
struct latency_counts {
    uint64_t in[LATENCY_BUCKETS + 1]; /* up to this bound, above the last */
    uint64_t sum_ms;
};

struct counter_block {
    _Atomic uint64_t v[COUNTER_MAX];
    _Atomic uint64_t latency[LATENCY_MAX][LATENCY_BUCKETS + 2]; /* [last]: ms */
};

/* The calling thread's block; registered on first use, kept for ever (a dead
 * thread's counts go on counting). */
extern _Thread_local struct counter_block *counter_mine;
struct counter_block *counter_block_register(void);

static inline void counter_add(enum counter c, uint64_t n)
{
    struct counter_block *b =
        counter_mine != NULL ? counter_mine : counter_block_register();
    uint64_t old = atomic_load_explicit(&b->v[c], memory_order_relaxed);
    atomic_store_explicit(&b->v[c], old + n, memory_order_relaxed);
}

/* Sum over all threads. Any thread. */
uint64_t counter_sum(enum counter c);
/* Clients that are connected. Of two sums that are taken one after the other
 * the second may be ahead: that is none, not 2^64. */
uint64_t counter_connected(void);
const char *counter_name(enum counter c);

/* Times in ms; of two clocks, one may be behind. */
void latency_add(enum latency l, uint64_t from, uint64_t to);
/* Over all threads. Any thread. */
void latency_sum(enum latency l, struct latency_counts *out);

#endif
