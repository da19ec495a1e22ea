#include "cluster/offline/identify.h"

#include "cluster/offline/found.h"
#include "storage/dir.h"

static int read_identity(const struct places *p, struct entry_log *log,
                         struct offline_identity *out, char *error)
{
    struct buf stored = {0};
    int rc = entry_log_meta_get(log, LOG_IDENTITY, &stored);
    if (rc == 0) {
        struct reader r = reader_of(buf_bytes(&stored));
        out->id = reader_u64(&r);
        out->clustered = reader_u64(&r) != 0;
        rc = reader_done(&r) ? 0 : ERR_CORRUPT;
    }
    buf_close(&stored);
    return rc == 0 || rc == ERR_NOTFOUND ? 0 : broken(error, p->log, rc);
}

static int examine(const struct offline_options *opt, const struct places *p,
                   struct entry_log *log, struct offline_identity *out,
                   char *error)
{
    struct found f = {0};
    struct tables *state = NULL;
    int rc = find_state(opt, p, 0, &f, error);
    if (rc == 0) {
        rc = log_start_read(&f.log, log, out->id, 0, f.at.index, error);
    }
    rc = rc != 0 ? rc : open_state(opt, p->state, 0, &state, error);
    if (rc == 0) {
        out->log_ahead =
            f.log.n > 0 && f.log.records[f.log.n - 1].index > f.at.index;
        rc = opt->review(opt->review_ctx, state);
        rc = rc == 0 ? 0 : broken(error, p->state, rc);
        tables_close(state);
    }
    log_start_close(&f.log);
    buf_close(&f.meta);
    return rc;
}

int offline_identify(const struct offline_options *opt,
                     struct offline_identity *out, char *error)
{
    struct places p = places_of(opt);
    struct entry_log *log = NULL;
    int rc = 0;
    *out = (struct offline_identity){0};
    if (dir_exists(p.log)) {
        rc = open_log(opt, &p, &log, error);
        rc = rc != 0 ? rc : read_identity(&p, log, out, error);
    }
    if (rc == 0 && out->id != 0) {
        rc = examine(opt, &p, log, out, error);
    }
    entry_log_close(log);
    places_free(&p);
    return rc;
}
