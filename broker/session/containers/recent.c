#include "broker/session/containers/recent.h"

static bool is_of(const struct recent_slot *s, uint64_t key, uint64_t now_ms)
{
    return s->count > 0 && s->key == key && now_ms - s->since_ms < 1000;
}

void recent_note(struct recent *t, uint64_t key, uint64_t now_ms)
{
    struct recent_slot *s = &t->slots[key % RECENT_SLOTS];
    if (!is_of(s, key, now_ms)) {
        *s = (struct recent_slot){.key = key, .since_ms = now_ms};
    }
    s->count++;
}

uint32_t recent_count(const struct recent *t, uint64_t key, uint64_t now_ms)
{
    const struct recent_slot *s = &t->slots[key % RECENT_SLOTS];
    return is_of(s, key, now_ms) ? s->count : 0;
}
