#include "base/clock.h"
#include "base/error.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/rand.h"
#include "cluster/internal.h"
#include "cluster/log/start.h"
#include "cluster/options.h"
#include "storage/flags.h"
#include "storage/log.h"

#include <event2/event.h>
#include <stdio.h>
#include <string.h>

#define LINK_DEAD_MIN_MS 2000u

static void on_timer(evutil_socket_t fd, short what, void *ctx)
{
    /* Only wakes the loop; the end of the turn looks at all clocks. */
}

static void open_base(struct cluster *c)
{
    struct event_config *config = event_config_new();
    /* Loop, log thread and workers meet in inboxes only. */
    if (config == NULL ||
        event_config_set_flag(config, EVENT_BASE_FLAG_NOLOCK) != 0) {
        fatal("cluster", "cannot configure an event base");
    }
    c->base = event_base_new_with_config(config);
    event_config_free(config);
    if (c->base == NULL) {
        fatal("cluster", "cannot create an event base");
    }
    c->timer = event_new(c->base, -1, 0, on_timer, c);
    if (c->timer == NULL) {
        fatal("cluster", "cannot create a timer");
    }
    c->inbox = inbox_create(c->base, cluster_on_message, c);
    c->log_inbox = inbox_create(c->base, cluster_on_message, c);
}

/* An automatic rejoin may have ended before it stored the term that keeps an
 * empty node from founding a cluster. */
static int complete_rejoin(struct cluster *c, char *error)
{
    char *old_log = mem_printf("%s/" OFFLINE_ONLY_COPY "/log", c->data_dir);
    bool due = !c->alone && flag_is_set(old_log, FLAG_DAMAGED) &&
               log_start_blank(c->log);
    mem_free(old_log);
    const struct entry_log_batch vote = {.vote_set = true, .term = 1};
    int rc = due ? entry_log_commit(c->log, &vote) : 0;
    if (rc != 0) {
        (void)snprintf(error, 256, "%.160s/log cannot be written: %s",
                       c->data_dir, error_text(rc));
    }
    return rc;
}

static int open_log(struct cluster *c, const struct cluster_options *opt,
                    struct log_start *start, char *error)
{
    char *path = mem_printf("%s/log", opt->data_dir);
    struct env_options env = {.path = path,
                              .kind = "log",
                              .version = LOG_VERSION,
                              .map_bytes = opt->map_bytes,
                              .sync = true};
    int rc = entry_log_open(&c->log, &env, error);
    if (rc == 0 && opt->position.len > 0 && log_start_blank(c->log)) {
        (void)snprintf(
            error, 256,
            "%.50s/log is missing, and with it the latest data: run avocetd "
            "--rejoin to move the rest aside and copy other nodes' data; else "
            "restore a backup, or run avocetd --recover for a new one-node "
            "cluster",
            opt->data_dir);
        mem_free(path);
        return ERR_CORRUPT;
    }
    rc = rc != 0 ? rc : complete_rejoin(c, error);
    rc = rc != 0 ? rc
                 : log_start_read(start, c->log, opt->id,
                                  c->alone ? 0 : c->self.name_hash,
                                  core_position_index(opt->position), error);
    if (rc == 0) {
        atomic_store(&c->incarnation, start->incarnation);
        c->writer = log_writer_start(c->log, c->log_inbox);
        c->reader = c->alone ? NULL : log_reader_start(c->log, c->inbox);
    } else if (rc == ERR_CORRUPT && !c->alone) {
        (void)flag_store(path, FLAG_DAMAGED, true); /* see offline/rejoin.h */
    }
    mem_free(path);
    return rc;
}

static unsigned link_dead_ms(const struct cluster *c)
{
    unsigned dead_ms = 4 * c->election_ms;
    return dead_ms < LINK_DEAD_MIN_MS ? LINK_DEAD_MIN_MS : dead_ms;
}

