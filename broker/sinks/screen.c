#include "broker/sinks/screen.h"

struct sink_where *sink_screen_load(struct bytes options)
{
    char ignored[SINK_ERROR_SIZE];
    json_t *json = json_loadb((const char *)options.p, options.len, 0, NULL);
    struct sink_where *where =
        sink_where_create(json_object_get(json, "where"), ignored);
    json_decref(json);
    return where;
}

static void reject(struct sink_report *report, uint64_t entry,
                   const char *error)
{
    sink_report_reject(report, entry, error);
    if (report->reject_error[0] == '\0') {
        memcpy(report->reject_error, error, SINK_ERROR_SIZE);
    }
}

size_t sink_screen(const struct sink_where *where,
                   struct sink_batch_buffer *buffer, struct sink_item *items,
                   size_t count, struct sink_report *report)
{
    const struct sink_batch batch =
        sink_batch_build(buffer, items, count, false);
    size_t kept = 0;
    for (size_t i = 0; i < count; i++) {
        struct sink_values values;
        sink_values_init(&values, &batch, i);
        enum sink_match match = sink_where_match(where, &values);
        if (match == SINK_MATCH_UNKNOWN) {
            reject(report, items[i].entry, values.error);
        } else if (match == SINK_MISMATCH) {
            buf_add_uvarint(&report->filtered, items[i].entry);
        }
        sink_values_close(&values);
        if (match == SINK_MATCH) {
            items[kept++] = items[i];
        } else {
            report->released++;
            report->released_bytes += message_size(items[i].message);
            message_unref(items[i].message);
        }
    }
    return kept;
}
