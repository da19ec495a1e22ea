#include "cluster/offline.h"

#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/rand.h"
#include "cluster/core/entry.h"
#include "cluster/log/start.h"
#include "cluster/net/endpoint.h"
#include "cluster/options.h"
#include "cluster/raft/consensus.h"
#include "storage/ballast.h"
#include "storage/compact.h"
#include "storage/dir.h"
#include "storage/snapshot.h"

#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define ANSWER_MS 1000 /* a node that runs has accepted by then */

/* The directories of a node. */
struct places {
    char *log, *state, *staging;
    char *only_copy, *kept_log, *kept_state; /* see set_aside() */
};

static struct places places_of(const struct offline_options *opt)
{
    return (struct places){
        .log = mem_printf("%s/log", opt->data_dir),
        .state = mem_printf("%s/state", opt->data_dir),
        .staging = mem_printf("%s/staging", opt->data_dir),
        .only_copy = mem_printf("%s/" OFFLINE_ONLY_COPY, opt->data_dir),
        .kept_log = mem_printf("%s/" OFFLINE_ONLY_COPY "/log", opt->data_dir),
        .kept_state =
            mem_printf("%s/" OFFLINE_ONLY_COPY "/state", opt->data_dir)};
}

static void places_free(struct places *p)
{
    mem_free(p->log);
    mem_free(p->state);
    mem_free(p->staging);
    mem_free(p->only_copy);
    mem_free(p->kept_log);
    mem_free(p->kept_state);
}

static struct env_options env_of(const struct offline_options *opt,
                                 const char *path, const char *kind,
                                 uint32_t version)
{
    return (struct env_options){.path = path,
                                .kind = kind,
                                .version = version,
                                .map_bytes = opt->map_bytes,
                                .sync = true};
}

static int open_log(const struct offline_options *opt, const struct places *p,
                    struct entry_log **out, char *error)
{
    struct env_options env = env_of(opt, p->log, "log", LOG_VERSION);
    return entry_log_open(out, &env, error);
}

/* One of a format before `oldest` is refused. Any other old one keeps its
 * stamp: only the program that wrote it can go on with it. */
static int open_state(const struct offline_options *opt, const char *path,
                      uint32_t oldest, struct tables **out, char *error)
{
    struct env_options env = env_of(opt, path, "state", opt->state_format);
    env.version_min = oldest;
    env.stamp_stays = true;
    return tables_open(out, &env, error);
}

static int broken(char *error, const char *path, int rc)
{
    (void)snprintf(error, 256, "%.160s: %s", path, error_text(rc));
    return rc;
}

static uint32_t new_origin(void)
{
    uint32_t origin = 0;
    while (origin == 0) {
        rand_secret(&origin, sizeof origin);
    }
    return origin;
}

/* Appends the configuration with this node as its only member. */
static void only_member(const struct offline_options *opt, struct buf *out)
{
    struct consensus_config config = {.n = 1};
    struct consensus_server *self = &config.servers[0];
    self->id = opt->id;
    self->voter = true;
    (void)snprintf(self->address, sizeof self->address, "%s",
                   opt->address != NULL ? opt->address : CLUSTER_NO_ADDRESS);
    consensus_config_encode(&config, out);
}

/* ---- recover */

struct found {
    struct position at; /* index 0: there is no checkpoint */
    struct buf meta;    /* that `at` points into */
    struct log_start log;
};

/* One that was just made stays blank: so the node sees that its log is gone. */
static int find_log(const struct offline_options *opt, struct entry_log *log,
                    uint64_t name_hash, struct found *f, char *error)
{
    return log_start_blank(log)
               ? 0
               : log_start_read(&f->log, log, opt->id, name_hash, f->at.index,
                                error);
}

static int find_state(const struct offline_options *opt, const struct places *p,
                      uint32_t oldest, struct found *f, char *error)
{
    struct tables *state = NULL;
    int rc = snapshot_recover(p->staging, p->state);
    if (rc != 0) {
        return broken(error, p->state, rc);
    }
    rc = open_state(opt, p->state, oldest, &state, error);
    if (rc != 0) {
        return rc;
    }
    rc = tables_meta(state, &f->meta);
    tables_close(state);
    if (rc == 0) {
        struct reader r = reader_of(buf_bytes(&f->meta));
        struct bytes position = reader_blob(&r);
        rc = position.len == 0 ? 0 : position_decode(position, &f->at);
    }
    return rc == 0 || rc == ERR_NOTFOUND ? 0 : broken(error, p->state, rc);
}

