/* A job that moves to a side lane while a consumer can still acknowledge it
 * leaves a stub in memory, which is one row of ROW_JOB_STUB. So apply can
 * accept a late answer without reading the lane. A stub ends with its record or
 * its lane. Stubs need machine level 4. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_STORE_LANE_STUBS_H
#define BROKER_STATE_GROUND_STORE_LANE_STUBS_H

#include "broker/state/ground/store/lanes.h"

#define LANE_STUB_SESSIONS_MAX 16U
/* About the memory of one stub, with its indexes. */
#define LANE_STUB_BYTES 128U

struct lane_stub {
    struct row row; /* key: the job's id */
    /* lane_key() of its record. Salvage may have moved that forward. */
    uint64_t record;
    uint64_t finished_by; /* a session; 0: the job is unfinished */
    uint32_t session_count;
    uint64_t sessions[]; /* that may have had the job */
};

/* Replaces any stub of the same job. */
void lane_stub_add(struct lane *lane, uint32_t position, uint64_t job,
                   const uint64_t *sessions, uint32_t session_count);
/* NULL if the job has none. */
struct lane_stub *lane_stub_find(const struct lanes *ls, uint64_t job);
bool lane_stub_has_session(const struct lane_stub *stub, uint64_t session);
/* Marks the job as finished, unless it has no stub or is marked, and asks the
 * leader for its record. The record is dropped when it leaves its lane. */
void lane_stub_finish(struct lanes *ls, uint64_t job, uint64_t session);
/* Removes the job's stub. Returns its `finished_by`, or 0 if it has none. */
uint64_t lane_stub_take(struct lanes *ls, uint64_t job);
size_t lane_stubs_count(const struct lanes *ls);
/* After the lanes. Returns 0 or ERR_CORRUPT. */
int lane_stub_load(struct lanes *ls, uint64_t job, struct bytes value);

/* ---- private to the lane files */

void lane_stubs_init(struct lanes *ls);
/* Removes the stubs of these positions, both included. */
void lane_stubs_remove(struct lane *lane, uint32_t first, uint32_t last);
void lane_stubs_rows(const struct lanes *ls, rows_visit_fn *fn, void *ctx);
void lane_stubs_close(struct lanes *ls);

#endif
