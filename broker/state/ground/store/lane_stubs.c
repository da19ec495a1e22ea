#include "broker/state/ground/store/lane_stubs.h"

#include "base/error.h"
#include "base/mem.h"
#include "broker/state/ground/store/lanes_private.h"

#include <assert.h>

struct place {
    uint64_t record, job;
};

static bool is_before(const void *element, const void *key)
{
    const struct lane_stub *stub = element;
    const struct place *place = key;
    return stub->record != place->record ? stub->record < place->record
                                         : stub->row.key < place->job;
}

static struct ordered_pos seek(const struct lanes *ls, struct place place)
{
    return ordered_seek(&ls->stubs_by_record, is_before, &place);
}

/* The caller sets up its row. */
static struct lane_stub *insert(struct lanes *ls, struct place place,
                                const uint64_t *sessions, uint32_t count)
{
    assert(count > 0 && count <= LANE_STUB_SESSIONS_MAX);
    struct lane_stub *stub =
        mem_zalloc(1, sizeof *stub + count * sizeof *sessions);
    stub->record = place.record;
    stub->session_count = count;
    memcpy(stub->sessions, sessions, count * sizeof *sessions);
    ordered_insert(&ls->stubs_by_record, seek(ls, place), stub);
    (void)u64map_put(&ls->stubs, place.job, stub);
    return stub;
}

void lane_stub_add(struct lane *lane, uint32_t position, uint64_t job,
                   const uint64_t *sessions, uint32_t session_count)
{
    struct lanes *ls = lane->lanes;
    (void)lane_stub_take(ls, job);
    struct lane_stub *stub =
        insert(ls, (struct place){lane_key(lane, position), job}, sessions,
               session_count);
    rows_add(ls->rows, &stub->row, ROW_JOB_STUB, job);
}

struct lane_stub *lane_stub_find(const struct lanes *ls, uint64_t job)
{
    return u64map_get(&ls->stubs, job);
}

bool lane_stub_has_session(const struct lane_stub *stub, uint64_t session)
{
    for (uint32_t i = 0; i < stub->session_count; i++) {
        if (stub->sessions[i] == session) {
            return true;
        }
    }
    return false;
}

void lane_stub_finish(struct lanes *ls, uint64_t job, uint64_t session)
{
    struct lane_stub *stub = lane_stub_find(ls, job);
    if (stub == NULL || stub->finished_by != 0 || session == 0) {
        return;
    }
    rows_touch(ls->rows, &stub->row);
    stub->finished_by = session;
    /* With too many requests, the record stays until it is due. */
    (void)lane_request_add(
        lanes_get(ls, (uint32_t)(stub->record >> 32)),
        &(struct lane_request){
            .from = (uint32_t)stub->record, .span = 1, .id = job});
}

uint64_t lane_stub_take(struct lanes *ls, uint64_t job)
{
    struct lane_stub *stub = u64map_remove(&ls->stubs, job);
    if (stub == NULL) {
        return 0;
    }
    uint64_t finished_by = stub->finished_by;
    u64map_shrink(&ls->stubs);
    ordered_remove(&ls->stubs_by_record,
                   seek(ls, (struct place){stub->record, job}));
    rows_remove(ls->rows, &stub->row);
    mem_free(stub);
    return finished_by;
}

void lane_stubs_remove(struct lane *lane, uint32_t first, uint32_t last)
{
    struct lanes *ls = lane->lanes;
    const struct place from = {.record = lane_key(lane, first)};
    const struct lane_stub *stub = NULL;
    while ((stub = ordered_at(&ls->stubs_by_record, seek(ls, from))) != NULL &&
           stub->record <= lane_key(lane, last)) {
        (void)lane_stub_take(ls, stub->row.key);
    }
}

size_t lane_stubs_count(const struct lanes *ls)
{
    return ls->stubs.count;
}

/* ---- rows */

static void encode(void *ctx, const struct row *row, struct buf *out)
{
    const struct lane_stub *stub =
        container_of(row, const struct lane_stub, row);
    buf_add_u64(out, stub->record);
    buf_add_uvarint(out, stub->finished_by);
    for (uint32_t i = 0; i < stub->session_count; i++) {
        buf_add_uvarint(out, stub->sessions[i]);
    }
}

void lane_stubs_init(struct lanes *ls)
{
    rows_set_encoder(ls->rows, ROW_JOB_STUB, encode, NULL);
}

int lane_stub_load(struct lanes *ls, uint64_t job, struct bytes value)
{
    struct reader r = reader_of(value);
    uint64_t record = reader_u64(&r);
    uint64_t finished_by = reader_uvarint(&r);
    uint64_t sessions[LANE_STUB_SESSIONS_MAX];
    uint32_t count = 0;
    do {
        sessions[count++] = reader_uvarint(&r);
    } while (count < LANE_STUB_SESSIONS_MAX && reader_left(&r) > 0);
    const struct lane *lane = lanes_get(ls, (uint32_t)(record >> 32));
    if (!reader_done(&r) || lane == NULL || lane->kind != LANE_SIDE ||
        lane_stub_find(ls, job) != NULL) {
        return ERR_CORRUPT;
    }
    struct lane_stub *stub =
        insert(ls, (struct place){record, job}, sessions, count);
    stub->finished_by = finished_by;
    rows_adopt(ls->rows, &stub->row, ROW_JOB_STUB, job);
    return 0;
}

void lane_stubs_rows(const struct lanes *ls, rows_visit_fn *fn, void *ctx)
{
    size_t cursor = 0;
    uint64_t job = 0;
    const struct lane_stub *stub = NULL;
    while ((stub = u64map_next(&ls->stubs, &cursor, &job)) != NULL) {
        fn(ctx, &stub->row);
    }
}

void lane_stubs_close(struct lanes *ls)
{
    size_t cursor = 0;
    uint64_t job = 0;
    struct lane_stub *stub = NULL;
    while ((stub = u64map_next(&ls->stubs, &cursor, &job)) != NULL) {
        mem_free(stub);
    }
    u64map_close(&ls->stubs);
    ordered_close(&ls->stubs_by_record);
}
