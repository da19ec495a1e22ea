#include "broker/state/ground/command_backlog.h"

static bool read_flag(struct reader *r)
{
    uint64_t value = reader_uvarint(r);
    r->failed |= value > 1;
    return value == 1;
}

void command_drain_encode(struct buf *out, const struct command_drain *c)
{
    buf_add_blob(out, c->group);
    buf_add_uvarint(out, c->max);
    if (command_drain_is_bounded(c)) {
        buf_add_uvarint(out, c->limit);
        buf_add_uvarint(out, c->last_id);
    }
}

void command_drain_decode(struct reader *r, struct command_drain *c)
{
    c->group = reader_blob(r);
    uint64_t max = reader_uvarint(r);
    r->failed |= max > UINT32_MAX;
    *c = (struct command_drain){.group = c->group, .max = (uint32_t)max};
    if (!r->failed && reader_left(r) > 0) {
        c->limit = reader_uvarint(r);
        c->last_id = reader_uvarint(r);
        r->failed |= !command_drain_is_bounded(c);
    }
}

void command_purge_encode(struct buf *out, const struct command_purge *c)
{
    buf_add_u8(out, (uint8_t)c->kind);
    holder_id_encode(out, c->tenant);
    buf_add_blob(out, c->name);
}

void command_purge_decode(struct reader *r, struct command_purge *c)
{
    unsigned kind = reader_u8(r);
    r->failed |= kind >= COMMAND_PURGE_KINDS;
    c->kind = r->failed ? COMMAND_PURGE_SESSION : (enum command_purge_kind)kind;
    c->tenant = holder_id_decode(r);
    c->name = reader_blob(r);
}

enum { END_DISCARDS = 1, END_UNDECLARES = 2 };

void command_end_group_encode(struct buf *out,
                              const struct command_end_group *c)
{
    buf_add_blob(out, c->group);
    buf_add_blob(out, c->successor);
    buf_add_u8(out, (uint8_t)((c->discards ? END_DISCARDS : 0) |
                              (c->undeclares ? END_UNDECLARES : 0)));
}

void command_end_group_decode(struct reader *r, struct command_end_group *c)
{
    c->group = reader_blob(r);
    c->successor = reader_blob(r);
    unsigned flags = reader_u8(r);
    r->failed |= flags > (END_DISCARDS | END_UNDECLARES);
    c->discards = (flags & END_DISCARDS) != 0;
    c->undeclares = (flags & END_UNDECLARES) != 0;
}

void command_seek_encode(struct buf *out, const struct command_seek *c)
{
    buf_add_blob(out, c->group);
    buf_add_uvarint(out, c->offset);
}

void command_seek_decode(struct reader *r, struct command_seek *c)
{
    c->group = reader_blob(r);
    c->offset = reader_uvarint(r);
}

void command_refill_encode(struct buf *out, const struct command_refill *f)
{
    buf_add_uvarint(out, f->epoch);
    buf_add_blob(out, f->shelves);
    buf_add_blob(out, f->runs);
    buf_add_blob(out, f->wanted);
    if (f->copies.len > 0 || f->allowed.len > 0) {
        buf_add_blob(out, f->copies);
    }
    if (f->allowed.len > 0) {
        buf_add_blob(out, f->allowed);
    }
}

void command_refill_decode(struct reader *r, struct command_refill *f)
{
    f->epoch = reader_uvarint(r);
    f->shelves = reader_blob(r);
    f->runs = reader_blob(r);
    f->wanted = reader_blob(r);
    if (!r->failed && reader_left(r) > 0) {
        f->copies = reader_blob(r);
        r->failed |= f->copies.len == 0 && reader_left(r) == 0;
    }
    if (!r->failed && reader_left(r) > 0) {
        f->allowed = reader_blob(r);
        r->failed |= f->allowed.len == 0;
    }
}

void command_shelve_encode(struct buf *out, const struct command_shelve *c)
{
    buf_add_blob(out, c->queues);
}

void command_shelve_decode(struct reader *r, struct command_shelve *c)
{
    c->queues = reader_blob(r);
}

void command_letters_encode(struct buf *out, const struct command_letters *l)
{
    buf_add_blob(out, l->name);
    buf_add_uvarint(out, l->replay);
    buf_add_uvarint(out, l->all);
    buf_add_blob(out, l->ids);
}

void command_letters_decode(struct reader *r, struct command_letters *l)
{
    l->name = reader_blob(r);
    l->replay = read_flag(r);
    l->all = read_flag(r);
    l->ids = reader_blob(r);
}

void command_sink_encode(struct buf *out, const struct command_sink *s)
{
    buf_add_blob(out, s->delivered);
    buf_add_blob(out, s->rejected);
    buf_add_blob(out, s->error);
    if (s->filtered.len > 0) {
        buf_add_blob(out, s->filtered);
    }
}

void command_sink_decode(struct reader *r, struct command_sink *s)
{
    s->delivered = reader_blob(r);
    s->rejected = reader_blob(r);
    s->error = reader_blob(r);
    r->failed |= s->error.len > COMMAND_SINK_ERROR_MAX;
    if (!r->failed && reader_left(r) > 0) {
        s->filtered = reader_blob(r);
        r->failed |= s->filtered.len == 0;
    }
}

void command_sink_hold_encode(struct buf *out,
                              const struct command_sink_hold *h)
{
    buf_add_blob(out, h->retries);
    buf_add_blob(out, h->blockers);
}

void command_sink_hold_decode(struct reader *r, struct command_sink_hold *h)
{
    h->retries = reader_blob(r);
    h->blockers = reader_blob(r);
}

void command_jobs_encode(struct buf *out, const struct command_jobs *j)
{
    buf_add_blob(out, j->group);
    buf_add_uvarint(out, j->action);
    buf_add_uvarint(out, j->id);
}

void command_jobs_decode(struct reader *r, struct command_jobs *j)
{
    j->group = reader_blob(r);
    uint64_t action = reader_uvarint(r);
    r->failed |= action >= COMMAND_JOBS_ACTIONS;
    j->action = (enum command_jobs_action)(action % COMMAND_JOBS_ACTIONS);
    j->id = reader_uvarint(r);
}

void command_shelve_blocked_encode(struct buf *out,
                                   const struct command_shelve_blocked *s)
{
    buf_add_blob(out, s->group);
    buf_add_u64(out, s->key);
}

void command_shelve_blocked_decode(struct reader *r,
                                   struct command_shelve_blocked *s)
{
    s->group = reader_blob(r);
    s->key = reader_u64(r);
}

void command_set_aside_encode(struct buf *out, const struct bytes *items)
{
    buf_add_blob(out, *items);
}

void command_set_aside_decode(struct reader *r, struct bytes *items)
{
    *items = reader_blob(r);
}
