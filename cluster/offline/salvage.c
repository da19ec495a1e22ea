/* Founds a new cluster from what is intact in a damaged data directory. */
#include "cluster/offline/salvage.h"

#include "cluster/core/entry.h"
#include "cluster/offline/steps.h"
#include "storage/dir.h"
#include "storage/rebuild.h"

#include <sys/stat.h>

/* A temporary copy of a file with damaged pages. */
struct spare {
    char *path;
    struct rebuild_report report;
};

struct replay {
    struct spare state, log;
    const struct offline_salvager *user;
    struct offline_salvage_report *report;
    struct position at; /* of the last entry that was applied */
    struct buf config;  /* at.config, once the log has changed it */
    bool outdated;      /* the checkpoint replaces the log */
    char *error;
};

static void node_up(struct replay *r, const struct cluster_entry *e)
{
    const struct offline_salvager *user = r->user;
    uint64_t closed = 0;
    if (!roster_up(&r->at.roster, e->node, e->incarnation, &closed)) {
        return;
    }
    if (closed != 0) {
        user->events->node_down(user->ctx, e, e->node, closed);
    }
    user->events->node_up(user->ctx, e, e->node, e->incarnation);
}

/* The lost entries may have opened the proposer's incarnation, and may have
 * held its earlier commands. */
static void bridge_gap(struct replay *r, const struct cluster_entry *e)
{
    node_up(r, e);
    struct roster_node *node = &r->at.roster.nodes[e->node];
    if (node->incarnation == e->incarnation && e->number > node->last_number) {
        node->last_number = e->number - 1;
    }
}

/* As core_apply_one(). */
static int apply_entry(struct replay *r, const struct entry_record *rec)
{
    const struct offline_salvager *user = r->user;
    struct roster *roster = &r->at.roster;
    struct entry e;
    int rc = entry_decode(rec->payload, &e);
    if (rc != 0 || (e.kind == ENTRY_LEVEL && e.number > user->level_max)) {
        (void)snprintf(r->error, 256,
                       "cannot salvage: log entry %llu is malformed, or was "
                       "written by a newer version",
                       (unsigned long long)rec->index);
        return ERR_VERSION;
    }
    r->at.stamp_ms = e.stamp_ms > r->at.stamp_ms ? e.stamp_ms : r->at.stamp_ms;
    struct cluster_entry at = {.index = rec->index,
                               .term = rec->term,
                               .stamp_ms = e.stamp_ms,
                               .node = e.node,
                               .incarnation = e.incarnation,
                               .number = e.number,
                               .level = roster->level,
                               .payload = e.payload};
    if (e.kind == ENTRY_COMMAND && r->report->lost_entries > 0) {
        bridge_gap(r, &at);
    }
    if (e.kind == ENTRY_COMMAND
            ? roster_take(roster, e.node, e.incarnation, e.number)
            : entry_has_first_command(&e, roster->level)) {
        user->events->apply(user->ctx, &at);
    } else if (e.kind == ENTRY_UP) {
        node_up(r, &at);
    } else if (e.kind == ENTRY_DOWN &&
               roster_down(roster, e.node, e.incarnation)) {
        user->events->node_down(user->ctx, &at, e.node, e.incarnation);
    } else if (e.kind == ENTRY_LEVEL && e.number > roster->level) {
        roster->level = at.level = (uint32_t)e.number;
        user->events->level(user->ctx, &at, at.level);
    } else if (e.kind == ENTRY_LEASE) {
        roster->lease_max_ms = (uint32_t)e.number;
    }
    return 0;
}

static int no_start(char *error)
{
    (void)snprintf(error, 256,
                   "cannot salvage: there is no checkpoint, and the start of "
                   "the log is missing; restore a backup");
    return ERR_CORRUPT;
}

