/* Moves a node's data aside, so that it rejoins its cluster with an empty disk.
 * A stopped node cannot know whether any other node still has that data. */
#include "cluster/offline/offline.h"

#include "cluster/offline/places.h"
#include "storage/ballast.h"
#include "storage/dir.h"

static int move(const char *from, const char *to)
{
    int rc = dir_rename(from, to);
    rc = rc != 0 ? rc : dir_sync_parent(to);
    return rc != 0 ? rc : dir_sync_parent(from);
}

/* The log goes last, so a directory without one is that of an interrupted run.
 * ERR_EXISTS if the directory is in use. */
static int move_into(const struct places *p, const char *directory)
{
    struct places to =
        places_of(&(struct offline_options){.data_dir = directory});
    bool has_state = dir_exists(p->state);
    bool taken = dir_exists(to.log) || (has_state && dir_exists(to.state));
    int rc = taken ? ERR_EXISTS : dir_create(directory);
    if (rc == 0 && has_state) {
        rc = move(p->state, to.state);
    }
    if (rc == 0) {
        rc = dir_exists(p->log) ? move(p->log, to.log) : dir_create(to.log);
    }
    places_free(&to);
    return rc;
}

static int set_aside(const struct offline_options *opt, const struct places *p,
                     char **kept)
{
    int rc = ERR_EXISTS;
    for (unsigned n = 1; rc == ERR_EXISTS; n++) {
        mem_free(*kept);
        *kept = n == 1 ? mem_printf("%s/" OFFLINE_ONLY_COPY, opt->data_dir)
                       : mem_printf("%s/" OFFLINE_ONLY_COPY "/%u",
                                    opt->data_dir, n);
        rc = move_into(p, *kept);
    }
    return rc;
}

static int forget(const struct offline_options *opt, const struct places *p,
                  char **kept, char *error)
{
    if (dir_is_locked(p->log)) {
        (void)snprintf(error, 256, "%.160s is in use: stop the node first",
                       p->log);
        return ERR_BUSY;
    }
    /* The disk may be full. The node creates the ballast again. */
    struct ballast *ballast = ballast_open(opt->data_dir);
    ballast_resize(ballast, (struct ballast_plan){0});
    ballast_close(ballast);
    int rc = dir_create(opt->data_dir);
    rc = rc != 0 ? rc : snapshot_recover(p->staging, p->state);
    if (rc == 0 && (dir_exists(p->state) || dir_exists(p->log))) {
        rc = set_aside(opt, p, kept);
    }
    if (rc != 0) {
        return broken(error, opt->data_dir, rc);
    }
    /* A term without a log: so it begins no cluster of its own. */
    struct entry_log *log = NULL;
    struct entry_log_batch vote = {.vote_set = true, .term = 1};
    rc = open_log(opt, p, &log, error);
    if (rc == 0) {
        rc = entry_log_commit(log, &vote);
        rc = rc == 0 ? 0 : broken(error, p->log, rc);
        entry_log_close(log);
    }
    return rc;
}

int offline_forget(const struct offline_options *opt, char **kept, char *error)
{
    struct places p = places_of(opt);
    *kept = NULL;
    int rc = forget(opt, &p, kept, error);
    places_free(&p);
    return rc;
}
