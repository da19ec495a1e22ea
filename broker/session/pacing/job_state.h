/* The jobs that a connection has from shared groups. A job is reserved (in its
 * membership's list, unsent), sent, or revoked (timed out or failed, but the
 * client still holds its packet id). jobs.h describes how jobs move. Private to
 * broker/session. Owner: the worker. */
#ifndef BROKER_SESSION_PACING_JOB_STATE_H
#define BROKER_SESSION_PACING_JOB_STATE_H

#include "base/hashmap.h"
#include "base/list.h"
#include "broker/mqtt/share_strategy.h"
#include "broker/session/containers/inflight.h"
#include "broker/session/core/session_state.h"
#include "broker/session/pacing/job_window.h"

struct held_job {
    struct list link; /* job_list.reserved, consumer.sent or .revoked */
    struct job_list *list;
    /* A reference. NULL once a durable group's job is sent. */
    struct message *message;
    uint64_t id, number; /* as in struct share_job; 0 in a transient group */
    uint64_t seq;        /* in a persistent session's queue; otherwise 0 */
    uint64_t order;      /* of sending on this connection, from 1 */
    uint64_t since_ms;   /* when it was reserved, sent or extended */
    union {
        /* Sent: the clocks of this job and all later ones restarted then. */
        uint64_t restart_ms;
        /* Revoked: the order of the last job that had been sent by then. */
        uint64_t revoked_order;
    };
    uint32_t subscription_id;
    uint16_t packet_id;
    uint16_t attempt;
    uint8_t qos;
    uint8_t refusal; /* enum step_refusal of a report that it has failed */
    bool retain : 1, dup : 1;
    bool begun : 1;  /* see struct machine_delivery */
    bool resent : 1; /* see struct share_job */
    bool failed : 1; /* revoked; its acknowledgement only frees the packet id */
    bool overdue : 1;   /* reserved: see struct share_job */
    bool defaulted : 1; /* revoked by the default time-out */
    bool stored : 1;    /* see job_store.h; `id` is 0 until that is committed */
};

/* The numbers of a REPORT_PACE. */
struct job_pace {
    uint16_t window, limit, allowance;
    bool stalled;
};

/* One membership of the connection. */
struct job_list {
    struct consumer *consumer;
    struct list reserved;    /* oldest first */
    struct list ready_link;  /* in consumer.ready, if it may have one to send */
    struct list active_link; /* in consumer.active, or in none */
    uint64_t member;         /* 0: a transient group */
    uint64_t group;
    uint64_t used_ms; /* when a job last arrived or ended */
    /* When the client could begin its current job, and how long it has needed
     * for the last one. */
    uint64_t began_ms, job_ms;
    uint32_t reserved_count, sent_count, revoked_count;
    uint32_t skipped_count; /* of sent_count; see send_order.h */
    uint32_t ack_timeout_s;
    bool default_ack_timeout; /* see struct share_job */
    uint16_t prefetch;
    uint8_t priority;

    /* transient groups */
    uint64_t route_generation; /* at which the policy was read */
    uint64_t passed_ms;        /* when reservations were last passed on */

    /* durable groups */
    uint64_t sent_number;   /* the highest */
    uint64_t stalled_ms;    /* when the stall began */
    uint64_t kept_until_ms; /* see job_tick_keep_place(); otherwise 0 */
    uint32_t epoch, returned_epoch;
    struct job_pace reported;
    bool stalled;
    bool ordered, gated, redeliver_qos2, single_attempt;
    bool refused;         /* it is ordered, and its last job was refused */
    uint32_t interval_ms; /* of its last job; see struct share_job */
    bool qos2;            /* its last job needed a second commit */
    bool left; /* the membership has ended; it is not in consumer.members */
};

