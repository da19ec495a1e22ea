/* The shared_group lines of a node's configuration file. The leader creates and
 * updates a policy until the HTTP API changes or removes it, and never removes
 * one. A pause is no such change.
 *
 * The line that was last applied is stored as a second setting. A policy
 * belongs to the file while it equals that line, or the current one.
 * Owner: the cluster thread. */
#ifndef BROKER_REPLICA_POLICIES_POLICY_FILE_H
#define BROKER_REPLICA_POLICIES_POLICY_FILE_H

#include "base/bytes.h"

struct config_group;
struct machine;
struct replica;

/* Zero-initialized is empty. */
struct policy_file {
    struct buf lines;   /* blobs: a setting's name, then its words */
    unsigned level;     /* at which the lines were proposed; 0: not yet */
    unsigned in_flight; /* proposals */
};

struct policy_file *replica_policies(struct replica *r);

/* Copies the lines, at the start and at each reload. */
void policy_file_set(struct policy_file *f, const struct config_group *lines,
                     size_t count);
/* On the leader. Appends commands once after each change of the lines, the
 * leader or the feature level. */
void policy_file_propose(struct policy_file *f, const struct machine *m,
                         struct buf *out);
/* On the other nodes. */
void policy_file_follow(struct policy_file *f);
void policy_file_close(struct policy_file *f);

#endif
