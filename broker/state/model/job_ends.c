#include "broker/state/model/job_ends.h"

#include "base/mem.h"
#include "broker/mqtt/job_request.h"
#include "broker/mqtt/job_result.h"
#include "broker/mqtt/levels.h"

#include <assert.h>

static struct bytes result_topic_of(const struct machine *m, struct bytes list)
{
    return list.len > 0 && machine_level(m) >= JOB_ANSWERS_LEVEL
               ? job_result_topic_of(list)
               : (struct bytes){0};
}

static void add(struct machine *m, const struct group *g,
                struct machine_job_end end)
{
    if (g != NULL) {
        end.group = g->row.key;
        end.is_secondary = g->policy.sink || g->policy.durable_by_default;
    }
    m->job_ends = mem_grow(m->job_ends, &m->job_end_cap, m->job_end_count + 1,
                           sizeof *m->job_ends);
    m->job_ends[m->job_end_count++] = end;
}

/* A stream's reader may be reading the jobs of long ago. */
static bool answers(const struct group *g)
{
    return g == NULL || !g->stream.reads;
}

void job_ends_note_failure(struct machine *m, const struct group *g,
                           struct message *job, const char *reason,
                           struct bytes error)
{
    assert(reason != NULL);
    /* The message of a call always has properties and a deadline. */
    bool may_be_call = job->expires_ms != 0 && job->properties_len > 0;
    if (!answers(g) || (!may_be_call &&
                        result_topic_of(m, message_properties(job)).len == 0)) {
        return;
    }
    uint8_t line[JOB_ERROR_MAX];
    error = job_error_is_trace(error) ? job_error_line(line, error) : error;
    add(m, g,
        (struct machine_job_end){
            .job = message_ref(job),
            .reason = reason,
            .error = error.len > 0
                         ? mem_strndup((const char *)error.p, error.len)
                         : NULL});
}

void job_ends_note_stored_failure(struct machine *m, const struct group *g,
                                  const struct message_parts *job,
                                  const char *reason, struct bytes error)
{
    if (job->properties.len > 0) {
        struct message_parts head = *job;
        head.payload = (struct bytes){0};
        struct message *copy = message_create(&head);
        job_ends_note_failure(m, g, copy, reason, error);
        message_unref(copy);
    }
}

void job_ends_note_success(struct machine *m, const struct group *g,
                           struct message *job)
{
    struct bytes topic = result_topic_of(m, message_properties(job));
    if (topic.len > 0 && answers(g) && !bytes_equal(topic, m->answered_topic)) {
        add(m, g, (struct machine_job_end){.job = message_ref(job)});
    }
}

void job_ends_note_result(struct machine *m, const struct message_parts *result)
{
    struct bytes taken_over = result_topic_of(m, result->properties);
    m->answered_topic = taken_over.len > 0 ? taken_over : result->topic;
}
