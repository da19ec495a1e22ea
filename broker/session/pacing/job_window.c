#include "broker/session/pacing/job_window.h"

#include <assert.h>

/* Two acknowledgements that are at most this far apart indicate concurrency,
 * for so many acknowledgements. */
#define TOGETHER_MS   2U
#define TOGETHER_ACKS 64U
/* So do two that are at most the mean job time divided by CLOSE_DIVISOR apart.
 * A serial consumer's short job looks the same, so only a pair can start this,
 * and it counts briefly. A pool that gets more jobs then gives CLOSE_RUN such
 * signs in a row, which count for TOGETHER_ACKS. */
#define CLOSE_DIVISOR 256U
#define CLOSE_ACKS    4U
#define CLOSE_RUN     4U
/* At least so many prompt acknowledgements in a row show that the silence
 * before them was a wait for a batch. Each may take BATCH_GAP_MS and a part of
 * that silence. */
#define BATCH_RUN     4U
#define BATCH_GAP_MS  50U
#define BATCH_DIVISOR 32U

#define ROUND_TRIP_MAX_MS 250U
#define ROUND_TRIP_GAIN   4U /* covers a run of short jobs */
#define SILENCE_FACTOR    4U
#define PAUSE_MARGIN      4U /* times the pause is left until a time-out */
#define MEAN_WEIGHT       16U
#define LONGEST_WEIGHT    64U

/* The weights of job_window.awaiting. It outlasts jobs that publish nothing,
 * and occasional messages from another thread of the client. */
#define AWAITING_MAX  32U
#define AWAITING_GAIN 2U
#define AWAITING_LOSS 3U
#define AWAITING_POOL 24U /* outweighs the gains between two pairs */

static uint32_t lesser(uint64_t a, uint32_t b)
{
    return a < b ? (uint32_t)a : b;
}

void job_window_init(struct job_window *w, uint16_t prefetch,
                     uint16_t receive_max)
{
    assert(receive_max >= 1);
    *w = (struct job_window){.pause_end_ms = UINT64_MAX,
                             .shortest_ms = UINT32_MAX,
                             .fragile_window = JOB_WINDOW_SERIAL,
                             .fixed = prefetch != 0};
    uint16_t floor = w->fixed ? prefetch : JOB_WINDOW_SERIAL;
    uint16_t max = w->fixed ? prefetch : WINDOW_ADAPTIVE_MAX;
    window_control_init(&w->control, (uint16_t)lesser(floor, receive_max),
                        (uint16_t)lesser(max, receive_max));
}

static bool is_in_first_job(const struct job_window *w)
{
    return w->shortest_ms == UINT32_MAX;
}

static void record_job_time(struct job_window *w, uint32_t job_ms)
{
    uint64_t job_us = job_ms * UINT64_C(1000);
    w->mean_us = is_in_first_job(w)
                     ? job_us
                     : (w->mean_us * (MEAN_WEIGHT - 1) + job_us) / MEAN_WEIGHT;
    w->shortest_ms = lesser(job_ms, w->shortest_ms);
    w->longest_ms -= w->longest_ms / LONGEST_WEIGHT;
    w->longest_ms = job_ms > w->longest_ms ? job_ms : w->longest_ms;
}

static uint32_t floor_of(const struct job_window *w)
{
    if (w->concurrent_acks > 0) {
        return JOB_WINDOW_CONCURRENT;
    }
    assert(w->mean_us > 0); /* the last job time was above TOGETHER_MS */
    uint32_t delay_ms = w->control.delay_ms;
    uint64_t round_trip_ms =
        lesser(delay_ms - lesser(w->shortest_ms, delay_ms), ROUND_TRIP_MAX_MS);
    uint64_t ahead =
        (ROUND_TRIP_GAIN * round_trip_ms * 1000 + w->mean_us / 2) / w->mean_us;
    return lesser(JOB_WINDOW_SERIAL + ahead, JOB_WINDOW_CONCURRENT);
}

/* Is the next acknowledgement that of the second job of a pair? That job was
 * the last of a full window. The floor is a serial consumer's window, and
 * window_control_acked() does not change it. */
static bool ends_pair(const struct job_window *w)
{
    return w->acks % JOB_WINDOW_PAIR_ACKS ==
           (w->control.floor - 1U) % JOB_WINDOW_PAIR_ACKS;
}

