/* Moves a node's data aside, so that it rejoins its cluster with an empty disk.
 * A stopped node cannot know whether any other node still has that data. */
#include "cluster/offline/rejoin.h"

#include "base/log.h"
#include "cluster/core/entry.h"
#include "cluster/offline/steps.h"
#include "storage/ballast.h"
#include "storage/dir.h"
#include "storage/flags.h"

#include <sys/stat.h>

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
    ballast_release(opt->data_dir); /* the disk may be full */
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

/* ERR_NOTFOUND if there is no checkpoint. */
static int read_members(const struct offline_options *opt,
                        const struct places *p, struct consensus_config *out)
{
    char ignored[256];
    struct tables *state = NULL;
    struct buf meta = {0};
    int rc = dir_exists(p->state) ? 0 : ERR_NOTFOUND;
    rc = rc != 0 ? rc : open_state(opt, p->state, 0, &state, ignored);
    rc = rc != 0 ? rc : tables_meta(state, &meta);
    if (rc == 0) {
        struct reader r = reader_of(buf_bytes(&meta));
        struct position at;
        rc = position_decode(reader_blob(&r), &at);
        rc = rc != 0 ? rc : consensus_config_decode(at.config, out);
    }
    buf_close(&meta);
    tables_close(state);
    return rc;
}

/* The checkpoint may date from a time when a listed voter was a standby. So the
 * list counts too, as long as some other voter of the checkpoint runs. */
static bool majority_runs(const struct offline_options *opt,
                          const struct places *p,
                          const struct cluster_member *listed, size_t listed_n)
{
    struct consensus_config members = {0};
    int rc = read_members(opt, p, &members);
    size_t voters = 0;
    size_t running = 0;
    for (size_t i = 0; rc == 0 && i < members.n; i++) {
        const struct consensus_server *s = &members.servers[i];
        voters += s->voter;
        running += s->voter && s->id != opt->id && offline_answers(s->address);
    }
    if (running > voters / 2 || (running == 0 && rc != ERR_NOTFOUND)) {
        return running > 0;
    }
    voters = running = 0;
    for (size_t i = 0; i < listed_n; i++) {
        const struct cluster_member *m = &listed[i];
        voters += m->voter;
        running += m->voter && m->id != opt->id && offline_answers(m->address);
    }
    return running > voters / 2;
}

/* A log on a disk of its own cannot be renamed. */
static bool can_set_aside(const struct offline_options *opt,
                          const struct places *p)
{
    char *earlier = mem_printf("%s/" OFFLINE_ONLY_COPY "/log", opt->data_dir);
    bool taken = dir_exists(earlier);
    mem_free(earlier);
    struct stat data;
    struct stat log;
    return !taken && stat(opt->data_dir, &data) == 0 &&
           stat(p->log, &log) == 0 && data.st_dev == log.st_dev;
}

/* The log must follow the state, or the next run would separate the two. */
static bool was_interrupted(const struct offline_options *opt,
                            const struct places *p)
{
    char *moved = mem_printf("%s/" OFFLINE_ONLY_COPY "/state", opt->data_dir);
    bool interrupted = dir_exists(moved) && !dir_exists(p->state);
    mem_free(moved);
    return interrupted;
}

bool offline_rejoin_if_damaged(const struct offline_options *opt,
                               const struct cluster_member *listed,
                               size_t listed_n)
{
    struct places p = places_of(opt);
    char *kept = NULL;
    char error[256];
    bool due =
        flag_is_set(p.log, FLAG_DAMAGED) && can_set_aside(opt, &p) &&
        (was_interrupted(opt, &p) || majority_runs(opt, &p, listed, listed_n));
    bool done = due && forget(opt, &p, &kept, error) == 0;
    if (done) {
        log_error("cluster",
                  "%s is damaged, so this node copies the data from the other "
                  "nodes; check the disk, and delete %s when the cluster "
                  "serves with all its data",
                  p.log, kept);
    } else if (due) {
        log_error("cluster", "cannot move the damaged log aside: %s", error);
    }
    mem_free(kept);
    places_free(&p);
    return done;
}
