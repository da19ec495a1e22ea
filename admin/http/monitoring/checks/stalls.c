#include "admin/http/monitoring/checks/stalls.h"

#include "admin/http/core/request.h"
#include "base/units.h"
#include "broker/state/ground/command.h"
#include "broker/state/stalls/stalls.h"

#include <inttypes.h>

/* Longer than a stall that does not recur. */
#define STALLED_AFTER_MS (UINT64_C(2) * STALL_QUIET_MS)

struct sampling {
    struct findings *out;
    const struct machine *machine;
    uint64_t now_ms;
};

/* What an operator can remove or move to end the stall. NULL if only a
 * corrected version helps. */
static const char *last_resort(struct stall_key key)
{
    switch (key.scope) {
    case STALL_LANE:
        return "purge these messages, if you can do without them";
    case STALL_READER:
        return "move the reader past its next message with avocetctl streams "
               "seek";
    case STALL_SINK:
        return "pause the sink, because its destination gets repeats";
    case STALL_COMMAND:
    case STALL_SCOPES:
        break;
    }
    if (key.id == COMMAND_FIRE) {
        return "postpone or cancel the first message in avocetctl delayed list";
    }
    return key.id == COMMAND_EXPIRE
               ? "end the session that is overdue, or "
                 "purge the queue whose retries are overdue"
               : NULL;
}

static void report_stall(void *ctx, const struct stall *stall)
{
    static const char *const work[STALL_SCOPES] = {
        [STALL_COMMAND] = "the command",
        [STALL_LANE] = "the stored messages of",
        [STALL_READER] = "the stream reader",
        [STALL_SINK] = "the results of the sink"};
    const struct sampling *s = ctx;
    if (s->now_ms < stall->since_ms + STALLED_AFTER_MS) {
        return;
    }
    struct buf name = {0};
    stall_name(s->machine, stall->key, &name);
    struct bytes subject =
        name.len > 0 ? buf_bytes(&name) : bytes_str("(deleted)");
    struct finding *f = findings_add(
        s->out, ALARM_WORK_STALLED, subject,
        "the leader makes no progress with %s \"%s\", and has slowed its "
        "attempts",
        work[stall->key.scope], BYTES_TEXT(subject));
    finding_advise(f, "finish an upgrade that is in progress; otherwise report "
                      "this bug, and try another leader with");
    finding_command(f, "avocetctl cluster transfer");
    const char *advice = last_resort(stall->key);
    if (advice != NULL) {
        finding_advise(f, "if that does not help, %s", advice);
    }
    buf_close(&name);
}

static void report_unusable(const struct sampling *s)
{
    const struct unusable_records *records = stalls_unusable(s->machine);
    if (records->count == 0 || s->now_ms >= records->last_ms + UNITS_HOUR_MS) {
        return;
    }
    struct finding *f = findings_add(
        s->out, ALARM_RECORD_UNUSABLE, NO_SUBJECT,
        "stored messages (%" PRIu64
        ") could not be used and were set aside, the last of \"%s\"",
        records->count, BYTES_TEXT(buf_bytes(&records->owner)));
    finding_advise(f, "report this bug, and find the messages with");
    finding_command(f, "avocetctl dead-letters list");
}

void stall_alarms_sample(struct findings *out, const struct machine *m,
                         uint64_t now_ms)
{
    struct sampling s = {out, m, now_ms};
    stalls_each(m, now_ms, report_stall, &s);
    report_unusable(&s);
}
