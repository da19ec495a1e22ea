/* Checks the user's options and fills in defaults. Pure. */
#ifndef CLUSTER_OPTIONS_H
#define CLUSTER_OPTIONS_H

#include "cluster/cluster.h"
#include "cluster/core/core.h"

/* ERR_INVALID with a sentence in error (256 bytes). */
int options_check(const struct cluster_options *opt, char *error);
/* Where the others reach this node: its own line among the first members, else
 * what it advertises or listens on; NULL for a cluster of one. */
const char *options_address(const struct cluster_options *opt);
unsigned options_election_ms(const struct cluster_options *opt);
/* All but seed, name_hash and world. Borrows from opt and, for a cluster of
 * one, from *self, which is filled. */
struct core_options options_core(const struct cluster_options *opt,
                                 struct cluster_member *self);

#endif
