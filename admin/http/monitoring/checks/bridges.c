#include "admin/http/monitoring/checks/bridges.h"

#include "admin/http/core/request.h"
#include "broker/replica/bridges.h"

#include <inttypes.h>

void bridges_check(struct bridge_checks *c, struct findings *out)
{
    if (counter_rose(&c->discards,
                     plugin_counter("plugin_bridge_messages_discarded"),
                     alarm_kinds[ALARM_DROPS].lasts_ms)) {
        struct finding *f = findings_add(
            out, ALARM_DROPS, bytes_str("bridge"),
            "a bridge has discarded messages that it could not forward");
        finding_advise(f, "the log names the bridge, the topic and the cause");
    }
}

struct sampling {
    struct findings *out;
    struct buf stalls; /* all bridges share one alarm */
};

static uint64_t waiting_in(const struct bridge_view *v)
{
    return v->backlog.messages + v->incoming.messages;
}

static void add_leftover(struct findings *out, const struct bridge_view *v)
{
    struct reader leftovers = reader_of(v->leftovers);
    struct bytes filter = reader_blob(&leftovers);
    bool is_idle = v->status == NULL && waiting_in(v) == 0;
    struct finding *f = findings_add_as(
        out, ALARM_BRIDGE_REMOVED, is_idle ? SEVERITY_NOTICE : SEVERITY_WARNING,
        v->name,
        "the leader's configuration lacks %s \"%s\", which holds %" PRIu64
        " messages and %s%s",
        v->status == NULL ? "bridge" : "a topic line of bridge",
        BYTES_TEXT(v->name), waiting_in(v) + v->letters,
        filter.len > 0 ? "still collects " : "collects no more",
        BYTES_TEXT(filter));
    if (v->kept_by != 0) {
        finding_advise(f,
                       "node %d still has it, or is absent or older; give all "
                       "nodes the same configuration",
                       __builtin_ctzll(v->kept_by));
    }
    if (filter.len > 0) {
        finding_advise(f, "to stop collecting now, run");
        finding_command(f, "avocetctl bridges delete %s %s",
                        SHELL_WORD(v->name), SHELL_WORD(filter));
    }
    if (v->status == NULL) {
        finding_advise(f,
                       "restore the bridge to forward its messages, or delete "
                       "them with: avocetctl bridges delete %s --discard",
                       SHELL_WORD(v->name));
    }
}

static void sample_bridge(void *ctx, const struct bridge_view *v)
{
    struct sampling *s = ctx;
    if (v->status != NULL && v->status->stall[0] != '\0') {
        buf_printf(&s->stalls, "%sbridge \"%s\" is stalled (%s)",
                   s->stalls.len > 0 ? ", " : "", BYTES_TEXT(v->name),
                   LOG_TEXT(v->status->stall, strlen(v->status->stall)));
    }
    if (v->kept_by != 0 || (v->status == NULL && waiting_in(v) > 0)) {
        add_leftover(s->out, v);
    }
}

void bridge_alarms_sample(struct findings *out, struct replica *r)
{
    struct sampling s = {.out = out};
    replica_bridges_each(r, sample_bridge, &s);
    if (s.stalls.len > 0) {
        struct finding *f =
            findings_add(out, ALARM_BRIDGE_STALLED, NO_SUBJECT, "%.*s",
                         (int)s.stalls.len, (const char *)s.stalls.data);
        finding_advise(f,
                       "check the remote broker and the bridge's permissions "
                       "there, or make room at a full destination; for the "
                       "backlog and the last error, run");
        finding_command(f, "avocetctl bridges list");
    }
    buf_close(&s.stalls);
}
