/* Stores many entries of the built-in database for one import request.
 *
 * Nothing is written until every entry has been checked, so a refused import
 * changes nothing. The entries are then committed in rounds. If the cluster
 * loses its quorum in between, the request fails with 503, and repeating it
 * completes the import. Owner: the admin thread. */
#ifndef ADMIN_HTTP_ACCESS_DB_BATCH_H
#define ADMIN_HTTP_ACCESS_DB_BATCH_H

#include "admin/http/core/job.h"
#include "plugins/database/database.h"

/* Zero-initialized is empty and valid. */
struct db_batch {
    struct buf entries; /* blobs: setting name, value */
    size_t count;
    size_t hashes; /* users whose hash does not name its algorithm */

    json_t *names[DATABASE_KINDS]; /* sets, to detect duplicates */
    size_t added[DATABASE_KINDS];  /* entries that do not exist yet */
    size_t replaced, written;
    size_t offset; /* in `entries`, of the next one to look up or write */
};

/* Wipes and frees the batch. */
void db_batch_close(struct db_batch *b);

/* Reserves a name. Returns NULL, or why it is refused: it is a duplicate, or
 * the batch is larger than the database may be. */
const char *db_batch_claim(struct db_batch *b, enum database_kind kind,
                           struct bytes name);

/* Adds the value of a claimed name. */
void db_batch_add(struct db_batch *b, enum database_kind kind,
                  struct bytes name, struct bytes value);

/* Stores the batch and answers the request, honoring its query parameters
 * dry_run and existing. The request's state must begin with the batch. */
void db_batch_commit(struct request *q);

bool db_batch_is_dry_run(const struct request *q);

#endif
