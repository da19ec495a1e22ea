/* Replaces a node's data with data that was prepared while the node still ran.
 * The new data is written to REPLACE_PREPARED in the data directory, which a
 * node ignores. One rename commits it, and the node's next start completes the
 * exchange. So after a crash at any point, the node starts with all of the old
 * data or all of the new. Owner: the main thread.
 *
 * The functions return 0, or an error with a message in `error` (256 bytes). */
#ifndef CLUSTER_OFFLINE_REPLACE_H
#define CLUSTER_OFFLINE_REPLACE_H

#include "cluster/offline/offline.h"

#define REPLACE_PREPARED "prepared"
/* The old data stays in this directory, followed by a number from 1. */
#define REPLACE_KEPT "replaced-"

/* Checks that the old data can be moved, and deletes earlier prepared data.
 * *directory is where the caller writes the new data; free it in any case. */
int replace_begin(const char *data_dir, char **directory, char *error);
/* Writes the data of an empty node that joins only the cluster with `origin`.
 */
int replace_write_empty(const struct offline_options *opt, uint32_t origin,
                        char *error);
/* Deletes prepared data that was not committed. */
void replace_cancel(const char *data_dir);
/* ERR_BUSY while the node runs. *kept is the future path of the old data; free
 * it in any case. */
int replace_commit(const char *data_dir, char **kept, char *error);
/* Has a commit not been completed yet? */
bool replace_is_pending(const char *data_dir);
/* Call it before the data is opened, as the owner of `data_dir`. Does nothing
 * without a commit. */
int replace_complete(const char *data_dir, char *error);

#endif
