#include "admin/http/monitoring/prometheus_bridges.h"

#include "admin/http/bridges/bridges.h"
#include "admin/http/monitoring/prometheus_groups.h"

static const struct {
    const char *type, *name, *field, *help;
} metrics[] = {
    {"gauge", "bridge_connected", "connected",
     "1 if the bridge is connected to its remote broker."},
    {"gauge", "bridge_backlog", "backlog",
     "Messages that the remote broker has not acknowledged."},
    {"gauge", "bridge_backlog_bytes", "backlog_bytes",
     "Size of those messages."},
    {"gauge", "bridge_incoming_backlog", "incoming_backlog",
     "Incoming messages that are stored until a full queue has room."},
    {"gauge", "bridge_incoming_backlog_bytes", "incoming_backlog_bytes",
     "Size of the stored incoming messages."},
    {"gauge", "bridge_blocked_topics", "blocked_topics",
     "Topics that wait because their destination refuses them."},
    {"gauge", "bridge_dead_letters", "dead_letters",
     "Stored messages that the remote broker has rejected."},
    {"counter", "bridge_sent", "sent",
     "Messages that were forwarded to the remote broker."},
    {"counter", "bridge_received", "received",
     "Messages that were forwarded from the remote broker."},
    {"counter", "bridge_dropped", "dropped",
     "Messages that the bridge received and did not forward."},
    {"counter", "bridge_missed", "missed",
     "Messages that expired in the backlog, or did not fit into it."},
    {"counter", "bridge_connects", "connects",
     "Connections that the remote broker has accepted."},
};

static void put_samples(struct request *q, struct job *j)
{
    const json_t *rows = ((const struct bridge_rows *)j)->rows;
    struct buf *out = q->state;
    for (size_t m = 0; m < sizeof metrics / sizeof *metrics; m++) {
        prometheus_describe(out, metrics[m].type, metrics[m].name,
                            metrics[m].help);
        for (size_t i = 0; i < json_array_size(rows); i++) {
            const json_t *row = json_array_get(rows, i);
            const json_t *value = json_object_get(row, metrics[m].field);
            /* Names need not be unique. */
            buf_printf(out, "avocet_%s{bridge=\"", metrics[m].name);
            prometheus_label(out, json_get_bytes(row, "name"));
            buf_add_str(out, "\",clientid=\"");
            prometheus_label(out, json_get_bytes(row, "local_clientid"));
            buf_printf(out, "\"} %" JSON_INTEGER_FORMAT "\n",
                       json_is_true(value) ? 1 : json_integer_value(value));
        }
    }
    q->next(q);
}

void prometheus_bridges(struct request *q, void (*then)(struct request *q))
{
    q->next = then;
    bridge_rows_read(q, put_samples);
}
