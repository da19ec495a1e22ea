#include "broker/state/model/replays.h"

#include "broker/state/ground/retained.h"
#include "broker/state/model/machine_internal.h"
#include "broker/state/model/queue_ring.h"
#include "broker/state/model/sessions.h"
#include "broker/state/model/subs.h"

uint64_t machine_last_id(const struct machine *m)
{
    return m->last_id;
}

static const struct replay *find(const struct machine *m, uint64_t session,
                                 struct bytes filter)
{
    const struct session *s = session_by_id(m, session);
    const struct filter *f = filter_find(m, filter);
    const struct subscription *sub =
        s != NULL && f != NULL ? subscription_find(f, s) : NULL;
    return sub != NULL ? sub->replay : NULL;
}

bool machine_is_replaying(const struct machine *m, uint64_t session,
                          struct bytes filter)
{
    return find(m, session, filter) != NULL;
}

bool machine_will_replay(const struct machine *m, uint64_t session,
                         struct bytes filter, const struct retained_item *item)
{
    const struct replay *r = find(m, session, filter);
    return r != NULL && item->body->row.key <= r->id &&
           !retained_cursor_passed(&r->cursor, item);
}

bool machine_backlog_may_have(const struct machine *m, uint64_t session,
                              const struct retained_item *item)
{
    const struct session *s = session_by_id(m, session);
    if (s == NULL || s->durable == NULL) {
        return false;
    }
    const struct queue *q = &s->durable->queue;
    if (queue_waiting(q) == 0) {
        return false;
    }
    const struct entry *next =
        q->waiting > 0 ? entry_at(q, ring_seek(q, q->handed + 1)) : NULL;
    return next == NULL || next->body->row.key <= item->body->row.key;
}
