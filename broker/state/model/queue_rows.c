/* The stored form of the entries of a session's queue. See queue.h. */
#include "broker/state/model/queue.h"

#include "base/error.h"
#include "base/mem.h"
#include "broker/state/model/queue_entry.h"

void queue_rows(const struct queue *q, rows_visit_fn *fn, void *ctx)
{
    for (uint64_t seq = ring_seek(q, 0); seq < q->next;
         seq = ring_seek(q, seq + 1)) {
        const struct entry *e = entry_at(q, seq);
        if (e != NULL) {
            fn(ctx, &e->row);
        }
    }
}

void entry_row_encode(void *ctx, const struct row *row, struct buf *out)
{
    const struct entry *e = container_of(row, const struct entry, row);
    buf_add_uvarint(out, e->session->row.key);
    buf_add_uvarint(out, e->seq);
    buf_add_uvarint(out, e->body->row.key);
    buf_add_u8(out, e->qos);
    buf_add_u8(out, e->flags);
    buf_add_uvarint(out, e->id_count);
    for (size_t i = 0; i < e->id_count; i++) {
        buf_add_uvarint(out, e->tail[i]);
    }
    if ((e->flags & ENTRY_GROUP) != 0) {
        buf_add_uvarint(out, entry_group(e));
    }
    if ((e->flags & ENTRY_JOB) != 0) {
        buf_add_uvarint(out, entry_job(e).member);
        buf_add_uvarint(out, entry_job(e).number);
    }
}

int entry_load(struct machine *m, uint64_t id, struct bytes value)
{
    struct reader r = reader_of(value);
    struct session *s = session_by_id(m, reader_uvarint(&r));
    uint64_t seq = reader_uvarint(&r);
    struct queue_new n = {0};
    n.body = bodies_resolve(m->bodies, reader_uvarint(&r));
    n.qos = reader_u8(&r);
    uint8_t flags = reader_u8(&r);
    n.subscription_id_count = (size_t)reader_uvarint(&r);
    if (r.failed || s == NULL || s->durable == NULL || n.body == NULL ||
        n.qos < 1 || n.qos > 2 || n.subscription_id_count > reader_left(&r)) {
        return ERR_CORRUPT;
    }
    uint32_t *ids = mem_zalloc(n.subscription_id_count + 1, sizeof *ids);
    for (size_t i = 0; i < n.subscription_id_count; i++) {
        ids[i] = (uint32_t)reader_uvarint(&r);
    }
    n.subscription_ids = ids;
    if ((flags & ENTRY_GROUP) != 0) {
        n.group_entry = reader_uvarint(&r);
    }
    if ((flags & ENTRY_JOB) != 0) {
        n.job_member = reader_uvarint(&r);
        n.job_number = reader_uvarint(&r);
    }
    struct queue *q = &s->durable->queue;
    bool is_straggler = (flags & ENTRY_STRAGGLER) != 0;
    int status =
        reader_done(&r) ? ring_prepare_load(q, seq, is_straggler) : ERR_CORRUPT;
    if (status == 0) {
        struct entry *e = entry_new(m, s, &n);
        e->flags |= flags & (ENTRY_RETAIN | ENTRY_RECEIVED | ENTRY_AGAIN |
                             ENTRY_TAKEN | ENTRY_STRAGGLER);
        e->seq = seq;
        rows_adopt(m->rows, &e->row, ROW_ENTRY, id);
        entry_enter(m, e);
    }
    mem_free(ids);
    return status;
}
