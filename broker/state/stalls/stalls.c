#include "broker/state/stalls/stalls.h"

#include "base/mem.h"
#include "broker/state/ground/command_name.h"
#include "broker/state/model/machine_internal.h"

#include <assert.h>

#define FIRST_WAIT_MS UINT64_C(16)
#define DOUBLINGS_MAX 10U

struct stalls {
    struct u64map by_id[STALL_SCOPES]; /* struct stall */
    uint64_t sweep_ms;                 /* when the quiet ones are freed next */
    struct unusable_records unusable;
};

struct stalls *stalls_create(void)
{
    return mem_zalloc(1, sizeof(struct stalls));
}

static void forget_quiet(struct stalls *stalls, uint64_t now_ms)
{
    for (size_t scope = 0; scope < STALL_SCOPES; scope++) {
        struct u64map kept = {0};
        size_t cursor = 0;
        uint64_t id = 0;
        struct stall *s = NULL;
        while ((s = u64map_next(&stalls->by_id[scope], &cursor, &id)) != NULL) {
            if (now_ms < s->quiet_ms) {
                (void)u64map_put(&kept, id, s);
            } else {
                mem_free(s);
            }
        }
        u64map_close(&stalls->by_id[scope]);
        stalls->by_id[scope] = kept;
    }
}

void stalls_destroy(struct stalls *stalls)
{
    forget_quiet(stalls, UINT64_MAX);
    buf_close(&stalls->unusable.owner);
    mem_free(stalls);
}

static struct stall *find(const struct machine *m, struct stall_key key)
{
    assert(key.scope < STALL_SCOPES && key.id != 0);
    return u64map_get(&m->stalls->by_id[key.scope], key.id);
}

static void count_attempt(struct stall *s, uint64_t now_ms)
{
    s->attempts += s->attempts < STALL_ATTEMPTS + DOUBLINGS_MAX;
    if (s->attempts >= STALL_ATTEMPTS) {
        uint64_t wait_ms = FIRST_WAIT_MS << (s->attempts - STALL_ATTEMPTS);
        uint64_t max_ms = s->key.scope == STALL_COMMAND ? STALL_COMMAND_WAIT_MS
                                                        : STALL_ITEM_WAIT_MS;
        s->since_ms = s->since_ms != 0 ? s->since_ms : now_ms;
        s->resume_ms = now_ms + (wait_ms < max_ms ? wait_ms : max_ms);
        s->quiet_ms = s->resume_ms + STALL_QUIET_MS;
    } else if (s->since_ms == 0) {
        s->quiet_ms = now_ms + STALL_QUIET_MS;
    }
}

static void note_fruitless(struct machine *m, struct stall_key key,
                           uint64_t now_ms)
{
    struct stalls *stalls = m->stalls;
    if (now_ms >= stalls->sweep_ms) {
        forget_quiet(stalls, now_ms);
        stalls->sweep_ms = now_ms + STALL_QUIET_MS;
    }
    struct stall *s = find(m, key);
    if (s == NULL) {
        if (stalls->by_id[key.scope].count == STALLS_MAX) {
            return;
        }
        s = mem_zalloc(1, sizeof *s);
        (void)u64map_put(&stalls->by_id[key.scope], key.id, s);
    }
    if (now_ms >= s->quiet_ms) {
        *s = (struct stall){.key = key};
    }
    count_attempt(s, now_ms);
}

void stall_note(struct machine *m, struct stall_key key, bool progressed)
{
    stall_note_at(m, key, progressed, m->at.stamp_ms);
}

void stall_note_at(struct machine *m, struct stall_key key, bool progressed,
                   uint64_t now_ms)
{
    if (!progressed) {
        note_fruitless(m, key, now_ms);
        return;
    }
    struct stall *s = find(m, key);
    if (s != NULL) {
        s->attempts = 0;
        s->resume_ms = 0;
    }
}

uint64_t stall_resume_ms(const struct machine *m, struct stall_key key)
{
    const struct stall *s = find(m, key);
    return s != NULL ? s->resume_ms : 0;
}

void stalls_each(const struct machine *m, uint64_t now_ms,
                 void (*visit)(void *ctx, const struct stall *stall), void *ctx)
{
    for (size_t scope = 0; scope < STALL_SCOPES; scope++) {
        const struct u64map *map = &m->stalls->by_id[scope];
        size_t cursor = 0;
        uint64_t id = 0;
        const struct stall *s = NULL;
        while ((s = u64map_next(map, &cursor, &id)) != NULL) {
            if (s->since_ms != 0 && now_ms < s->quiet_ms) {
                visit(ctx, s);
            }
        }
    }
}

/* ---- names */

static void name_group(const struct machine *m, uint64_t id, struct buf *out)
{
    const struct group *g = groups_get(m->groups, id);
    if (g != NULL) {
        groups_full(out, g);
    }
}

void stall_name_lane(const struct machine *m, const struct lane *lane,
                     struct buf *out)
{
    if (lane == NULL || lane->kind == LANE_ORPHAN) {
        return;
    }
    if (lane->kind == LANE_NAMED) {
        buf_add(out, lane->name.data, lane->name.len);
    } else if (lane->kind == LANE_SESSION) {
        const struct session *s = session_by_id(m, lane->owner);
        struct bytes client_id =
            s != NULL ? session_text(s, SESSION_CLIENT_ID) : (struct bytes){0};
        buf_add(out, client_id.p, client_id.len);
    } else {
        name_group(m, lane->owner, out);
    }
}

void stall_name(const struct machine *m, struct stall_key key, struct buf *out)
{
    if (key.scope == STALL_COMMAND) {
        buf_add_str(out, command_name((enum command_type)key.id));
    } else if (key.scope == STALL_LANE) {
        stall_name_lane(m, lanes_get(m->lanes, (uint32_t)key.id), out);
    } else {
        name_group(m, key.id, out);
    }
}

/* ---- unusable records */

void stalls_note_unusable(struct machine *m, const struct lane *lane)
{
    struct unusable_records *records = &m->stalls->unusable;
    records->count++;
    records->last_ms = m->at.stamp_ms;
    buf_clear(&records->owner);
    stall_name_lane(m, lane, &records->owner);
}

const struct unusable_records *stalls_unusable(const struct machine *m)
{
    return &m->stalls->unusable;
}