static void open_parts(struct cluster *c, const struct cluster_options *opt)
{
    uint64_t seed = 0;
    rand_secret(&seed, sizeof seed);
    c->round.paced = opt->paced;
    c->requests = requests_create(seed, c->events->answer, c->events_ctx);
    c->mesh_origin = (struct hello_origin){.self = &c->self,
                                           .incarnation = &c->incarnation,
                                           .purpose = HELLO_MESH};
    struct links_options links = {
        .base = c->base,
        .self = &c->self,
        .incarnation = &c->incarnation,
        .tls = opt->tls,
        .dead_ms = link_dead_ms(c),
        .events = &cluster_link_events,
        .ctx = c,
    };
    c->links = links_create(&links);
    links_fallbacks(c->links, c->listed, c->listed_n);
    struct snapshots_options snapshots = {
        .base = c->base,
        .done = c->inbox,
        .self = &c->self,
        .incarnation = &c->incarnation,
        .tls = opt->tls,
        .staging = c->staging,
        .map_bytes = opt->map_bytes,
        .events = &cluster_snapshot_events,
        .ctx = c,
    };
    c->snapshots = snapshots_create(&snapshots);
    snapshots_state(c->snapshots, opt->state);
}

static const struct cluster_member *
find_member(const struct cluster_status *status, uint64_t id)
{
    for (size_t i = 0; i < status->member_count; i++) {
        if (status->members[i].id == id) {
            return &status->members[i];
        }
    }
    return NULL;
}

/* The member list and the role count only while a node is empty. */
static void warn_of_differences(const struct cluster_options *opt,
                                const struct cluster_status *status)
{
    for (size_t i = 0; i < opt->bootstrap_n; i++) {
        const struct cluster_member *m = &opt->bootstrap[i];
        const struct cluster_member *known = find_member(status, m->id);
        unsigned long long id = m->id;
        if (known == NULL) {
            log_notice("cluster",
                       "node %llu is listed but is not a member; it joins when "
                       "it starts with an empty data directory",
                       id);
        } else if (strcmp(known->address, m->address) != 0 &&
                   strcmp(known->address, CLUSTER_NO_ADDRESS) != 0) {
            log_warning("cluster",
                        "cluster_node %llu is %s, but the cluster looks for "
                        "that node at %s first. If the log does not report "
                        "that the node is moved, correct the line, or stop "
                        "that node and run: avocetctl cluster move %llu %s",
                        id, m->address, known->address, id, m->address);
        }
    }
    const struct cluster_member *self = find_member(status, opt->id);
    if (self != NULL && self->voter && opt->replica) {
        log_warning("cluster",
                    "cluster_role replica has no effect on a node that is "
                    "already a voter; run avocetctl cluster demote %llu",
                    (unsigned long long)opt->id);
    }
}

static bool has_other_voter(const struct cluster_status *status)
{
    for (size_t i = 0; i < status->member_count; i++) {
        if (status->members[i].voter && status->members[i].id != status->id) {
            return true;
        }
    }
    return false;
}

static int open_core(struct cluster *c, const struct cluster_options *opt,
                     const struct log_start *start, char *error)
{
    struct cluster_member self;
    struct core_options core = options_core(opt, &self);
    core.name_hash = c->self.name_hash;
    core.world = cluster_world(c);
    core.rounds = true;
    rand_secret(&core.seed, sizeof core.seed);
    struct core_start core_start = {
        .term = start->term,
        .voted_for = start->voted_for,
        .incarnation = start->incarnation,
        .origin = start->origin,
        .replaces = start->replaces,
        .restored_index = start->restored_index,
        .position = opt->position,
        .records = start->records,
        .n = start->n,
        .state_bytes = c->pressure.usage.state.used,
        .fault = cluster_stored_fault(c, opt->unreadable != NULL),
        .boot_ms = clock_boot_ms(),
        .wall_ms = clock_wall_ms(),
    };
    int rc = core_create(&c->core, &core, &core_start, error);
    if (rc != 0) {
        return rc;
    }
    c->timeout_ms = core_next_timeout(c->core);
    struct cluster_status status;
    core_status(c->core, &status);
    if (opt->unreadable != NULL && !has_other_voter(&status)) {
        (void)snprintf(error, 256, "%s", opt->unreadable);
        return ERR_CORRUPT;
    }
    if (status.member_count > 0) {
        warn_of_differences(opt, &status);
    }
    if (c->alone && status.member_count > 1) {
        (void)snprintf(error, 256,
                       "the data directory belongs to a cluster of several "
                       "nodes: set cluster_listener");
        return ERR_INVALID;
    }
    return 0;
}

