/* What the files of a sink's window share. See window.h. */
#ifndef BROKER_SINKS_WINDOW_PRIVATE_H
#define BROKER_SINKS_WINDOW_PRIVATE_H

#include "base/saturating.h"
#include "broker/sinks/window.h"

#define DOUBLINGS_MAX 12U
/* So many first attempts in a row have failed for a topic that is suspect. */
#define SUSPECT_FAILURES 2U
/* A message that gives way permits so many failures in idle time. On disk it
 * shares lanes with retries, which must be sent to reach it. The limit bounds
 * the load on the destination, also if the message never returns. */
#define EXTRA_FAILURES 16U

enum place {
    FRESH,
    QUEUED, /* fresh, but it waits for its predecessor, which is not held */
    RETRY,  /* in a list of retries, or in that of a throttle */
    FOLLOWER,
};

struct sink_slot {
    struct list link; /* in the list of its place; none if QUEUED or sent */
    struct list in_window;
    struct sink_item item;
    uint64_t key;
    size_t bytes;
    enum place place;
    struct blocked_key *blocked; /* that it blocks or follows, or NULL */
    struct sink_slot *predecessor, *successor; /* with its key, if ordered */
    const struct sink_flight *flight;          /* NULL unless it is sent */
    uint64_t due_ms;
    uint64_t
        failed_serial; /* a later success shows its failure to be its own */
    uint16_t attempts; /* that count towards max_attempts */
    uint8_t level;     /* of its last back-off; 0: it has had none here */
    bool is_gone;      /* it has left the group while it was sent */
    bool is_leaving;   /* see sink_window_leavers() */
};

/* A key of an ordered sink whose oldest message has failed. */
struct blocked_key {
    struct sink_slot *blocker;
    uint64_t since_ms;
    struct list followers;
    size_t count, bytes; /* of the followers */
};

static inline struct sink_slot *slot_of(struct list *link)
{
    return container_of(link, struct sink_slot, link);
}

static inline bool is_crowded(const struct sink_window *w)
{
    return w->held >= w->hold_limit.count ||
           w->held_bytes >= w->hold_limit.bytes;
}

static inline uint32_t delay_of(const struct sink_window *w, unsigned level)
{
    return level == 0 ? 0
                      : (uint32_t)min_u64((uint64_t)w->options.retry_min_ms
                                              << (level - 1),
                                          w->options.retry_max_ms);
}

static inline void spend_extra(struct sink_window *w, size_t failures)
{
    w->extra_failures -= min_u64(w->extra_failures, failures);
    if (w->extra_failures == 0) {
        w->untried = 0; /* they may have expired or been deleted */
    }
}

/* Turns go downwards, so that they do not follow a failing message up. */
static inline unsigned level_after(unsigned level)
{
    return (level + SINK_LEVELS - 1) % SINK_LEVELS;
}

/* ---- window.c: the places of a message that is not in flight */

/* Makes the message fresh, and the next one after `position`. */
void sink_slot_refresh(struct sink_window *w, struct sink_slot *s,
                       struct list *position);
/* Makes the fresh message wait for its predecessor. */
void sink_slot_follow(struct sink_window *w, struct sink_slot *s);
/* Holds the message at the end of `list`, or releases it for the disk,
 * from where it returns after `delay_ms`. */
void sink_slot_hold(struct sink_window *w, struct sink_slot *s,
                    struct list *list, uint32_t delay_ms, uint64_t now_ms);
/* Holds the message for the back-off of its level. */
void sink_slot_defer(struct sink_window *w, struct sink_slot *s,
                     uint64_t now_ms);
void sink_slot_release(struct sink_window *w, struct sink_slot *s);

/* ---- window_throttle.c: topics that the destination has asked to wait */

void sink_throttle_note_delivery(struct sink_window *w, uint64_t key,
                                 uint64_t serial);
/* Precedes sink_throttle_start(). */
void sink_throttle_note_branches(struct sink_window *w,
                                 const struct sink_slot *s);
/* Puts the fresh messages first whose topics are the most likely to pass.
 * Linear in the fresh messages. */
void sink_throttle_choose_probe(struct sink_window *w);
/* Has one new topic after another been throttled? */
bool sink_throttle_is_outage(const struct sink_window *w);
/* The attempt `serial` was throttled. Returns false if that seems to concern
 * all topics. */
bool sink_throttle_start(struct sink_window *w, uint64_t key, uint64_t serial,
                         uint32_t pause_ms, uint64_t now_ms);
/* Returns true if the message may be sent. Otherwise it is now held or gone. */
bool sink_throttle_admit(struct sink_window *w, struct sink_slot *s,
                         uint64_t now_ms);
/* Lets one message pass each throttle whose pause has ended. */
void sink_throttle_review(struct sink_window *w, uint64_t now_ms);
/* The attempt `serial` has got another response. */
void sink_throttle_end(struct sink_window *w, uint64_t key, uint64_t serial);
/* The window must be empty. */
void sink_throttle_close(struct sink_window *w);

#endif
