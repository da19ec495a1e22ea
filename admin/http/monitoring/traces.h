/* Traces as all nodes know them: a record "trace/<name>" says what is traced
 * and when. Each node looks at the records once a second, and writes what
 * passes through it into a file of its own (broker/trace/trace.h). Owner: the
 * admin thread. */
#ifndef ADMIN_HTTP_TRACES_H
#define ADMIN_HTTP_TRACES_H

#include "admin/http/core/context.h"
#include "broker/trace/trace.h"

#define TRACE_KIND "trace"

/* What a record says; texts point into it. */
struct trace_record {
    enum trace_subject by;
    struct bytes subject;
    enum trace_payload payload;
    uint64_t made_ms, start_ms, end_ms; /* UNIX time */
};
/* Makes a record of the body of a request. NULL, or what is wrong. */
const char *trace_record_take(const json_t *body, uint64_t now_ms,
                              json_t *record);
void trace_record_read(const json_t *record, struct trace_record *out);
/* In EMQX's names, without log_size. */
json_t *trace_record_json(struct bytes name, const json_t *record,
                          uint64_t now_ms);

/* This node's file; NULL while there is none. */
const struct trace *traces_find(const struct http *h, struct bytes name);
/* {name: bytes} */
json_t *traces_sizes(const struct http *h);

struct traces *traces_create(void);
void traces_destroy(struct traces *all);
/* Once a second. */
void traces_tick(struct http *h);

#endif
