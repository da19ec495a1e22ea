#include "cluster/log/batch.h"

#include "base/mem.h"

#include <assert.h>

/* The index that the next record must have, or 0 when anything goes. */
static uint64_t next_index(const struct entry_log_batch *c)
{
    if (c->n > 0) {
        return c->records[c->n - 1].index + 1;
    }
    if (c->truncate_from != 0) {
        return c->truncate_from;
    }
    return c->wipe ? c->wipe_next : 0;
}

static uint64_t first_touched(const struct core_write *w)
{
    uint64_t first = w->truncate_from != 0 ? w->truncate_from : UINT64_MAX;
    if (w->n > 0 && w->records[0].index < first) {
        first = w->records[0].index;
    }
    return first;
}

static bool fits(const struct log_batch *b, const struct core_write *w)
{
    const struct entry_log_batch *c = &b->commit;
    if (!b->used || w->wipe) {
        return true;
    }
    if (b->bytes > LOG_BATCH_BYTES_MAX || c->n + w->n > LOG_BATCH_RECORDS_MAX) {
        return false;
    }
    /* Trimming is a transaction's last step: what comes behind it must not be
     * within its reach. */
    if (c->trim_to >= first_touched(w)) {
        return false;
    }
    if (c->wipe && w->truncate_from != 0 && w->truncate_from < c->wipe_next) {
        return false;
    }
    if (w->n == 0 || w->truncate_from != 0) {
        return true;
    }
    uint64_t next = next_index(c);
    return next == 0 || next == w->records[0].index;
}

static void wipe(struct log_batch *b, uint64_t next)
{
    struct entry_log_batch *c = &b->commit;
    c->wipe = true;
    c->wipe_next = next;
    c->truncate_from = 0;
    c->trim_to = 0;
    c->n = 0;
    b->bytes = 0;
}

static void truncate(struct log_batch *b, uint64_t from)
{
    struct entry_log_batch *c = &b->commit;
    while (c->n > 0 && c->records[c->n - 1].index >= from) {
        c->n--;
        b->bytes -= b->records[c->n].payload.len;
    }
    /* Records in front of it remain: they are not on disk yet, and what was
     * there behind them is cut by the truncation that came with them, or there
     * was nothing. */
    if (c->n > 0 || c->wipe) {
        return;
    }
    if (c->truncate_from == 0 || from < c->truncate_from) {
        c->truncate_from = from;
    }
}

static void append(struct log_batch *b, const struct core_write *w)
{
    struct entry_log_batch *c = &b->commit;
    b->records = mem_grow(b->records, &b->cap, c->n + w->n, sizeof *b->records);
    c->records = b->records;
    for (size_t i = 0; i < w->n; i++) {
        b->records[c->n + i] = (struct entry_record){
            .index = w->records[i].index,
            .term = w->records[i].term,
            .type = w->records[i].type,
            .payload = w->records[i].payload,
        };
        b->bytes += w->records[i].payload.len;
    }
    c->n += w->n;
}

bool log_batch_add(struct log_batch *b, const struct core_write *w)
{
    if (!fits(b, w)) {
        assert(b->used);
        return false;
    }
    struct entry_log_batch *c = &b->commit;
    b->used = true;
    if (w->vote_set) {
        c->vote_set = true;
        c->term = w->term;
        c->voted_for = w->voted_for;
    }
    if (w->wipe) {
        wipe(b, w->wipe_next);
    }
    if (w->truncate_from != 0) {
        truncate(b, w->truncate_from);
    }
    if (w->n > 0) {
        append(b, w);
    }
    if (w->trim_to > c->trim_to) {
        c->trim_to = w->trim_to;
    }
    return true;
}

void log_batch_clear(struct log_batch *b)
{
    b->commit = (struct entry_log_batch){.records = b->records};
    b->bytes = 0;
    b->used = false;
}

void log_batch_close(struct log_batch *b)
{
    mem_free(b->records);
    *b = (struct log_batch){0};
}
