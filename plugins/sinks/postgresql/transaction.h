/* Writes a chunk in one transaction, with one statement for each message.
 * Values are always bound parameters.
 *
 * Usually the messages and the commit are one pipeline. Once a message has
 * failed, they go in segments with a savepoint each, so that a failure repeats
 * only its segment. Several segments share a round trip. Owner: the sink's
 * thread. */
#ifndef PLUGINS_SINKS_POSTGRESQL_TRANSACTION_H
#define PLUGINS_SINKS_POSTGRESQL_TRANSACTION_H

#include "plugins/sinks/common/chunks.h"

/* A sink_chunks.write for a struct postgresql_session. */
enum sink_chunk_status postgresql_write_chunk(void *session,
                                              const struct sink_chunk *chunk,
                                              char *error);

#endif