static int on_record(void *ctx, const struct entry_record *rec)
{
    struct replay *r = ctx;
    r->outdated |= rec->index >= r->at.index &&
                   (rec->index == r->at.index ? rec->term != r->at.term
                                              : rec->term < r->at.term);
    if (r->outdated || rec->index <= r->at.index) {
        return 0;
    }
    if (r->at.index == 0 && rec->index > 1) {
        return no_start(r->error);
    }
    if (rec->index > r->at.index + 1) {
        struct offline_salvage_report *report = r->report;
        if (report->lost_entries == 0) {
            report->first_lost = r->at.index + 1;
        }
        report->lost_entries += rec->index - r->at.index - 1;
        r->user->gap(r->user->ctx);
    }
    r->at.index = rec->index;
    r->at.term = rec->term;
    if (rec->type == CONSENSUS_CHANGE) {
        buf_clear(&r->config);
        buf_add(&r->config, rec->payload.p, rec->payload.len);
        r->at.config = buf_bytes(&r->config);
    }
    return rec->type == CONSENSUS_COMMAND ? apply_entry(r, rec) : 0;
}

static int replay_log(const struct offline_options *opt, const char *path,
                      struct replay *r)
{
    const struct env_options env = env_of(opt, path, "log", LOG_VERSION);
    struct log_salvage log = {.visit = on_record, .ctx = r};
    log.rebuilt = r->log.report.rebuilt ? r->log.path : NULL;
    uint64_t checkpoint = r->at.index;
    int rc = entry_log_salvage(&env, checkpoint, &log, r->error);
    r->report->index = r->at.index;
    r->report->repaired_entries = log.repaired;
    r->report->end_lost = log.end_lost || log.next <= checkpoint ||
                          r->log.report.missing[0] > r->report->lost_entries;
    if (rc == 0 && r->at.index == 0) {
        return no_start(r->error);
    }
    struct consensus_config members;
    if (rc == 0 && consensus_config_decode(r->at.config, &members) == 0 &&
        offline_check_gone(&members, opt->id, r->error) != 0) {
        (void)snprintf(
            r->error, 256,
            "another member of this cluster is running: run avocetd "
            "--rejoin to move this node's data aside and copy it from there, "
            "or stop all nodes if no other has the data");
        return ERR_DENIED;
    }
    return rc;
}

/* The state may have lost its own record of the live nodes. */
static void resume(const struct replay *r)
{
    const struct offline_salvager *user = r->user;
    const struct cluster_entry at = {
        .index = r->at.index, .term = r->at.term, .stamp_ms = r->at.stamp_ms};
    CLUSTER_FOREACH_NODE (id, r->at.roster.live) {
        user->events->node_up(user->ctx, &at, id,
                              r->at.roster.nodes[id].incarnation);
    }
    user->resume(user->ctx, &at);
}

/* Writes the new state to `to`. */
static int rebuild(const struct offline_options *opt, const char *log_path,
                   struct tables *from, struct tables *to, struct replay *r)
{
    struct buf meta = {0};
    int rc = tables_meta(from, &meta);
    if (rc == 0) {
        struct reader reader = reader_of(buf_bytes(&meta));
        rc = position_decode(reader_blob(&reader), &r->at);
    }
    if (rc != 0 && (rc != ERR_NOTFOUND || r->state.report.rows > 0)) {
        (void)snprintf(r->error, 256,
                       "cannot salvage: the position of the checkpoint is "
                       "damaged; restore a backup");
        buf_close(&meta);
        return rc;
    }
    for (uint8_t table = 0; table < TABLE_MAX; table++) {
        r->user->missing(r->user->ctx, table, r->state.report.missing[table]);
    }
    rc = r->user->load(r->user->ctx, from, to, r->error);
    if (rc == 0) {
        resume(r);
        rc = replay_log(opt, log_path, r);
    }
    if (rc == 0) {
        const struct cluster_entry last = {.index = r->at.index,
                                           .term = r->at.term,
                                           .stamp_ms = r->at.stamp_ms,
                                           .level = r->at.roster.level};
        struct buf position = {0};
        position_encode(&r->at, &position);
        rc = r->user->finish(r->user->ctx, &last, buf_bytes(&position),
                             r->error);
        buf_close(&position);
    }
    buf_close(&r->config);
    buf_close(&meta);
    return rc;
}

static int make_spare(struct spare *s, const char *original,
                      struct env_options env, char *error)
{
    int rc = dir_remove(s->path);
    rc = rc != 0 ? rc : storage_rebuild(original, &env, &s->report);
    return rc == 0 ? 0 : broken(error, s->path, rc);
}