static int open_gate(struct cluster *c, const struct cluster_options *opt,
                     char *error)
{
    if (c->alone) {
        return 0;
    }
    struct gate_options gate = {
        .listen = opt->listen,
        .self = &c->self,
        .incarnation = &c->incarnation,
        .dead_ms = link_dead_ms(c),
        .tls = opt->tls,
        .arrived = c->inbox,
    };
    return gate_open(&c->gate, &gate, error);
}

int cluster_open(struct cluster **out, const struct cluster_options *opt,
                 char *error)
{
    *out = NULL;
    int rc = options_check(opt, error);
    if (rc != 0) {
        return rc;
    }
    struct cluster *c = mem_zalloc(1, sizeof *c);
    const char *name = opt->name == NULL ? "" : opt->name;
    c->name = mem_strdup(name);
    c->data_dir = mem_strdup(opt->data_dir);
    c->state = opt->state;
    c->pressure.ballast = ballast_open(opt->data_dir);
    c->pressure.usage.map_size = env_fit_map(opt->map_bytes);
    if (c->pressure.usage.map_size < opt->map_bytes) {
        log_notice("cluster",
                   "storage_map_size is reduced to %llu MiB to fit the address "
                   "space of this system",
                   (unsigned long long)(c->pressure.usage.map_size >> 20));
    }
    cluster_measure_state(c, opt->state);
    c->staging = mem_printf("%s/staging", opt->data_dir);
    c->self =
        (struct hello_self){.id = opt->id,
                            .name_hash = hash_stable(0, name, strlen(name)),
                            .secrets = opt->secrets};
    c->alone = opt->listen == NULL;
    for (size_t i = 0; !c->alone && i < opt->bootstrap_n; i++) {
        c->listed[c->listed_n++] = opt->bootstrap[i];
    }
    c->election_ms = options_election_ms(opt);
    c->events = opt->events;
    c->events_ctx = opt->events_ctx;
    struct log_start start = {0};
    open_base(c);
    rc = open_log(c, opt, &start, error);
    if (rc == 0) {
        open_parts(c, opt);
        rc = open_core(c, opt, &start, error);
    }
    log_start_close(&start);
    rc = rc != 0 ? rc : open_gate(c, opt, error);
    if (rc != 0) {
        cluster_close(c);
        return rc;
    }
    cluster_verify(c, opt->state);
    *out = c;
    return 0;
}

void cluster_close(struct cluster *c)
{
    if (c == NULL) {
        return;
    }
    c->closing = true;
    cluster_verify(c, NULL);
    gate_close(c->gate);
    if (c->snapshots != NULL) {
        snapshots_stop(c->snapshots);
    }
    log_reader_stop(c->reader);
    log_writer_stop(c->writer);
    inbox_destroy(c->log_inbox);
    inbox_destroy(c->inbox); /* hands over what those posted last */
    snapshots_destroy(c->snapshots);
    links_destroy(c->links);
    requests_destroy(c->requests);
    if (c->core != NULL) {
        core_destroy(c->core); /* its writes were borrowed until here */
    }
    entry_log_close(c->log);
    ballast_close(c->pressure.ballast);
    event_free(c->timer);
    event_base_free(c->base);
    buf_close(&c->install_meta);
    buf_close(&c->to_self);
    mem_free(c->name);
    explicit_bzero(&c->self.secrets, sizeof c->self.secrets);
    mem_free(c->data_dir);
    mem_free(c->staging);
    mem_free(c);
}
