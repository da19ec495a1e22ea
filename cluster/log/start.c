#include "cluster/log/start.h"

#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "cluster/log/writer.h"
#include "storage/env.h"

#include <stdio.h>


#define LOG_RECOVERED "recovered" /* log_start_recovered() */
#define LOG_RESTORED  "restored"  /* log_start_restored() */

static int broken(char *error, const char *what, int rc)
{
    if (rc == ERR_NOSPACE || rc == ERR_FULL) {
        (void)snprintf(error, 256, "the log cannot be written (%s: %s): %s",
                       what, error_text(rc), env_advice(rc));
        return rc;
    }
    (void)snprintf(error, 256,
                   "the log cannot be read (%s: %s): " ERROR_DAMAGE_ADVICE,
                   what, error_text(rc));
    return rc;
}

static int write_identity(struct entry_log *log, uint64_t id,
                          uint64_t name_hash)
{
    struct buf b = {0};
    buf_add_u64(&b, id);
    buf_add_u64(&b, name_hash);
    int rc = entry_log_meta_put(log, LOG_IDENTITY, buf_bytes(&b));
    buf_close(&b);
    return rc;
}

static int check_identity(struct entry_log *log, uint64_t id,
                          uint64_t name_hash, char *error)
{
    struct buf b = {0};
    int rc = entry_log_meta_get(log, LOG_IDENTITY, &b);
    if (rc != 0) {
        buf_close(&b);
        rc = rc == ERR_NOTFOUND ? write_identity(log, id, name_hash) : rc;
        return rc == 0 ? 0 : broken(error, LOG_IDENTITY, rc);
    }
    struct reader r = reader_of(buf_bytes(&b));
    uint64_t stored_id = reader_u64(&r);
    uint64_t stored_hash = reader_u64(&r);
    bool whole = reader_done(&r);
    buf_close(&b);
    if (!whole) {
        return broken(error, LOG_IDENTITY, ERR_CORRUPT);
    }
    if (stored_id != id) {
        (void)snprintf(error, 256,
                       "the data directory belongs to node %llu, but this is "
                       "node %llu: correct node_id or persistence_location",
                       (unsigned long long)stored_id, (unsigned long long)id);
        return ERR_INVALID;
    }
    if (name_hash != 0 && stored_hash == 0) {
        rc = write_identity(log, id, name_hash);
        return rc == 0 ? 0 : broken(error, LOG_IDENTITY, rc);
    }
    if (name_hash != 0 && stored_hash != name_hash) {
        (void)snprintf(error, 256,
                       "the data directory belongs to a cluster with another "
                       "name: correct cluster_name or persistence_location");
        return ERR_INVALID;
    }
    return 0;
}

static int read_number(struct entry_log *log, const char *name, uint64_t *out)
{
    struct buf b = {0};
    int rc = entry_log_meta_get(log, name, &b);
    if (rc == 0) {
        struct reader r = reader_of(buf_bytes(&b));
        *out = reader_u64(&r);
        rc = reader_done(&r) ? 0 : ERR_CORRUPT;
    }
    buf_close(&b);
    return rc == ERR_NOTFOUND ? 0 : rc;
}

void log_start_recovered(struct entry_log_batch *b, struct buf *value,
                         uint32_t origin, uint32_t replaces)
{
    buf_add_u32(value, origin);
    buf_add_u32(value, replaces);
    b->meta = LOG_RECOVERED;
    b->meta_value = buf_bytes(value);
}

void log_start_restored(struct entry_log_batch *b, struct buf *value,
                        uint64_t index)
{
    buf_add_u64(value, index);
    b->meta = LOG_RESTORED;
    b->meta_value = buf_bytes(value);
}

static int read_recovered(struct entry_log *log, struct log_start *out)
{
    struct buf b = {0};
    int rc = entry_log_meta_get(log, LOG_RECOVERED, &b);
    if (rc == 0) {
        struct reader r = reader_of(buf_bytes(&b));
        out->origin = reader_u32(&r);
        out->replaces = reader_u32(&r);
        rc = reader_done(&r) ? 0 : ERR_CORRUPT;
    }
    buf_close(&b);
    return rc == ERR_NOTFOUND ? 0 : rc;
}

bool log_start_blank(struct entry_log *log)
{
    struct buf b = {0};
    uint64_t term = 0;
    uint64_t voted_for = 0;
    bool blank = entry_log_meta_get(log, LOG_IDENTITY, &b) == ERR_NOTFOUND &&
                 entry_log_vote(log, &term, &voted_for) == 0 && term == 0;
    buf_close(&b);
    return blank;
}

static int on_record(void *ctx, const struct entry_record *rec)
{
    struct log_start *s = ctx;
    s->records = mem_grow(s->records, &s->cap, s->n + 1, sizeof *s->records);
    s->records[s->n++] = (struct core_record){
        .index = rec->index,
        .term = rec->term,
        .type = rec->type,
        .payload = bytes_of(mem_dup(rec->payload.p, rec->payload.len),
                            rec->payload.len),
    };
    return 0;
}

static void drop_records(struct log_start *s)
{
    for (; s->n > 0; s->n--) {
        mem_free((void *)(uintptr_t)s->records[s->n - 1].payload.p); /* ours */
    }
}

int log_start_read(struct log_start *out, struct entry_log *log, uint64_t id,
                   uint64_t name_hash, uint64_t checkpoint, char *error)
{
    *out = (struct log_start){0};
    int rc = check_identity(log, id, name_hash, error);
    if (rc != 0) {
        return rc;
    }
    rc = entry_log_vote(log, &out->term, &out->voted_for);
    if (rc != 0) {
        return broken(error, "vote", rc);
    }
    rc = read_number(log, LOG_INCARNATION, &out->incarnation);
    if (rc != 0) {
        return broken(error, LOG_INCARNATION, rc);
    }
    rc = read_recovered(log, out);
    if (rc != 0) {
        return broken(error, LOG_RECOVERED, rc);
    }
    rc = read_number(log, LOG_RESTORED, &out->restored_index);
    if (rc != 0) {
        return broken(error, LOG_RESTORED, rc);
    }
    uint64_t first = 0;
    uint64_t last = 0;
    entry_log_bounds(log, &first, &last);
    if (first <= last && first < checkpoint) {
        rc = entry_log_rewind(log, checkpoint < last ? checkpoint : last,
                              LOG_START_TRAIL_BYTES, &first);
    }
    if (rc == 0 && first <= last) {
        rc = entry_log_read(log, first, last, on_record, out);
    }
    /* Only lagging peers need the entries before the checkpoint. */
    if (rc == ERR_CORRUPT && first < checkpoint && checkpoint <= last) {
        drop_records(out);
        rc = entry_log_read(log, checkpoint, last, on_record, out);
        if (rc == 0) {
            log_warning("cluster", "an old log entry is damaged, but the state "
                                   "has its changes; check the disk");
        }
    }
    return rc == 0 ? 0 : broken(error, "entries", rc);
}

void log_start_close(struct log_start *s)
{
    drop_records(s);
    mem_free(s->records);
    *s = (struct log_start){0};
}
