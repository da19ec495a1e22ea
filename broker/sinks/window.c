#include "broker/sinks/window.h"

#include "base/hash.h"
#include "base/hashmap.h"
#include "base/mem.h"

#include <assert.h>

static void append(struct sink_line *line, struct sink_item item)
{
    line->items =
        mem_grow(line->items, &line->cap, line->count + 1, sizeof item);
    line->items[line->count++] = item;
}

/* Removes the items from `from` up to, but not including, `end`. */
static void cut(struct sink_line *line, size_t from, size_t end)
{
    memmove(line->items + from, line->items + end,
            (line->count - end) * sizeof *line->items);
    line->count -= end - from;
}

static void release(struct sink_window *w, const struct sink_item *item)
{
    w->released++;
    w->released_bytes += message_size(item->message);
    message_unref(item->message);
}

void sink_window_add(struct sink_window *w, const struct sink_item *item)
{
    assert(w->writing == NULL);
    append(&w->fresh, *item);
}

static void prune_line(struct sink_window *w, struct sink_line *line,
                       uint64_t first_entry, uint64_t now_ms)
{
    size_t kept = 0;
    for (size_t i = 0; i < line->count; i++) {
        const struct sink_item *item = &line->items[i];
        uint64_t expires_ms = item->message->expires_ms;
        if (item->entry < first_entry ||
            (expires_ms != 0 && expires_ms <= now_ms)) {
            release(w, item);
        } else {
            line->items[kept++] = *item;
        }
    }
    line->count = kept;
}

void sink_window_prune(struct sink_window *w, uint64_t first_entry,
                       uint64_t now_ms)
{
    assert(w->writing == NULL);
    prune_line(w, &w->fresh, first_entry, now_ms);
    prune_line(w, &w->held, first_entry, now_ms);
}

/* ---- choosing a batch */

static uint64_t line_due(const struct sink_line *line)
{
    return line->count > 0 ? line->due_ms : UINT64_MAX;
}

uint64_t sink_window_due(const struct sink_window *w)
{
    uint64_t fresh = line_due(&w->fresh);
    uint64_t held = line_due(&w->held);
    return fresh < held ? fresh : held;
}

/* A collision only holds a message longer than needed. */
static uint64_t topic_hash(const struct sink_item *item)
{
    struct bytes topic = message_topic(item->message);
    return hash_stable(0, topic.p, topic.len);
}

/* Moves the fresh messages whose topics have a held one behind those. */
static void hold_successors(struct sink_window *w)
{
    struct u64map topics = {0};
    size_t kept = 0;
    for (size_t i = 0; i < w->held.count; i++) {
        (void)u64map_put(&topics, topic_hash(&w->held.items[i]), w);
    }
    for (size_t i = 0; i < w->fresh.count; i++) {
        const struct sink_item *item = &w->fresh.items[i];
        if (u64map_get(&topics, topic_hash(item)) != NULL) {
            append(&w->held, *item);
        } else {
            w->fresh.items[kept++] = *item;
        }
    }
    w->fresh.count = kept;
    u64map_close(&topics);
}

static size_t batch_count(const struct sink_window *w,
                          const struct sink_line *line)
{
    size_t bytes = message_size(line->items[0].message);
    size_t count = 1;
    for (; count < line->count && count < w->batch_size; count++) {
        bytes += message_size(line->items[count].message);
        if (bytes > SINK_BATCH_BYTES) {
            break;
        }
    }
    return count;
}

size_t sink_window_begin(struct sink_window *w, uint64_t now_ms,
                         const struct sink_item **items)
{
    assert(w->writing == NULL);
    if (w->ordered && w->held.count > 0) {
        hold_successors(w);
    }
    if (sink_window_due(w) > now_ms) {
        return 0;
    }
    w->writing = line_due(&w->held) <= now_ms ? &w->held : &w->fresh;
    w->writing_count = batch_count(w, w->writing);
    *items = w->writing->items;
    return w->writing_count;
}

/* ---- its result */

static void back_off(const struct sink_window *w, struct sink_line *line,
                     uint64_t now_ms)
{
    uint32_t doubled =
        line->delay_ms == 0 ? w->retry_min_ms : line->delay_ms * 2;
    line->delay_ms = doubled < w->retry_max_ms ? doubled : w->retry_max_ms;
    line->due_ms = now_ms + line->delay_ms;
}

static void end_back_off(struct sink_line *line)
{
    line->delay_ms = 0;
    line->due_ms = 0;
}

/* Returns how many messages of the batch are held afterwards. */
static size_t sort_out(struct sink_window *w, const enum sink_outcome *outcomes)
{
    struct sink_line *line = w->writing;
    /* Without an order, retries take turns, so that a full batch of messages
     * that keep failing does not starve the other held ones. */
    bool in_place = line == &w->held && w->ordered;
    size_t failed = 0;
    for (size_t i = 0; i < w->writing_count; i++) {
        if (outcomes[i] != SINK_RETRY) {
            release(w, &line->items[i]);
            continue;
        }
        if (in_place) {
            line->items[failed] = line->items[i];
        } else {
            append(&w->held, line->items[i]);
        }
        failed++;
    }
    cut(line, in_place ? failed : 0, w->writing_count);
    return failed;
}

static void postpone(struct sink_line *line, uint64_t until_ms)
{
    line->due_ms = line->due_ms > until_ms ? line->due_ms : until_ms;
}

void sink_window_finish(struct sink_window *w, const struct sink_result *result,
                        uint64_t now_ms)
{
    assert(w->writing != NULL);
    bool was_retry = w->writing == &w->held;
    bool first_failure = w->held.count == 0;
    size_t failed = sort_out(w, result->outcomes);
    bool progress = failed < w->writing_count;
    /* A retry that succeeds, or a fresh message that does after others have
     * failed, shows that an outage is over. */
    if (first_failure || (progress && (was_retry || w->fresh.delay_ms != 0))) {
        end_back_off(&w->held);
    }
    if (progress) {
        end_back_off(&w->fresh);
    } else if (!was_retry) {
        back_off(w, &w->fresh, now_ms);
    }
    if (failed > 0 && (was_retry || w->held.delay_ms == 0)) {
        back_off(w, &w->held, now_ms);
    }
    if (result->retry_after_ms > 0) {
        postpone(&w->fresh, now_ms + result->retry_after_ms);
        postpone(&w->held, now_ms + result->retry_after_ms);
    }
    w->writing = NULL;
}

void sink_window_close(struct sink_window *w)
{
    sink_window_prune(w, UINT64_MAX, 0);
    mem_free(w->fresh.items);
    mem_free(w->held.items);
}
