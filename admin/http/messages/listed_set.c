#include "admin/http/messages/listed_set.h"

#include "admin/http/core/context.h"
#include "broker/state/commands/machine_read.h"
#include "broker/state/commands/sets.h"

#include <assert.h>
#include <string.h>

void listed_set_put(struct buf *rows, struct machine *m, uint64_t id)
{
    struct job_set_counts counts;
    struct delayed_view timeout;
    bool exists = id != 0 && machine_set_counts(m, id, &counts) &&
                  delayed_get(machine_delayed(m), id, &timeout);
    buf_add_u8(rows, exists);
    if (exists) {
        buf_add_blob(rows, delayed_short_name(timeout.name));
        buf_add(rows, &counts, sizeof counts);
    }
}

void listed_set_read(json_t *object, struct reader *rows)
{
    if (reader_u8(rows) == 0) {
        return;
    }
    json_object_set_new(object, "job_set_name", json_bytes(reader_blob(rows)));
    struct job_set_counts counts;
    struct bytes encoded = reader_bytes(rows, sizeof counts);
    assert(encoded.len == sizeof counts); /* listed_set_put() wrote them */
    memcpy(&counts, encoded.p, sizeof counts);
    json_object_set_new(object, "job_set", listed_set_counts_json(&counts));
}

json_t *listed_set_counts_json(const struct job_set_counts *counts)
{
    return json_pack("{s:s,s:o,s:o,s:o,s:o,s:o,s:o}", "state",
                     job_set_state_name(counts->state), "size",
                     json_uint(counts->size), "added", json_uint(counts->added),
                     "done", json_uint(counts->done), "failed",
                     json_uint(counts->failed), "cancelled",
                     json_uint(counts->cancelled), "unfinished",
                     json_uint(counts->unfinished));
}