struct consumer {
    struct session *session;
    struct job_window window;
    struct send_order order;
    struct u64map members;  /* durable groups: member id -> struct job_list */
    struct u64map groups;   /* transient groups: group id -> struct job_list */
    struct u64map rejected; /* a set of slots; see job_store_rejected() */
    struct job_list *last;  /* the one that was looked up last, or NULL */
    struct list ready[SHARE_PRIORITY_MAX + 1]; /* lists, served in turn */
    struct list active;    /* lists that were used in the last second */
    struct list sent;      /* in sending order */
    struct list revoked;   /* in the order of revocation */
    struct list tick_link; /* in host_state.consumers while a list is active, or
                              it awaits a retry */
    struct list refuser_link; /* in host_state.refusers, or in none */
    uint64_t sent_order;      /* of the last job that was sent */
    uint64_t acked_order;     /* the highest that was acknowledged */
    uint64_t acked_ms;        /* when a job last left the window */
    uint64_t progress_ms;     /* see session_info.jobs_silent_ms */
    uint64_t packets_at_send; /* session.received_packets at the last job */
    /* publisher.messages and session.sent_packets when a job last ended, or was
     * sent into an empty window. */
    uint64_t published, answered;
    uint64_t due_ms; /* no job times out earlier */
    /* The earliest time of the next REPORT_EXTENDED; 0 before UNSUBSCRIBE. */
    uint64_t next_extended_ms;
    /* Until then, a place is kept for a rate-limited group of that priority. */
    uint64_t paced_until_ms;
    uint32_t paced_interval_ms;
    uint8_t paced_priority;
    uint32_t reserved_count;     /* of all lists */
    uint32_t transient_count;    /* of those, in transient groups */
    uint32_t stalled_count;      /* lists */
    uint32_t unsubscribing;      /* UNSUBSCRIBE packets in progress */
    uint32_t refused_generation; /* access_generation of the last refusal */
    uint32_t stray_pubcomps;     /* for packet ids that were not in flight */
    uint16_t prefetch_max;       /* of the active lists */
    bool adaptive;               /* an active list has no prefetch */
    bool published_several;      /* between its last two acknowledgements */
    bool unordered;         /* it has acknowledged a job before an older one */
    bool transient_stalled; /* until it has worked off its reservations */
    bool blocked; /* its time-outs end the connection; see job_clock.h */
    bool yields;  /* other messages get the next free place under a common limit
                   */
};

static inline struct consumer *consumer_of(const struct session *s)
{
    return s->receiver != NULL ? s->receiver->consumer : NULL;
}

/* Jobs that are sent, and neither acknowledged nor revoked. */
static inline uint32_t consumer_in_flight(const struct consumer *c)
{
    return c->session->receiver->jobs_in_flight;
}

/* Those that count against the adaptive window. */
static inline uint32_t consumer_window_used(const struct consumer *c)
{
    return consumer_in_flight(c) - c->order.skipped_count;
}

#define CONSUMER_RETRY_PAUSE_MAX_MS 600000U

/* For a consumer without jobs in flight: did its last job time out so recently
 * that it may be in a back-off? Those double, so the limit follows the silence.
 */
static inline bool consumer_awaits_retry(const struct consumer *c)
{
    uint64_t pause_ms = c->session->host->now_ms - c->acked_ms;
    return !list_empty(&c->revoked) && pause_ms < CONSUMER_RETRY_PAUSE_MAX_MS &&
           c->progress_ms + pause_ms / 2 < c->acked_ms;
}

static inline struct held_job *held_job_of(const struct list *link)
{
    return container_of(link, struct held_job, link);
}

/* The number of a delivery in a persistent session's queue; otherwise 0. */
static inline uint64_t inflight_seq(const struct inflight_entry *e)
{
    if (e->kind == INFLIGHT_JOB) {
        return e->job->seq;
    }
    return e->kind == INFLIGHT_DURABLE ? e->seq : 0;
}

/* A configured max_inflight_messages fixes the window, and is often far too
 * large for jobs. A durable group without `prefetch` then sends at most this
 * many, so that one member does not take the whole queue. */
#define JOB_CONFIGURED_MAX 100U

/* Applies that limit to a window of a list without `prefetch`. */
static inline uint32_t job_list_cap(const struct job_list *l, uint32_t window)
{
    bool capped = l->member != 0 && !l->consumer->session->window_adapts;
    return capped && window > JOB_CONFIGURED_MAX ? JOB_CONFIGURED_MAX : window;
}

/* The membership's window, without the adjustments for pairs and silence. */
static inline uint32_t job_list_window(const struct job_list *l)
{
    const struct consumer *c = l->consumer;
    uint32_t max = c->session->receiver->total_max;
    if (l->prefetch == 0) {
        return job_list_cap(l, job_window_size(&c->window));
    }
    return l->prefetch < max ? l->prefetch : max;
}

#endif
