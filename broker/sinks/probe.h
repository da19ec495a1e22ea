/* One test call to a sink's destination, on a thread of its own.
 * Owner: the thread that starts it. */
#ifndef BROKER_SINKS_PROBE_H
#define BROKER_SINKS_PROBE_H

#include "base/bytes.h"

struct sink_probe;

/* `options` are those of a struct sink_record. Both arguments are copied. */
struct sink_probe *sink_probe_start(struct bytes name, struct bytes options);
/* False while the test runs. Then *error is NULL if it has passed, and is
 * otherwise valid until sink_probe_stop(). */
bool sink_probe_finished(const struct sink_probe *p, const char **error);
/* Interrupts the test if it still runs, waits for its thread, and frees it. */
void sink_probe_stop(struct sink_probe *p);

#endif