static void end_pause(struct job_window *w)
{
    w->pause_end_ms = 0;
}

/* The number of jobs at which the silence rule pauses. */
static uint32_t pause_limit(const struct job_window *w)
{
    return w->once && is_in_first_job(w) ? JOB_WINDOW_SERIAL
                                         : JOB_WINDOW_UNREAD;
}

static void advance_pause(struct job_window *w, uint64_t now_ms,
                          uint32_t in_flight)
{
    static const uint32_t length_ms[] = {
        [JOB_CLIENT_UNKNOWN] = JOB_WINDOW_PAUSE_MS,
        [JOB_CLIENT_PAHO] = JOB_WINDOW_PAHO_MS,
        [JOB_CLIENT_HUNG] = JOB_WINDOW_HUNG_MS,
    };
    /* A consumer that finishes jobs may never reach the pause's limit. */
    uint32_t start = is_in_first_job(w) ? pause_limit(w) : job_window_limit(w);
    if (w->pause_end_ms == UINT64_MAX && in_flight >= start) {
        uint32_t silence_ms = (uint32_t)now_ms - w->silent_ms;
        w->pause_end_ms = now_ms - silence_ms + length_ms[w->client];
    }
    if (now_ms >= w->pause_end_ms) {
        end_pause(w);
    }
}

void job_window_published(struct job_window *w, uint64_t now_ms,
                          enum job_publishing publishing, uint32_t in_flight,
                          bool in_order)
{
    const struct window_control *c = &w->control;
    uint32_t job_ms = (uint32_t)now_ms - c->active_ms;
    /* The delay includes the wait behind other jobs, so it is an upper bound.
     */
    bool beats_round_trip =
        job_ms + 1 < c->delay_ms / (2 * JOB_WINDOW_AWAITING);
    /* A serial handler with several results or none looks the same. */
    bool overlaps = publishing == JOB_PUBLISHED_EARLIER && beats_round_trip &&
                    w->client == JOB_CLIENT_UNKNOWN;
    w->reads_ahead |=
        publishing == JOB_PUBLISH_ANSWERED && in_flight >= JOB_WINDOW_UNREAD;
    if (w->fixed || w->reads_ahead) {
        w->awaiting = 0;
    } else if (!in_order || overlaps) {
        w->awaiting -= (uint8_t)lesser(AWAITING_POOL, w->awaiting);
    } else if (publishing == JOB_PUBLISH_PENDING) {
        end_pause(w);
        w->awaiting -= (uint8_t)lesser(AWAITING_LOSS, w->awaiting);
    } else if (publishing != JOB_PUBLISH_ANSWERED || beats_round_trip) {
        w->awaiting -= (uint8_t)lesser(1, w->awaiting);
    } else {
        w->awaiting = (uint8_t)lesser(
            is_in_first_job(w) ? AWAITING_MAX : w->awaiting + AWAITING_GAIN,
            AWAITING_MAX);
    }
}

/* Counts an acknowledgement. True if it shows that a silence was a wait for a
 * batch, and not a long job. */
static bool confirms_batch(struct job_window *w, uint32_t now_ms,
                           uint32_t job_ms)
{
    uint32_t response_ms = job_ms;
    if (w->silence_window != 0) {
        w->batch_response_ms = BATCH_GAP_MS + job_ms / BATCH_DIVISOR;
        /* Half of the window was not enough for the batch. */
        w->batch_min = (uint8_t)(w->silence_window / 2 + 1);
        response_ms = now_ms - w->silent_ms;
    }
    bool is_prompt = response_ms < w->batch_response_ms;
    w->batch_run += is_prompt;
    if (is_prompt &&
        (w->batch_run < BATCH_RUN || w->batch_run < w->batch_min)) {
        return false;
    }
    w->batch_run = 0;
    w->batch_response_ms = 0;
    return is_prompt;
}