static int check_stopped(const struct offline_options *opt,
                         const struct places *p, char *error)
{
    if (!dir_exists(p->state)) {
        (void)snprintf(error, 256, "%.160s holds no data to salvage",
                       opt->data_dir);
        return ERR_NOTFOUND;
    }
    if (dir_is_locked(p->state)) {
        (void)snprintf(error, 256,
                       "%.160s is in use: stop the other process first",
                       p->state);
        return ERR_BUSY;
    }
    return 0;
}

static int open_original(const struct offline_options *opt,
                         const struct places *p, struct replay *r,
                         struct tables **out)
{
    char *error = r->error;
    const struct env_options log = env_of(opt, r->log.path, "log", LOG_VERSION);
    int rc = make_spare(&r->log, p->log, entry_log_env_options(&log), error);
    if (rc == 0 || rc == ERR_CORRUPT) { /* the journal may still be readable */
        rc = make_spare(&r->state, p->state, state_env_of(opt, r->state.path),
                        error);
    }
    const char *path = r->state.report.rebuilt ? r->state.path : p->state;
    rc = rc != 0 ? rc : open_state(opt, path, opt->state_format, out, error);
    if (rc == ERR_CORRUPT) {
        (void)snprintf(error, 256,
                       "cannot salvage: the structure of %.160s is damaged; "
                       "restore a backup",
                       p->state);
    }
    return rc;
}

static bool is_same_file(const char *a, const char *b)
{
    struct stat first;
    struct stat second;
    return stat(a, &first) == 0 && stat(b, &second) == 0 &&
           first.st_dev == second.st_dev && first.st_ino == second.st_ino;
}

static int check_outside(const char *directory, const struct places *original,
                         char *error)
{
    if (!is_same_file(directory, original->state) &&
        !is_same_file(directory, original->log)) {
        return 0;
    }
    (void)snprintf(error, 256,
                   "%.160s is part of the damaged data; name a new directory "
                   "for the copy",
                   directory);
    return ERR_INVALID;
}

static int create_staging(const struct offline_options *opt,
                          const struct places *p, struct tables **out,
                          char *error)
{
    int rc = offline_create_directory(opt, error);
    if (rc != 0) {
        return rc;
    }
    rc = dir_remove(p->staging);
    return rc != 0 ? broken(error, opt->data_dir, rc)
                   : open_state(opt, p->staging, 0, out, error);
}

int offline_salvage(const struct offline_options *opt, const char *directory,
                    const struct offline_salvager *user,
                    struct offline_salvage_report *report, char *error)
{
    struct offline_options target = *opt;
    target.data_dir = directory;
    struct places original = places_of(opt);
    struct places p = places_of(&target);
    struct replay r = {.user = user, .report = report, .error = error};
    struct tables *from = NULL;
    struct tables *to = NULL;
    *report = (struct offline_salvage_report){0};
    r.state.path = mem_printf("%s/state.rebuilt", directory);
    r.log.path = mem_printf("%s/log.rebuilt", directory);
    int rc = check_stopped(opt, &original, error);
    rc = rc != 0 ? rc : check_outside(directory, &original, error);
    rc = rc != 0 ? rc : offline_check_empty(&target, &p, error);
    rc = rc != 0 ? rc : create_staging(&target, &p, &to, error);
    rc = rc != 0 ? rc : open_original(opt, &original, &r, &from);
    rc = rc != 0 ? rc : rebuild(opt, original.log, from, to, &r);
    bool staged = to != NULL;
    tables_close(to);
    tables_close(from);
    if (staged) { /* the next attempt removes them too */
        (void)dir_remove(r.state.path);
        (void)dir_remove(r.log.path);
    }
    mem_free(r.state.path);
    mem_free(r.log.path);
    if (rc == 0) {
        rc = dir_mark(p.staging);
        rc = rc != 0 ? broken(error, p.staging, rc)
                     : offline_found_cluster(&target, &p, error);
    }
    if (rc != 0 && staged) {
        (void)dir_remove(p.staging); /* the next attempt removes it too */
    }
    places_free(&original);
    places_free(&p);
    return rc;
}