/* The log may end before the checkpoint, and then says nothing. */
static bool log_counts(const struct found *f)
{
    if (f->log.n == 0) {
        return false;
    }
    uint64_t first = f->log.records[0].index;
    uint64_t last = f->log.records[f->log.n - 1].index;
    return f->at.index < first ||
           (f->at.index <= last &&
            f->log.records[f->at.index - first].term == f->at.term);
}

/* The members as the node knows them last. */
static int last_members(const struct found *f, bool log,
                        struct consensus_config *out)
{
    struct bytes config = f->at.config;
    for (size_t i = 0; log && i < f->log.n; i++) {
        if (f->log.records[i].type == CONSENSUS_CHANGE) {
            config = f->log.records[i].payload;
        }
    }
    return consensus_config_decode(config, out);
}

/* Which cluster this was. */
static uint32_t old_origin(const struct found *f)
{
    if (f->log.origin != 0 || f->at.index > 0 || f->log.n == 0) {
        return f->log.origin != 0 ? f->log.origin : f->at.origin;
    }
    return consensus_origin(f->log.records[0].payload);
}

/* One that was recovered before, and is alone since or has no checkpoint of its
 * own, goes on as that: it replaces the cluster that the others know. */
static bool keeps_origin(const struct found *f, bool alone)
{
    uint32_t origin = f->log.origin;
    return origin != 0 && (alone || f->at.origin != origin);
}

static bool answers_at(const struct endpoint *e)
{
    int fd = endpoint_dial(e);
    if (fd < 0) {
        return false;
    }
    struct pollfd p = {.fd = fd, .events = POLLOUT};
    int error = 0;
    socklen_t len = sizeof error;
    bool there = poll(&p, 1, ANSWER_MS) == 1 &&
                 getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len) == 0 &&
                 error == 0;
    (void)close(fd); /* nothing was written to it */
    return there;
}

static bool answers(const char *address)
{
    struct endpoints all;
    if (endpoint_resolve(address, &all) != 0) {
        return false;
    }
    for (size_t i = 0; i < all.count; i++) {
        if (answers_at(&all.v[i])) {
            return true;
        }
    }
    return false;
}

/* A majority that lives would stop when it meets the cluster that replaces it,
 * and would have to give up its data. */
static int check_gone(const struct consensus_config *members, uint64_t self,
                      char *error)
{
    for (size_t i = 0; i < members->n; i++) {
        const struct consensus_server *s = &members->servers[i];
        if (s->id != self && answers(s->address)) {
            (void)snprintf(
                error, 256,
                "node %llu answers at %.120s: if it has a quorum, start this "
                "node normally; otherwise stop that node first",
                (unsigned long long)s->id, s->address);
            return ERR_DENIED;
        }
    }
    return 0;
}

/* At once: the old members with a new origin would be a cluster that stops the
 * others. */
static int write_recovered(const struct offline_options *opt,
                           struct entry_log *log, const struct found *f,
                           const struct offline_report *report)
{
    uint64_t term = f->at.term > f->log.term ? f->at.term : f->log.term;
    struct buf config = {0};
    struct buf origin = {0};
    only_member(opt, &config);
    struct entry_record record = {.index = report->index + 1,
                                  .term = term,
                                  .type = CONSENSUS_CHANGE,
                                  .payload = buf_bytes(&config)};
    struct entry_log_batch b = {.vote_set = true,
                                .term = term,
                                .voted_for = opt->id,
                                .wipe = !log_counts(f),
                                .wipe_next = report->index + 1,
                                .records = &record,
                                .n = 1};
    if (!keeps_origin(f, report->others == 0)) {
        log_start_recovered(&b, &origin, new_origin(), old_origin(f));
    }
    int rc = entry_log_commit(log, &b);
    buf_close(&config);
    buf_close(&origin);
    return rc;
}

