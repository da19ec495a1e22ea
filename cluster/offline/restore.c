/* Founds a new cluster from a backup. */
#include "cluster/offline/offline.h"

#include "base/clock.h"
#include "base/rand.h"
#include "cluster/core/entry.h"
#include "cluster/log/start.h"
#include "cluster/offline/steps.h"
#include "storage/dir.h"

#include <errno.h>
#include <string.h>

static int feed(struct snapshot_writer *w,
                int (*next)(void *ctx, struct buf *out), void *ctx)
{
    struct buf piece = {0};
    int more = 1;
    int rc = 0;
    while (rc == 0 && more == 1) {
        buf_clear(&piece);
        more = next(ctx, &piece);
        rc = more < 0 ? more : snapshot_writer_feed(w, buf_bytes(&piece));
    }
    buf_close(&piece);
    return rc != 0 ? rc : snapshot_writer_finish(w);
}

static const char *why_not(int rc)
{
    switch (rc) {
    case ERR_CORRUPT:
        return "the file is damaged or is not a backup";
    case ERR_INCOMPLETE:
        return "the file is truncated";
    case ERR_VERSION:
        return "it was written by an incompatible version; restore it with "
               "that version";
    default:
        return error_text(rc);
    }
}

/* An empty log that goes on from the state. */
static int begin_log(const struct offline_options *opt, const struct places *p,
                     const struct position *at, char *error)
{
    struct entry_log *log = NULL;
    struct entry_log_batch b = {.vote_set = true,
                                .term = at->term,
                                .wipe = true,
                                .wipe_next = at->index + 1};
    struct buf value = {0};
    log_start_restored(&b, &value, at->index);
    int rc = open_log(opt, p, &log, error);
    if (rc == 0) {
        rc = entry_log_commit(log, &b);
        rc = rc == 0 ? 0 : broken(error, p->log, rc);
        entry_log_close(log);
    }
    buf_close(&value);
    return rc;
}

/* Ids derive from log indexes, and must differ from those that the original
 * gave after the backup, and from those of other restores. So the log continues
 * at an index that grows with the date, faster than any log does over time.
 * With a clock that is evidently wrong, it skips a random distance instead. */
static uint64_t unused_index(uint64_t last)
{
    const uint64_t epoch_ms = UINT64_C(1577836800000); /* 2020 */
    const uint64_t per_ms = 32;
    const uint64_t limit = UINT64_C(1) << 46; /* half of what an id can hold */
    const uint64_t skip = UINT64_C(1) << 38;
    uint64_t since_ms = clock_wall_ms() - epoch_ms;
    if (since_ms < limit / per_ms && since_ms * per_ms > last) {
        return since_ms * per_ms;
    }
    uint64_t random = 0;
    rand_secret(&random, sizeof random);
    return last + skip / 16 + random % skip;
}

/* The state goes on as that of a new cluster with this one member. */
static int found_cluster(const struct offline_options *opt,
                         const struct places *p, char *error)
{
    struct tables *state = NULL;
    struct buf meta = {0};
    struct buf config = {0};
    struct buf position = {0};
    struct buf fresh = {0};
    int rc = open_state(opt, p->staging, opt->state_format, &state, error);
    if (rc != 0) {
        return rc;
    }
    rc = opt->review != NULL ? opt->review(opt->review_ctx, state) : 0;
    rc = rc != 0 ? rc : tables_meta(state, &meta);
    struct reader r = reader_of(buf_bytes(&meta));
    struct position at = {0};
    rc = rc != 0 ? rc : position_decode(reader_blob(&r), &at);
    if (rc == 0) {
        only_member(opt, &config);
        at.config = buf_bytes(&config);
        at.index = unused_index(at.index);
        at.config_index = at.index;
        at.origin = new_origin();
        position_encode(&at, &position);
        buf_add_blob(&fresh, buf_bytes(&position));
        buf_add(&fresh, r.p, reader_left(&r));
        rc = tables_commit(state, NULL, 0, buf_bytes(&fresh));
    }
    tables_close(state);
    rc =
        rc == 0 ? begin_log(opt, p, &at, error) : broken(error, p->staging, rc);
    buf_close(&meta);
    buf_close(&config);
    buf_close(&position);
    buf_close(&fresh);
    return rc;
}

int offline_found_cluster(const struct offline_options *opt,
                          const struct places *p, char *error)
{
    int rc = found_cluster(opt, p, error);
    if (rc == 0) {
        rc = snapshot_swap(p->staging, p->state);
        rc = rc == 0 ? 0 : broken(error, p->state, rc);
    }
    return rc;
}

/* A node that ever started has a state. A log alone may be of a restoration
 * that was interrupted, if it is empty. */
int offline_check_empty(const struct offline_options *opt,
                        const struct places *p, char *error)
{
    struct entry_log *log = NULL;
    bool taken = dir_exists(p->state);
    int rc = dir_exists(p->log) ? open_log(opt, p, &log, error) : 0;
    if (rc == ERR_BUSY || (rc != 0 && !taken)) {
        return rc;
    }
    if (log != NULL) {
        uint64_t first = 0;
        uint64_t last = 0;
        entry_log_bounds(log, &first, &last);
        taken = taken || first <= last;
        entry_log_close(log);
    }
    if (taken) {
        (void)snprintf(error, 256,
                       "%.120s already holds a node's data; use an empty "
                       "directory, or move this one away",
                       opt->data_dir);
    }
    return taken ? ERR_EXISTS : 0;
}

int offline_create_directory(const struct offline_options *opt, char *error)
{
    int rc = dir_create(opt->data_dir);
    if (rc != 0) {
        (void)snprintf(error, 256, "cannot create the directory %.160s: %s",
                       opt->data_dir, strerror(errno));
    }
    return rc;
}

static int restore(const struct offline_options *opt, const struct places *p,
                   int (*next)(void *ctx, struct buf *out), void *ctx,
                   char *error)
{
    int rc = offline_check_empty(opt, p, error);
    rc = rc != 0 ? rc : offline_create_directory(opt, error);
    if (rc != 0) {
        return rc;
    }
    struct snapshot_writer *w = NULL;
    struct env_options env = state_env_of(opt, p->staging);
    env.version_min = opt->state_format;
    rc = snapshot_writer_open(&w, &env, error);
    if (rc != 0) {
        return rc;
    }
    rc = feed(w, next, ctx);
    snapshot_writer_close(w);
    if (rc == ERR_NOSPACE || rc == ERR_FULL) {
        (void)snprintf(
            error, 256, "the backup does not fit in %.160s; %s", opt->data_dir,
            rc == ERR_FULL ? "raise storage_map_size" : "free up disk space");
        return rc;
    }
    if (rc != 0) {
        (void)snprintf(error, 256, "the backup cannot be used: %s",
                       why_not(rc));
        return rc;
    }
    return offline_found_cluster(opt, p, error);
}

int offline_restore(const struct offline_options *opt,
                    int (*next)(void *ctx, struct buf *out), void *ctx,
                    char *error)
{
    struct places p = places_of(opt);
    int rc = restore(opt, &p, next, ctx, error);
    places_free(&p);
    return rc;
}
