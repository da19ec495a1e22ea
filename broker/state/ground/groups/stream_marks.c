#include "broker/state/ground/groups/stream_marks.h"

#include "base/mem.h"

#include <assert.h>

struct stream_marks {
    size_t count;
    struct stream_mark v[STREAM_MARKS_MAX]; /* both fields rise */
};

void stream_mark_encode(struct buf *list, struct stream_mark *last,
                        struct stream_mark mark)
{
    buf_add_uvarint(list, mark.number - last->number);
    buf_add_uvarint(list, mark.ts - last->ts);
    *last = mark;
}

/* Afterwards, the age grows by a twentieth with every second old mark. So fewer
 * than 1,600 of them cover all 64-bit numbers. */
static void thin_out(struct stream_marks *marks)
{
    struct stream_mark *v = marks->v;
    const uint64_t newest = v[marks->count - 1].number;
    const size_t exact = marks->count - STREAM_MARKS_EXACT;
    size_t kept = 1;
    for (size_t i = 1; i < marks->count; i++) {
        if (i >= exact ||
            v[i + 1].number - v[kept - 1].number >
                (newest - v[i + 1].number) / STREAM_MARKS_PRECISION) {
            v[kept++] = v[i];
        }
    }
    assert(kept < STREAM_MARKS_MAX);
    marks->count = kept;
}

static void add(struct stream_marks *marks, struct stream_mark mark)
{
    if (marks->count > 0 && (mark.number <= marks->v[marks->count - 1].number ||
                             mark.ts <= marks->v[marks->count - 1].ts)) {
        return;
    }
    if (marks->count == STREAM_MARKS_MAX) {
        thin_out(marks);
    }
    marks->v[marks->count++] = mark;
}

bool stream_marks_add(struct stream_marks **marks, struct bytes list)
{
    struct stream_mark mark = {0};
    for (struct reader r = reader_of(list); reader_left(&r) > 0;) {
        mark.number += reader_uvarint(&r);
        mark.ts += reader_uvarint(&r);
        if (r.failed) {
            return false;
        }
        if (*marks == NULL) {
            *marks = mem_zalloc(1, sizeof **marks);
        }
        add(*marks, mark);
    }
    return true;
}

void stream_marks_encode(struct buf *out, const struct stream_marks *marks)
{
    struct buf list = {0};
    struct stream_mark last = {0};
    for (size_t i = 0; marks != NULL && i < marks->count; i++) {
        stream_mark_encode(&list, &last, marks->v[i]);
    }
    buf_add_blob(out, buf_bytes(&list));
    buf_close(&list);
}

uint64_t stream_marks_count(const struct stream_marks *marks, uint64_t ts,
                            uint64_t end)
{
    for (size_t i = 0;
         marks != NULL && i < marks->count && marks->v[i].number < end; i++) {
        if (marks->v[i].ts >= ts) {
            return end - marks->v[i].number;
        }
    }
    return 0;
}

bool stream_marks_are_exact(const struct stream_marks *marks, uint64_t ts)
{
    uint64_t next = 0;
    for (size_t i = 0; marks != NULL && i < marks->count; i++) {
        if (marks->v[i].ts >= ts) {
            return marks->v[i].ts == ts || marks->v[i].number == next;
        }
        next = marks->v[i].number + 1;
    }
    return true;
}

uint64_t stream_marks_last_ts(const struct stream_marks *marks, uint64_t end)
{
    for (size_t i = marks != NULL ? marks->count : 0; i > 0; i--) {
        if (marks->v[i - 1].number < end) {
            return marks->v[i - 1].ts;
        }
    }
    return 0;
}