static int recover(const struct offline_options *opt, const struct places *p,
                   struct entry_log *log, struct found *f,
                   struct offline_report *report, char *error)
{
    uint64_t name_hash =
        opt->name == NULL ? 0 : hash_stable(0, opt->name, strlen(opt->name));
    int rc = find_state(opt, p, opt->state_format, f, error);
    rc = rc != 0 ? rc : find_log(opt, log, name_hash, f, error);
    if (rc != 0) {
        return rc;
    }
    struct consensus_config members;
    bool counts = log_counts(f);
    if (last_members(f, counts, &members) != 0) {
        (void)snprintf(error, 256, "%.160s holds no data to recover",
                       opt->data_dir);
        return ERR_NOTFOUND;
    }
    rc = check_gone(&members, opt->id, error);
    if (rc != 0) {
        return rc;
    }
    uint64_t last = counts ? f->log.records[f->log.n - 1].index : f->at.index;
    *report = (struct offline_report){.index = last};
    for (size_t i = 0; i < members.n; i++) {
        report->others |= CLUSTER_NODE_BIT(members.servers[i].id);
    }
    report->others &= ~CLUSTER_NODE_BIT(opt->id);
    rc = write_recovered(opt, log, f, report);
    return rc == 0 ? 0 : broken(error, p->log, rc);
}

int offline_recover(const struct offline_options *opt,
                    struct offline_report *report, char *error)
{
    struct places p = places_of(opt);
    struct found f = {0};
    struct entry_log *log = NULL;
    int rc = open_log(opt, &p, &log, error);
    rc = rc != 0 ? rc : recover(opt, &p, log, &f, report, error);
    entry_log_close(log);
    log_start_close(&f.log);
    buf_close(&f.meta);
    places_free(&p);
    return rc;
}

/* ---- forget */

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

/* ---- compact */

/* The log goes first: it is small, and frees space for the state's copy. */
int offline_compact(const struct offline_options *opt,
                    struct compact_report *report, char *error)
{
    struct places p = places_of(opt);
    struct env_options log = env_of(opt, p.log, "log", LOG_VERSION);
    log = entry_log_env_options(&log);
    struct env_options state = env_of(opt, p.state, "state", opt->state_format);
    state.stamp_stays = true;
    *report = (struct compact_report){0};
    int rc = 0;
    if (!dir_exists(p.log) || !dir_exists(p.state)) {
        (void)snprintf(error, 256, "%.160s holds no data to compact",
                       opt->data_dir);
        rc = ERR_NOTFOUND;
    }
    if (rc == 0) { /* the node creates it again */
        struct ballast *ballast = ballast_open(opt->data_dir);
        ballast_resize(ballast, 0);
        ballast_close(ballast);
    }
    rc = rc != 0 ? rc : storage_compact(&log, report, error);
    rc = rc != 0 ? rc : storage_compact(&state, report, error);
    places_free(&p);
    return rc;
}

/* ---- restore */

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
    int rc = open_log(opt, p, &log, error);
    if (rc == 0) {
        rc = entry_log_commit(log, &b);
        rc = rc == 0 ? 0 : broken(error, p->log, rc);
        entry_log_close(log);
    }
    return rc;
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
    rc = tables_meta(state, &meta);
    struct reader r = reader_of(buf_bytes(&meta));
    struct position at = {0};
    rc = rc != 0 ? rc : position_decode(reader_blob(&r), &at);
    if (rc == 0) {
        only_member(opt, &config);
        at.config = buf_bytes(&config);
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

/* A node that ever started has a state. A log alone may be of a restoration
 * that was interrupted, if it is empty. */
static int check_empty(const struct offline_options *opt,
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

static int restore(const struct offline_options *opt, const struct places *p,
                   int (*next)(void *ctx, struct buf *out), void *ctx,
                   char *error)
{
    int rc = check_empty(opt, p, error);
    if (rc != 0) {
        return rc;
    }
    rc = dir_create(opt->data_dir);
    if (rc != 0) {
        return broken(error, opt->data_dir, rc);
    }
    struct snapshot_writer *w = NULL;
    struct env_options env =
        env_of(opt, p->staging, "state", opt->state_format);
    env.version_min = opt->state_format;
    rc = snapshot_writer_open(&w, &env, error);
    if (rc != 0) {
        return rc;
    }
    rc = feed(w, next, ctx);
    snapshot_writer_close(w);
    if (rc != 0) {
        (void)snprintf(error, 256, "the backup cannot be used: %s",
                       why_not(rc));
        return rc;
    }
    rc = found_cluster(opt, p, error);
    if (rc == 0) {
        rc = snapshot_swap(p->staging, p->state);
        rc = rc == 0 ? 0 : broken(error, p->state, rc);
    }
    return rc;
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
