/* Erases a node's data, so that it rejoins its cluster with an empty disk. */
#include "cluster/offline/offline.h"

#include "base/log.h"
#include "cluster/offline/found.h"
#include "storage/dir.h"

#include <errno.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

/* Damage is why it is to go: either of both may tell. If neither does, it may
 * be. `log` NULL: there is none, or it cannot be opened. */
static bool is_only_copy(const struct offline_options *opt,
                         const struct places *p, struct entry_log *log)
{
    struct found f = {0};
    struct consensus_config members;
    char ignored[256];
    int state_rc = find_state(opt, p, 0, &f, ignored);
    int log_rc = log == NULL ? ERR_CORRUPT : find_log(opt, log, 0, &f, ignored);
    bool known = last_members(&f, log_rc == 0 && log_counts(&f), &members) == 0;
    bool damaged = (log_rc != 0 && dir_exists(p->log)) || state_rc != 0;
    bool only = known ? members.n == 1 : damaged;
    log_start_close(&f.log);
    buf_close(&f.meta);
    return only;
}

enum look { LOOK_OTHERS, LOOK_ONLY, LOOK_BUSY, LOOK_DIED };

static enum look look(const struct offline_options *opt, const struct places *p,
                      bool with_log)
{
    struct entry_log *log = NULL;
    char ignored[256];
    if (with_log && dir_exists(p->log) &&
        open_log(opt, p, &log, ignored) == ERR_BUSY) {
        return LOOK_BUSY;
    }
    bool only = is_only_copy(opt, p, log);
    entry_log_close(log);
    return only ? LOOK_ONLY : LOOK_OTHERS;
}

/* By a process of its own: damage may end whoever reads it. */
static enum look look_apart(const struct offline_options *opt,
                            const struct places *p, bool with_log)
{
    pid_t child = fork();
    if (child < 0) {
        fatal("cluster", "cannot start a process: %s", strerror(errno));
    }
    if (child == 0) {
        (void)!freopen("/dev/null", "w", stderr); /* nobody is to act on it */
        _exit((int)look(opt, p, with_log));
    }
    int status = 0;
    while (waitpid(child, &status, 0) < 0 && errno == EINTR) {
    }
    return WIFEXITED(status) ? (enum look)WEXITSTATUS(status) : LOOK_DIED;
}

static int move(const char *from, const char *to)
{
    int rc = dir_rename(from, to);
    rc = rc != 0 ? rc : dir_sync_parent(to);
    return rc != 0 ? rc : dir_sync_parent(from);
}

/* The log goes last, whatever there is of it: while it is missing there, there
 * is something to move. */
static bool set_aside_begun(const struct places *p)
{
    return dir_exists(p->kept_state) && !dir_exists(p->kept_log);
}

static int set_aside(const struct places *p, char *error)
{
    if (dir_exists(p->kept_log)) {
        (void)snprintf(error, 256,
                       "%.160s holds the data of an earlier cluster: move it "
                       "away first",
                       p->only_copy);
        return ERR_EXISTS;
    }
    int rc = dir_create(p->only_copy);
    if (rc == 0 && !dir_exists(p->kept_state)) {
        rc = move(p->state, p->kept_state);
    }
    if (rc == 0) {
        rc = dir_exists(p->log) ? move(p->log, p->kept_log)
                                : dir_create(p->kept_log);
    }
    return rc == 0 ? 0 : broken(error, p->only_copy, rc);
}

static int forget(const struct offline_options *opt, const struct places *p,
                  bool *only, char *error)
{
    int rc = dir_create(opt->data_dir);
    if (rc != 0) {
        return broken(error, opt->data_dir, rc);
    }
    enum look seen = look_apart(opt, p, true);
    seen = seen == LOOK_DIED ? look_apart(opt, p, false) : seen;
    if (seen == LOOK_BUSY) {
        (void)snprintf(error, 256, "%.160s is in use: stop the node first",
                       p->log);
        return ERR_BUSY;
    }
    *only = set_aside_begun(p) || seen != LOOK_OTHERS;
    rc = *only ? set_aside(p, error) : 0;
    if (rc != 0) {
        return rc;
    }
    char *old = mem_printf("%s.old", p->state);
    const char *const all[] = {p->staging, old, p->state, p->log};
    rc = 0;
    for (size_t i = 0; rc == 0 && i < sizeof all / sizeof *all; i++) {
        rc = dir_remove(all[i]);
        if (rc != 0) {
            (void)broken(error, all[i], rc);
        }
    }
    mem_free(old);
    if (rc != 0) {
        return rc;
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

int offline_forget(const struct offline_options *opt, bool *only, char *error)
{
    struct places p = places_of(opt);
    int rc = forget(opt, &p, only, error);
    places_free(&p);
    return rc;
}
