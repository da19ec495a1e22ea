#include "base/discard.h"

#include "base/clock.h"
#include "base/log.h"

#include <assert.h>
#include <inttypes.h>
#include <pthread.h>

struct entry {
    struct discard_record record;
    uint64_t unlogged;    /* messages that no log line has reported yet */
    uint64_t next_log_ms; /* monotonic */
};

/* The lock guards everything below. It is never held while logging. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct entry entries[DISCARD_RECORDS_MAX];
static uint8_t recency[DISCARD_RECORDS_MAX]; /* indexes, most recent first */
static size_t entry_count;
static uint64_t interval_end_ms; /* monotonic */
static unsigned interval_lines;
static uint64_t evicted_unlogged; /* of entries that were replaced */

static bool matches(const struct entry *e, enum counter reason,
                    struct bytes queue)
{
    return e->record.reason == reason &&
           bytes_equal(bytes_of(e->record.queue, e->record.queue_len), queue);
}

/* Finds or creates the entry, and makes it the most recent one. */
static struct entry *touch(enum counter reason, struct bytes queue,
                           uint64_t wall_ms)
{
    size_t rank = 0;
    while (rank < entry_count &&
           !matches(&entries[recency[rank]], reason, queue)) {
        rank++;
    }
    if (rank == entry_count) {
        if (entry_count < DISCARD_RECORDS_MAX) {
            recency[entry_count++] = (uint8_t)rank;
        }
        rank = entry_count - 1;
        struct entry *e = &entries[recency[rank]];
        evicted_unlogged += e->unlogged;
        *e = (struct entry){.record = {.reason = reason,
                                       .queue_len = queue.len,
                                       .first_ms = wall_ms}};
        (void)bytes_put(e->record.queue, queue);
    }
    uint8_t index = recency[rank];
    memmove(recency + 1, recency, rank);
    recency[0] = index;
    return &entries[index];
}

static bool reserve_line(uint64_t now_ms)
{
    if (now_ms >= interval_end_ms) {
        interval_end_ms = now_ms + DISCARD_LOG_INTERVAL_MS;
        interval_lines = 0;
    }
    if (interval_lines == DISCARD_LOG_LINES_MAX) {
        return false;
    }
    interval_lines++;
    return true;
}

/* True if the entry may be logged now; *out then has the unlogged count. */
static bool take_report(struct entry *e, uint64_t now_ms,
                        struct discard_record *out)
{
    if (e->unlogged == 0 || now_ms < e->next_log_ms || !reserve_line(now_ms)) {
        return false;
    }
    *out = e->record;
    out->count = e->unlogged;
    e->unlogged = 0;
    e->next_log_ms = now_ms + DISCARD_LOG_INTERVAL_MS;
    return true;
}

static void log_report(const struct discard_record *r)
{
    log_warning(
        "queue", "messages discarded queue=\"%s\" reason=%s count=%" PRIu64,
        LOG_TEXT(r->queue, r->queue_len), counter_name(r->reason), r->count);
}

void discard_note(enum counter reason, struct bytes queue, uint64_t n)
{
    assert((unsigned)reason < COUNTER_MAX);
    if (n == 0) {
        return;
    }
    if (queue.len > DISCARD_QUEUE_NAME_MAX) {
        queue.len = DISCARD_QUEUE_NAME_MAX;
    }
    uint64_t wall_ms = clock_wall_ms();
    uint64_t now_ms = clock_mono_ms();
    struct discard_record report;
    (void)pthread_mutex_lock(&lock);
    struct entry *e = touch(reason, queue, wall_ms);
    e->record.count += n;
    e->record.last_ms = wall_ms;
    e->unlogged += n;
    bool due = take_report(e, now_ms, &report);
    (void)pthread_mutex_unlock(&lock);
    if (due) {
        log_report(&report);
    }
}

void discard_flush(void)
{
    struct discard_record reports[DISCARD_RECORDS_MAX];
    size_t count = 0;
    uint64_t others = 0;
    uint64_t now_ms = clock_mono_ms();
    (void)pthread_mutex_lock(&lock);
    if (evicted_unlogged > 0 && reserve_line(now_ms)) {
        others = evicted_unlogged;
        evicted_unlogged = 0;
    }
    for (size_t i = 0; i < entry_count; i++) {
        count += take_report(&entries[recency[i]], now_ms, &reports[count]);
    }
    (void)pthread_mutex_unlock(&lock);
    for (size_t i = 0; i < count; i++) {
        log_report(&reports[i]);
    }
    if (others > 0) {
        log_warning("queue",
                    "messages discarded by other queues count=%" PRIu64,
                    others);
    }
}

size_t discard_list(uint64_t since_ms,
                    struct discard_record out[DISCARD_RECORDS_MAX])
{
    size_t count = 0;
    (void)pthread_mutex_lock(&lock);
    for (size_t i = 0; i < entry_count; i++) {
        const struct discard_record *r = &entries[recency[i]].record;
        if (r->last_ms >= since_ms) {
            out[count++] = *r;
        }
    }
    (void)pthread_mutex_unlock(&lock);
    return count;
}