void job_window_acked(struct job_window *w, uint64_t now_ms, uint16_t id,
                      uint32_t in_flight, bool in_order)
{
    struct window_control *c = &w->control;
    uint32_t job_ms = (uint32_t)now_ms - c->active_ms;
    window_control_acked(c, now_ms, id, in_flight, in_order);
    if (w->fixed) {
        return;
    }
    if (!in_order || w->client == JOB_CLIENT_UNKNOWN) {
        end_pause(w);
    }
    if (!in_order && w->fragile_window < JOB_WINDOW_CONCURRENT) {
        w->fragile_window++;
    }
    bool is_close = job_ms <= w->mean_us / 1000 / CLOSE_DIVISOR;
    w->close_run = is_close ? (uint8_t)lesser(w->close_run + 1U, CLOSE_RUN) : 0;
    if (!in_order || job_ms <= TOGETHER_MS ||
        (w->close_run == CLOSE_RUN && w->concurrent_acks > 0)) {
        w->concurrent_acks = TOGETHER_ACKS;
    } else if (is_close && w->concurrent_acks <= CLOSE_ACKS &&
               (w->concurrent_acks > 0 || ends_pair(w))) {
        w->concurrent_acks = CLOSE_ACKS;
    } else if (w->concurrent_acks > 0) {
        w->concurrent_acks--;
    }
    record_job_time(w, job_ms);
    if (confirms_batch(w, (uint32_t)now_ms, job_ms)) {
        w->concurrent_acks = TOGETHER_ACKS;
        w->longest_ms = 0; /* or each wait would multiply the next one */
    }
    w->acks++;
    w->silent_ms = (uint32_t)now_ms;
    w->silence_window = 0;
    c->floor = (uint16_t)lesser(floor_of(w), c->max);
    if (job_window_is_serial(w) || c->window < c->floor) {
        c->window = c->floor;
    }
}

/* The limit up to which the silence rule may raise the window now. */
static uint32_t silence_ceiling(const struct job_window *w, uint64_t now_ms,
                                uint64_t due_ms)
{
    uint64_t silence_ms = (uint32_t)now_ms - w->silent_ms;
    if (w->pause_end_ms != 0 && now_ms + PAUSE_MARGIN * silence_ms < due_ms) {
        return pause_limit(w);
    }
    return w->awaiting > AWAITING_MAX / 2 ? JOB_WINDOW_UNREAD
                                          : JOB_WINDOW_CONCURRENT;
}

/* Raises the cap for fragile jobs as the silence would have without the pause.
 * This sends no job until the consumer has shown that it runs several at once.
 * Otherwise one that flushes on a timer would keep a window of 2 for ever. */
static void raise_fragile_cap(struct job_window *w, uint32_t silence_ms)
{
    uint32_t max = w->client == JOB_CLIENT_UNKNOWN ? JOB_WINDOW_CONCURRENT
                                                   : JOB_WINDOW_UNREAD;
    uint32_t doublings = lesser(silence_ms / JOB_WINDOW_SILENCE_MS, max);
    uint32_t cap = lesser((uint64_t)JOB_WINDOW_SERIAL << doublings, max);
    if (w->fragile_window < cap) {
        w->fragile_window = (uint16_t)cap;
    }
}

bool job_window_tick(struct job_window *w, uint64_t now_ms, uint32_t in_flight,
                     uint64_t due_ms)
{
    advance_pause(w, now_ms, in_flight);
    uint32_t limit = job_window_limit(w);
    uint32_t ceiling =
        lesser(silence_ceiling(w, now_ms, due_ms), w->control.max);
    uint32_t silence_ms = (uint32_t)now_ms - w->silent_ms;
    if (in_flight >= limit && ceiling == JOB_WINDOW_SERIAL) {
        raise_fragile_cap(w, silence_ms);
    }
    if (in_flight < limit || limit >= ceiling ||
        silence_ms < JOB_WINDOW_SILENCE_MS ||
        silence_ms / SILENCE_FACTOR < w->longest_ms) {
        return false;
    }
    w->silence_window = (uint16_t)lesser(limit * UINT64_C(2), ceiling);
    if (w->silence_window > pause_limit(w)) {
        end_pause(w);
    }
    if (w->fragile_window < w->silence_window) {
        w->fragile_window = w->silence_window;
    }
    w->silent_ms = (uint32_t)now_ms;
    w->longest_ms *= 2; /* so that one long job does not attract many others */
    return true;
}

uint32_t job_window_rate(const struct job_window *w)
{
    /* A serial consumer's rounds are too short to measure its rate. */
    return job_window_is_serial(w) && w->mean_us > 0
               ? (uint32_t)(1000000 / w->mean_us)
               : w->control.rate_per_s;
}
