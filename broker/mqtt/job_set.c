#include "broker/mqtt/job_set.h"

#include "broker/mqtt/decimal.h"
#include "broker/mqtt/property.h"

const char *job_set_state_name(enum job_set_state state)
{
    static const char *const names[] = {[JOB_SET_RUNNING] = "running",
                                        [JOB_SET_FINISHED] = "finished",
                                        [JOB_SET_CANCELLED] = "cancelled",
                                        [JOB_SET_DEADLINE] = "deadline"};
    return names[state];
}

static void put_count(struct buf *out, const char *name, uint32_t count)
{
    struct decimal decimal;
    property_put_pair(out, bytes_str(name), decimal_format(&decimal, count));
}

void job_set_put_counts(struct buf *out, const struct job_set_counts *counts)
{
    property_put_pair(out, bytes_str("set-state"),
                      bytes_str(job_set_state_name(counts->state)));
    put_count(out, "set-size", counts->size);
    put_count(out, "set-added", counts->added);
    put_count(out, "set-done", counts->done);
    put_count(out, "set-failed", counts->failed);
    put_count(out, "set-cancelled", counts->cancelled);
    put_count(out, "set-unfinished", counts->unfinished);
}
