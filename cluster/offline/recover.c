/* Makes a surviving node the only member of a new cluster. */
#include "cluster/offline/offline.h"

#include "base/hash.h"
#include "base/net/endpoint.h"
#include "cluster/offline/found.h"
#include "cluster/offline/steps.h"
#include "storage/dir.h"
#include "storage/flags.h"

#include <poll.h>
#include <string.h>
#include <unistd.h>

#define ANSWER_MS 1000 /* a node that runs has accepted by then */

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
    bool there = poll(&p, 1, ANSWER_MS) == 1 && endpoint_dial_error(fd) == 0;
    (void)close(fd); /* nothing was written to it */
    return there;
}

bool offline_answers(const char *address)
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

/* A majority that lives would go on beside the cluster that replaces it. */
int offline_check_gone(const struct consensus_config *members, uint64_t self,
                       char *error)
{
    for (size_t i = 0; i < members->n; i++) {
        const struct consensus_server *s = &members->servers[i];
        if (s->id != self && offline_answers(s->address)) {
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

static uint64_t last_stamp(const struct found *f)
{
    uint64_t stamp_ms = f->at.stamp_ms;
    for (size_t i = 0; i < f->log.n; i++) {
        struct entry e;
        if (f->log.records[i].type == CONSENSUS_COMMAND &&
            entry_decode(f->log.records[i].payload, &e) == 0 &&
            e.stamp_ms > stamp_ms) {
            stamp_ms = e.stamp_ms;
        }
    }
    return stamp_ms;
}

static void encode_first_command(const struct offline_options *opt,
                                 const struct found *f, struct buf *out)
{
    const struct entry e = {.kind = ENTRY_TIME,
                            .node = opt->id,
                            .stamp_ms = last_stamp(f),
                            .payload = opt->first_command};
    size_t size = ENTRY_HEAD_BYTES + e.payload.len;
    entry_encode(&e, buf_reserve(out, size));
    out->len += size;
}

/* At once: the old members with a new origin would be a cluster that never
 * has a quorum. */
static int write_recovered(const struct offline_options *opt,
                           struct entry_log *log, const struct found *f,
                           const struct offline_report *report)
{
    uint64_t term = f->at.term > f->log.term ? f->at.term : f->log.term;
    struct buf config = {0};
    struct buf origin = {0};
    struct buf command = {0};
    only_member(opt, &config);
    encode_first_command(opt, f, &command);
    struct entry_record records[] = {{.index = report->index + 1,
                                      .term = term,
                                      .type = CONSENSUS_CHANGE,
                                      .payload = buf_bytes(&config)},
                                     {.index = report->index + 2,
                                      .term = term,
                                      .type = CONSENSUS_COMMAND,
                                      .payload = buf_bytes(&command)}};
    struct entry_log_batch b = {.vote_set = true,
                                .term = term,
                                .voted_for = opt->id,
                                .wipe = !log_counts(f),
                                .wipe_next = report->index + 1,
                                .records = records,
                                .n = opt->first_command.len > 0 ? 2 : 1};
    if (!keeps_origin(f, report->others == 0)) {
        log_start_recovered(&b, &origin, new_origin(), old_origin(f));
    }
    int rc = entry_log_commit(log, &b);
    buf_close(&config);
    buf_close(&origin);
    buf_close(&command);
    return rc;
}

static int no_data(const struct offline_options *opt, char *error)
{
    (void)snprintf(error, 256, "%.160s holds no data to recover",
                   opt->data_dir);
    return ERR_NOTFOUND;
}

static struct offline_log_end log_end(const struct found *f)
{
    if (!log_counts(f)) {
        return (struct offline_log_end){f->at.term, f->at.index};
    }
    const struct core_record *last = &f->log.records[f->log.n - 1];
    return (struct offline_log_end){last->term, last->index};
}

static int read_node(const struct offline_options *opt, const struct places *p,
                     struct entry_log *log, struct found *f,
                     struct consensus_config *members, char *error)
{
    uint64_t name_hash =
        opt->name == NULL ? 0 : hash_stable(0, opt->name, strlen(opt->name));
    int rc = find_state(opt, p, opt->state_format, f, error);
    rc = rc != 0 ? rc : find_log(opt, log, name_hash, f, error);
    if (rc != 0) {
        return rc;
    }
    return last_members(f, log_counts(f), members) == 0 ? 0
                                                        : no_data(opt, error);
}

static int recover(const struct offline_options *opt, const struct places *p,
                   struct entry_log *log, struct found *f,
                   struct offline_report *report, char *error)
{
    struct consensus_config members;
    int rc = read_node(opt, p, log, f, &members, error);
    rc = rc != 0 ? rc : offline_check_gone(&members, opt->id, error);
    if (rc != 0) {
        return rc;
    }
    *report = (struct offline_report){.index = log_end(f).index};
    for (size_t i = 0; i < members.n; i++) {
        report->others |= CLUSTER_NODE_BIT(members.servers[i].id);
    }
    report->others &= ~CLUSTER_NODE_BIT(opt->id);
    rc = write_recovered(opt, log, f, report);
    rc = rc != 0 ? rc : flag_store(p->state, FLAG_STALE, false);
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

int offline_inspect(const struct offline_options *opt,
                    struct offline_log_end *out, char *error)
{
    struct places p = places_of(opt);
    struct found f = {0};
    struct entry_log *log = NULL;
    struct consensus_config members;
    int rc = dir_exists(p.log) || dir_exists(p.state) ? 0 : no_data(opt, error);
    rc = rc != 0 ? rc : open_log(opt, &p, &log, error);
    rc = rc != 0 ? rc : read_node(opt, &p, log, &f, &members, error);
    if (rc == 0) {
        *out = log_end(&f);
    }
    entry_log_close(log);
    log_start_close(&f.log);
    buf_close(&f.meta);
    places_free(&p);
    return rc;
}
