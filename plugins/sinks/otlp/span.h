/* Turns history records into spans, in the JSON encoding of OTLP/HTTP.
 * docs/operations/opentelemetry.md describes the mapping. Pure. */
#ifndef PLUGINS_SINKS_OTLP_SPAN_H
#define PLUGINS_SINKS_OTLP_SPAN_H

#include "plugins/sinks/sink.h"

#define OTLP_RECORD_MAX 65536u /* bytes; the broker's records are smaller */

/* An ExportTraceServiceRequest is this text, the spans separated by commas, and
 * OTLP_REQUEST_END. `service_name` is UTF-8. */
void otlp_request_begin(struct buf *out, const char *service_name);
#define OTLP_REQUEST_END "]}]}]}"

/* Appends the span of a record. It depends only on the payload and the user
 * property "ts", so a repeated message gives the same span. Returns 0, or -1
 * with an error if the payload is not a history record. */
int otlp_span_write(struct buf *out, const struct sink_message *message,
                    uint64_t cluster, char *error);

/* Does an ExportTraceServiceResponse count rejected spans? It may be cut off.
 */
bool otlp_response_has_rejections(struct bytes response);

#endif
