/* The sinks of a node's configuration file. The leader stores those that the
 * cluster lacks, and updates those that came from a file. It leaves a sink
 * alone once the HTTP API has changed it, and never deletes one. A deleted
 * sink returns with a reload on the leader, but not with an election.
 *
 * A second setting marks each sink of the file that has
 * existed. It holds the filter, because another filter means another sink. */
#ifndef BROKER_SINKS_FILE_H
#define BROKER_SINKS_FILE_H

#include "broker/config/config.h"

struct replica;
struct sink_file;

/* Validates the sinks, which loads their destinations. Returns 0, or
 * ERR_INVALID with a message in `error` (256 bytes). *out is NULL if there are
 * none. */
int sink_file_open(struct sink_file **out, const struct config *cfg,
                   char *error);
/* On the leader's cluster thread. It skips the sinks that need a higher feature
 * level than the cluster has. `done_level` is the cluster's level at the last
 * call for this file, whose sinks are not proposed again, or 0. */
void sink_file_propose(const struct sink_file *f, struct replica *r,
                       unsigned done_level, bool reloaded);
/* On the leader's cluster thread, after a change of the file or the sinks.
 * Updates those marks. `f` may be NULL. */
void sink_file_mark(const struct sink_file *f, struct replica *r);
void sink_file_close(struct sink_file *f); /* accepts NULL */

#endif
