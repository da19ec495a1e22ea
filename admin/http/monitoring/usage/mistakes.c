#include "admin/http/monitoring/usage/mistakes.h"

#include "admin/http/core/context.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/report/mistake.h"
#include "base/units.h"
#include "broker/calendar/cron.h"
#include "broker/session/delayed.h"
#include "plugins/database/database.h"
#include "plugins/host/figures.h"

#include <string.h>

#define RECENT_MS         300000U /* an event keeps its alarm active so long */
#define STALL_MS          30000U  /* a name lookup can pause its counter */
#define SCHEDULES_SAMPLED 4U      /* each can cost a disk read */
#define ZONE_NOTICE_MS    (7 * UNITS_DAY_MS)

static const struct {
    const char *name, *subject, *text;
} kinds[MISTAKE_KINDS] = {
    [MISTAKE_SESSION_TAKEN] =
        {"session_taken", "client id",
         "had waiting messages when another user connected with it, so the "
         "first user has lost them; unless your devices change their user "
         "names, refuse such connections with: avocetctl config set "
         "session_owner=user"},
    [MISTAKE_SHORT_TIMEOUT] =
        {"short_timeout", "consumer",
         "had a job time out behind a longer job of another group, and may run "
         "it several times; give its groups the same ack_timeout_s, or use a "
         "connection for each group"},
    [MISTAKE_QOS0_UNLIMITED] =
        {"qos0_unlimited", "group",
         "got QoS 0 messages, to which a pause, rate_messages and max_inflight "
         "do not apply; publish at QoS 1"},
    [MISTAKE_SCHEDULES_CANCELLED] =
        {"schedules_cancelled", "account",
         "was deleted, which cancelled its repeating messages; schedule them "
         "again if they are needed, and rotate a key instead of replacing it"},
    [MISTAKE_OUTDATED_ZONE] =
        {"outdated_timezone", "a cron schedule for topic",
         "has other time zone rules than this host, and may fire at the wrong "
         "time; update tzdata on all nodes, and schedule it again"},
    [MISTAKE_QOS2_LOOP] =
        {"qos2_loop", "consumer",
         "keeps reconnecting without confirming a QoS 2 job, which MQTT "
         "requires at every resume, despite max_deliveries; if the job crashes "
         "it, connect once with a clean session, and subscribe at QoS 1"},
    [MISTAKE_HANGING_MESSAGE] =
        {"hanging_message", "sink",
         "has a message that hangs at each attempt, while its other messages "
         "wait; look for a locked row or an unavailable partition, lower "
         "timeout_s, or give such topics a sink of their own"},
};

static void check_usage(finding_fn *report, void *ctx)
{
    for (unsigned kind = 0; kind < MISTAKE_KINDS; kind++) {
        struct mistake found;
        if (mistake_find((enum mistake_kind)kind, RECENT_MS, &found)) {
            struct bytes subject = bytes_of(found.subject, found.subject_len);
            char *message = mem_printf("%s \"%s\" %s", kinds[kind].subject,
                                       BYTES_TEXT(subject), kinds[kind].text);
            report(ctx, FINDING_USAGE, kinds[kind].name, message);
            mem_free(message);
        }
    }
}

/* Each node checks itself, because each has its own configuration file. */
static void check_database(finding_fn *report, void *ctx)
{
    size_t rules = database_count(DATABASE_RULES_OF_USERS) +
                   database_count(DATABASE_RULES_OF_CLIENTS) +
                   database_count(DATABASE_RULES_OF_ALL);
    const char *cause = database_why_unenforced(rules > 0);
    if (cause != NULL && rules + database_count(DATABASE_USERS) > 0) {
        report(ctx, FINDING_UNENFORCED, "user_database", cause);
    }
}

static void watch_figure(void *ctx, const char *name, uint64_t value)
{
    struct mistakes *m = ctx;
    struct figure_watch *w = NULL;
    if (strcmp(name, "plugin_postgresql_unenforced") == 0) {
        w = &m->deny_rules;
    } else if (strcmp(name, "plugin_bridge_messages_discarded") == 0) {
        w = &m->bridges;
    } else if (strcmp(name, "plugin_bridge_stalled_seconds") == 0) {
        w = &m->stalls;
    }
    if (w != NULL && w->count != value) {
        uint64_t lasts_ms = w == &m->stalls ? STALL_MS : RECENT_MS;
        *w = (struct figure_watch){value, clock_boot_ms() + lasts_ms};
    }
}

void mistakes_check(struct mistakes *m, finding_fn *report, void *ctx)
{
    check_usage(report, ctx);
    check_database(report, ctx);
    figures_each(watch_figure, m);
    if (clock_boot_ms() < m->deny_rules.until_ms) {
        report(ctx, FINDING_UNENFORCED, "postgresql",
               "a deny rule from acl_query does not protect its topics "
               "from a wildcard subscription; the log names both; to "
               "refuse such subscriptions, set plugin_opt_strict_deny true "
               "and reload");
    }
    if (clock_boot_ms() < m->bridges.until_ms) {
        report(ctx, FINDING_DISCARD, "bridge",
               "a bridge has discarded messages that it could not forward; "
               "the log names the bridge, the topic and the cause");
    }
    if (clock_boot_ms() < m->stalls.until_ms) {
        report(ctx, FINDING_STALL, NULL,
               "a bridge has been disconnected, or unable to forward its "
               "oldest message, for a minute; the log names the bridge and the "
               "message; check the remote broker, make room at a full "
               "destination, or set bridge_max_packet_size if that message "
               "ends each connection");
    }
}

/* ---- time zones */

void mistakes_sample_zones(struct buf *out, const struct delayed *delayed,
                           struct pair *cursor)
{
    const struct pairs *all = &delayed_owners(delayed)->repeating;
    for (unsigned i = 0; i < SCHEDULES_SAMPLED; i++) {
        const struct pair *next = pairs_at(all, pairs_seek(all, *cursor));
        if (next == NULL) {
            *cursor = (struct pair){0};
            return;
        }
        *cursor = (struct pair){next->high, next->low + 1};
        struct delayed_view v;
        if (delayed_get(delayed, next->low, &v) && v.cron.len > 0) {
            buf_add_blob(out, v.message.topic);
            buf_add_blob(out, v.cron);
        }
    }
}

/* False if this host does not know the zone. */
static bool is_outdated(struct bytes stored, uint64_t now_ms)
{
    const struct cron_source source = cron_source(stored);
    uint64_t soon_ms = now_ms + ZONE_NOTICE_MS;
    struct buf fresh = {0};
    bool outdated =
        delayed_compile_cron(&fresh, source.expression, source.zone, now_ms) ==
            NULL &&
        (cron_next(stored, now_ms) != cron_next(buf_bytes(&fresh), now_ms) ||
         cron_next(stored, soon_ms) != cron_next(buf_bytes(&fresh), soon_ms));
    buf_close(&fresh);
    return outdated;
}

bool mistakes_check_zones(struct bytes sample)
{
    struct reader in = reader_of(sample);
    while (reader_left(&in) > 0) {
        struct bytes topic = reader_blob(&in);
        if (is_outdated(reader_blob(&in), clock_wall_ms())) {
            mistake_note(MISTAKE_OUTDATED_ZONE, topic);
            return false;
        }
    }
    return true;
}
