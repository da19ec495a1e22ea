/* Opens the log and the state in a data directory, and starts a new cluster in
 * them. Private to cluster/offline. */
#ifndef CLUSTER_OFFLINE_PLACES_H
#define CLUSTER_OFFLINE_PLACES_H

#include "base/error.h"
#include "base/mem.h"
#include "base/rand.h"
#include "cluster/cluster.h"
#include "cluster/log/start.h"
#include "cluster/offline/offline.h"
#include "cluster/raft/consensus.h"
#include "storage/snapshot.h"

#include <stdio.h>

/* The directories of a node. */
struct places {
    char *log, *state, *staging;
};

static inline struct places places_of(const struct offline_options *opt)
{
    return (struct places){.log = mem_printf("%s/log", opt->data_dir),
                           .state = mem_printf("%s/state", opt->data_dir),
                           .staging = mem_printf("%s/staging", opt->data_dir)};
}

static inline void places_free(struct places *p)
{
    mem_free(p->log);
    mem_free(p->state);
    mem_free(p->staging);
}

static inline struct env_options env_of(const struct offline_options *opt,
                                        const char *path, const char *kind,
                                        uint32_t version)
{
    return (struct env_options){.path = path,
                                .kind = kind,
                                .version = version,
                                .map_bytes = opt->map_bytes,
                                .sync = true};
}

static inline int open_log(const struct offline_options *opt,
                           const struct places *p, struct entry_log **out,
                           char *error)
{
    struct env_options env = env_of(opt, p->log, "log", LOG_VERSION);
    return entry_log_open(out, &env, error);
}

static inline struct env_options state_env_of(const struct offline_options *opt,
                                              const char *path)
{
    struct env_options env = env_of(opt, path, "state", opt->state_format);
    env.version_max = opt->state_format_max;
    return env;
}

/* One of a format before `oldest` is refused. Any other old one keeps its
 * stamp: only the program that wrote it can go on with it. */
static inline int open_state(const struct offline_options *opt,
                             const char *path, uint32_t oldest,
                             struct tables **out, char *error)
{
    struct env_options env = state_env_of(opt, path);
    env.version_min = oldest;
    env.stamp_stays = true;
    return tables_open(out, &env, error);
}

static inline int broken(char *error, const char *path, int rc)
{
    (void)snprintf(error, 256, "%.160s: %s", path, error_text(rc));
    return rc;
}

static inline uint32_t new_origin(void)
{
    uint32_t origin = 0;
    while (origin == 0) {
        rand_secret(&origin, sizeof origin);
    }
    return origin;
}

/* Appends the configuration with this node as its only member. */
static inline void only_member(const struct offline_options *opt,
                               struct buf *out)
{
    struct consensus_config config = {.n = 1};
    struct consensus_server *self = &config.servers[0];
    self->id = opt->id;
    self->voter = true;
    (void)snprintf(self->address, sizeof self->address, "%s",
                   opt->address != NULL ? opt->address : CLUSTER_NO_ADDRESS);
    consensus_config_encode(&config, out);
}

#endif
