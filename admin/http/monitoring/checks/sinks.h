/* Checks the sinks that this node runs. Owner: the cluster thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_SINKS_H
#define ADMIN_HTTP_MONITORING_CHECKS_SINKS_H

#include "admin/http/monitoring/findings/finding.h"
#include "broker/sinks/sinks.h"

struct machine;

void sink_alarms_sample(struct findings *out, const struct machine *m,
                        const struct sinks *sinks);

/* A sink's error without the parts that can quote a message. Returns `out`,
 * `error` or a constant. */
const char *sink_error_without_data(char out[SINK_ERROR_SIZE],
                                    const char *error);

#endif
