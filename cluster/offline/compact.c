/* Shrinks the files of a stopped node. */
#include "cluster/offline/offline.h"

#include "cluster/offline/places.h"
#include "storage/ballast.h"
#include "storage/compact.h"
#include "storage/dir.h"

/* The log goes first: it is small, and frees space for the state's copy. */
int offline_compact(const struct offline_options *opt,
                    struct compact_report *report, char *error)
{
    struct places p = places_of(opt);
    struct env_options log = env_of(opt, p.log, "log", LOG_VERSION);
    log = entry_log_env_options(&log);
    struct env_options state = state_env_of(opt, p.state);
    state.stamp_stays = true;
    *report = (struct compact_report){0};
    int rc = 0;
    if (!dir_exists(p.log) || !dir_exists(p.state)) {
        (void)snprintf(error, 256, "%.160s holds no data to compact",
                       opt->data_dir);
        rc = ERR_NOTFOUND;
    }
    if (rc == 0) {
        ballast_release(opt->data_dir);
    }
    rc = rc != 0 ? rc : storage_compact(&log, report, error);
    rc = rc != 0 ? rc : storage_compact(&state, report, error);
    places_free(&p);
    return rc;
}
