#include "broker/state/model/session_mark.h"

static struct session *session_at(struct list *link)
{
    return container_of(link, struct session, all);
}

uint64_t session_count_subscriptions(const struct session *s)
{
    uint64_t plain = s->durable != NULL ? s->durable->subscription_count : 0;
    return s->ended ? 0 : plain + s->membership_count;
}

void session_mark_note_added(struct sessions *ss, struct session *s)
{
    s->before_mark =
        s->all.next != &ss->all && session_at(s->all.next)->before_mark;
}

void session_mark_note_removed(struct sessions *ss, const struct session *s)
{
    if (ss->mark.last == &s->all) {
        ss->mark.last = s->all.prev;
    }
}

void session_mark_note_change(struct sessions *ss, const struct session *s,
                              int64_t change)
{
    if (s->before_mark && !s->ended) {
        ss->mark.rank += (uint64_t)change;
    }
}

void session_mark_move(struct sessions *ss, uint64_t rank, size_t steps)
{
    struct session_mark *mark = &ss->mark;
    for (; steps > 0 && mark->rank > rank; steps--) {
        struct session *s = session_at(mark->last);
        s->before_mark = false;
        mark->rank -= session_count_subscriptions(s);
        mark->last = s->all.prev;
    }
    for (; steps > 0 && mark->last->next != &ss->all; steps--) {
        struct session *s = session_at(mark->last->next);
        if (mark->rank + session_count_subscriptions(s) > rank) {
            return;
        }
        s->before_mark = true;
        mark->rank += session_count_subscriptions(s);
        mark->last = &s->all;
    }
}
