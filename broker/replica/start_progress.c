#include "broker/replica/start_progress.h"

static bool raise_mark(uint64_t *mark, uint64_t value)
{
    bool rises = value > *mark;
    *mark = rises ? value : *mark;
    return rises;
}

bool start_progress_note(struct start_progress *c,
                         const struct cluster_progress *p, uint64_t now_ms)
{
    const struct start_progress before = *c;
    if (p->leader_silence_ms >= START_PROGRESS_SILENCE_MS) {
        *c = (struct start_progress){0};
        return before.hears_leader;
    }
    bool moved = raise_mark(&c->entries, p->entries);
    moved |= raise_mark(&c->snapshot_bytes, p->snapshot_bytes);
    if (!c->hears_leader || ((moved || p->installing) && !c->was_current)) {
        c->progress_ms = now_ms;
    }
    c->hears_leader = true;
    c->was_current |= p->current;
    c->advances = now_ms - c->progress_ms < START_PROGRESS_STALL_MS;
    return !before.hears_leader || c->advances != before.advances;
}
