#include "admin/http/monitoring/checks/sinks.h"

#include "admin/http/core/context.h"
#include "admin/http/monitoring/checks/letters.h"
#include "broker/state/model/sinks.h"
#include "broker/state/model/stream_gaps.h"

#include <inttypes.h>
#include <stdio.h>

#define HTTP_STATUS     "the service responded with status "
#define SQL_STATE       " (SQLSTATE "
#define SQL_STATE_LEN   5
#define SQL_NOT_NULL    "23502"
#define SQL_NULL_COLUMN "null value in column \""

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* The code at the end of a PostgreSQL error, or NULL. */
static const char *find_sql_state(const char *error)
{
    size_t len = strlen(error);
    size_t suffix = strlen(SQL_STATE ")") + SQL_STATE_LEN;
    return len >= suffix && starts_with(error + len - suffix, SQL_STATE)
               ? error + len - suffix + strlen(SQL_STATE)
               : NULL;
}

const char *sink_error_without_data(char out[SINK_ERROR_SIZE],
                                    const char *error)
{
    const char *cause = error;
    const char *colon = strstr(error, ": ");
    if (colon != NULL && starts_with(error, "max_attempts ")) {
        cause = colon + strlen(": ");
    }
    const char *state = find_sql_state(cause);
    if (starts_with(cause, HTTP_STATUS)) {
        (void)snprintf(out, SINK_ERROR_SIZE, "%.*s",
                       (int)(cause - error) + (int)strcspn(cause, ":"), error);
        return out;
    }
    /* Its end is missing. A space before the cut has been trimmed as well. */
    if (strlen(error) >= SINK_ERROR_SIZE - 2) {
        return "the destination reported an error";
    }
    if (state != NULL && !(starts_with(state, SQL_NOT_NULL) &&
                           starts_with(cause, SQL_NULL_COLUMN))) {
        (void)snprintf(out, SINK_ERROR_SIZE,
                       "PostgreSQL reported SQLSTATE %.*s", SQL_STATE_LEN,
                       state);
        return out;
    }
    if (colon != NULL && starts_with(cause, "Kafka topic ")) {
        /* A template may have made the topic's name from the payload. */
        (void)snprintf(out, SINK_ERROR_SIZE, "Kafka%s", strrchr(error, ':'));
        return out;
    }
    return error;
}

struct sink_walk {
    struct findings *out;
    const struct machine *machine;
    const struct sinks *sinks;
};

static void report_failing(struct findings *out, struct bytes name,
                           const struct group *g,
                           const struct sink_status *status)
{
    char error[SINK_ERROR_SIZE];
    struct finding *f = findings_add(
        out, ALARM_SINK_FAILING, name,
        "sink \"%s\" cannot deliver and keeps retrying (backlog: %s%" PRIu64
        "): %s",
        BYTES_TEXT(name),
        group_depth_bound(g) == BOUND_AT_MOST ? "at most " : "", group_depth(g),
        sink_error_without_data(error, status->error));
    finding_advise(f, "check its destination, and read the whole error with");
    finding_command(f, "avocetctl sinks show %s", SHELL_WORD(name));
}

static void report_rejecting(struct findings *out, struct bytes name,
                             const struct group *g,
                             const struct sink_status *status)
{
    char error[SINK_ERROR_SIZE];
    struct finding *f = findings_add(
        out, ALARM_SINK_REJECTING, name,
        "the last %" PRIu64 " messages of sink \"%s\" became dead letters: %s",
        status->rejections, BYTES_TEXT(name),
        sink_error_without_data(error, status->rejection));
    struct buf list = {0};
    groups_full(&list, g);
    letter_alarms_advise(f, buf_bytes(&list), "correct the cause");
    buf_close(&list);
}

static void check_sink(void *ctx, struct bytes name,
                       const struct sink_record *record)
{
    const struct sink_walk *w = ctx;
    const struct sink_status status = sinks_status(w->sinks, name);
    const struct group *g = sink_group(w->machine, name);
    if (g != NULL && status.state == SINK_RETRYING) {
        report_failing(w->out, name, g, &status);
    }
    if (g != NULL && sink_is_rejecting(&status)) {
        report_rejecting(w->out, name, g, &status);
    }
}

void sink_alarms_sample(struct findings *out, const struct machine *m,
                        const struct sinks *sinks)
{
    sink_each(m, check_sink, &(struct sink_walk){out, m, sinks});
}
