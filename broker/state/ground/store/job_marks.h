/* The rows that follow one queue's copy of a job, in memory and on disk. A mark
 * whose row no longer exists means nothing. Needs machine level 10. Pure. */
#ifndef BROKER_STATE_GROUND_STORE_JOB_MARKS_H
#define BROKER_STATE_GROUND_STORE_JOB_MARKS_H

#include "base/bytes.h"

/* Ids of rows; 0: none. */
struct job_marks {
    uint64_t set;    /* see ground/job_sets.h */
    uint64_t latest; /* see ground/latest.h */
};

static inline bool job_marks_exist(struct job_marks marks)
{
    return (marks.set | marks.latest) != 0;
}

/* Only marks that exist are encoded. */
static inline void job_marks_encode(struct buf *out, struct job_marks marks)
{
    if (job_marks_exist(marks)) {
        buf_add_uvarint(out, marks.set);
        buf_add_uvarint(out, marks.latest);
    }
}

/* Malformed input fails the reader. */
static inline struct job_marks job_marks_decode(struct reader *r)
{
    struct job_marks marks = {.set = reader_uvarint(r)};
    marks.latest = reader_uvarint(r);
    r->failed |= !job_marks_exist(marks);
    return marks;
}

#endif
