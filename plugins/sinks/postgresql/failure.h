/* What an error of the server says about the message that met it. Pure. */
#ifndef PLUGINS_SINKS_POSTGRESQL_FAILURE_H
#define PLUGINS_SINKS_POSTGRESQL_FAILURE_H

#include "plugins/sinks/sink.h"

#include <libpq-fe.h>

/* Returns SINK_REJECTED if the message's content is invalid, SINK_RETRY if
 * every message would fail, and SINK_FAILED otherwise. In doubt it is not
 * rejected: a backlog loses nothing, but the storage for dead letters is
 * bounded. `has_statement`: the operator has written the statement. */
enum sink_outcome postgresql_failure_outcome(const PGresult *failure,
                                             bool has_statement);

#endif
