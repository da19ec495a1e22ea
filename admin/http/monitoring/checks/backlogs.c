#include "admin/http/monitoring/checks/backlogs.h"

#include "base/clock.h"
#include "base/units.h"

#include <inttypes.h>

/* The next survey waits 1 ms for so many receivers, to limit its load. */
#define RECEIVERS_PER_MS 100U

#define SIZE_TEXT(bytes)  units_format_size(bytes, (char[UNITS_TEXT_SIZE]){0})
#define DURATION_TEXT(ms) units_format_duration(ms, (char[UNITS_TEXT_SIZE]){0})

static bool is_near(const struct backlog_status *b, unsigned mark)
{
    return b->disk_max != 0 &&
           backlog_grown(b->disk_bytes) >= b->disk_max / 100 * mark;
}

/* ---- the summary */

static void put_list(struct buf *text, const char *title,
                     const struct survey_list *list)
{
    if (list->count == 0) {
        return;
    }
    buf_printf(text, "; %s (%" PRIu64 "):", title, list->count);
    for (size_t i = 0; i < SURVEY_NAMED && list->named[i].kind != NULL; i++) {
        const struct survey_entry *e = &list->named[i];
        buf_printf(text, "%s %s \"%s\" (%s)", i == 0 ? "" : ",", e->kind,
                   e->name, SIZE_TEXT(e->bytes));
    }
}

/* Gives the longest absence that accounts for half of the offline backlogs. */
static void put_absent(struct buf *text, const struct backlog_survey *s)
{
    const struct survey_absence *all = &s->absences[SURVEY_ABSENCES - 1];
    if (all->sessions == 0) {
        return;
    }
    buf_printf(text, "; offline sessions (%" PRIu64 ") hold %s", all->sessions,
               SIZE_TEXT(all->bytes));
    for (size_t i = 0; i + 1 < SURVEY_ABSENCES; i++) {
        const struct survey_absence *some = &s->absences[i];
        if (some->bytes > all->bytes / 2) {
            buf_printf(text, ", and those away for over %s (%" PRIu64 ") %s",
                       DURATION_TEXT(survey_absences_ms[i]), some->sessions,
                       SIZE_TEXT(some->bytes));
            break;
        }
    }
    for (size_t i = 0; i < SURVEY_NAMED && s->absent.named[i].kind != NULL;
         i++) {
        const struct survey_entry *e = &s->absent.named[i];
        buf_printf(text, "%s \"%s\" (%s, %s)", i == 0 ? "; away longest:" : ",",
                   e->name, DURATION_TEXT(e->rank / 1000 * 1000),
                   SIZE_TEXT(e->bytes));
    }
}

static void put_marks(struct buf *text)
{
    buf_printf(text,
               "; sessions and queues that refuse no publisher miss new "
               "messages at their share of %u %% of it, and a leftover group "
               "from %u %%",
               BACKLOG_SKIP_PERCENT, BACKLOG_LEFTOVER_PERCENT);
    buf_add_str(text, "; at the limit, publishers are refused and time-outs "
                      "wait");
}

/* ---- the alarm */

static void advise(struct finding *f, const struct backlog_survey *s,
                   bool concerns_cluster)
{
    if (s->absent.count > 0) {
        finding_advise(f, "find the offline sessions");
        finding_command(f, "avocetctl clients list conn_state=disconnected");
        finding_advise(f, "delete those of retired devices with avocetctl "
                          "clients end ID, or set "
                          "persistent_client_expiration");
    }
    finding_advise(f, "find the clients that are behind");
    finding_command(f, "avocetctl slow");
    finding_advise(f, "find the queues that are behind");
    finding_command(f, "avocetctl queues list");
    finding_advise(f, "start their consumers, and replay or delete their dead "
                      "letters; a declared queue misses nothing");
    if (concerns_cluster) {
        finding_advise(f, "to gain time, enlarge the disks, and raise "
                          "max_queue_disk if you have set it");
    }
    if (s->risks[BACKLOG_RISK_TENANT] > 0) {
        finding_advise(f, "raise the max_disk of their tenant, of which the "
                          "same percentages apply");
    }
    if (s->risks[BACKLOG_RISK_OWN] > 0) {
        finding_advise(f, "raise max_backlog_bytes, the limit of one backlog");
    }
    if (s->streams.count > 0) {
        finding_advise(f, "all streams share half of max_queue_disk, so raise "
                          "it, or lower their max_bytes");
    }
}

static void report(const struct backlog_checks *c,
                   const struct backlog_status *b,
                   struct tenant_holders *holders, struct findings *out)
{
    const struct backlog_survey *s = &c->survey;
    /* Any persistent session may go offline, so that mark always applies. */
    bool concerns_cluster = is_near(b, BACKLOG_UNUSED_PERCENT) ||
                            s->risks[BACKLOG_RISK_CLUSTER] > 0;
    if (!concerns_cluster &&
        s->skipped.count + s->endangered.count + s->streams.count == 0) {
        return;
    }
    struct buf text = {0};
    buf_printf(&text, "backlogs use %s of max_queue_disk (%s)",
               SIZE_TEXT(b->disk_bytes), SIZE_TEXT(b->disk_max));
    if (concerns_cluster) {
        put_marks(&text);
    } else if (s->risks[BACKLOG_RISK_OWN] > 0) {
        buf_add_str(&text, ", but some are near max_backlog_bytes");
    } else if (s->risks[BACKLOG_RISK_TENANT] > 0) {
        buf_add_str(&text, ", but a tenant is near its max_disk");
    }
    put_list(&text, "receivers that miss messages now", &s->skipped);
    put_list(&text, "receivers that will miss messages", &s->endangered);
    put_list(&text, "streams that delete messages before their own limits",
             &s->streams);
    put_absent(&text, s);
    advise(findings_add(out, ALARM_BACKLOG, NO_SUBJECT, "%.*s%s", (int)text.len,
                        (const char *)text.data,
                        tenant_holders_text(holders, QUOTA_BACKLOG)),
           s, concerns_cluster);
    buf_close(&text);
}

static void on_surveyed(void *ctx, const struct backlog_survey *result)
{
    struct backlog_checks *c = ctx;
    c->survey = *result;
    c->surveying = false;
    c->due_ms = clock_boot_ms() + result->visited / RECEIVERS_PER_MS;
}

void backlogs_check(struct backlog_checks *c, struct http *h,
                    struct tenant_holders *holders, struct findings *out)
{
    if (!c->may_have_risks) {
        c->survey = (struct backlog_survey){0};
    } else if (!c->surveying && clock_boot_ms() >= c->due_ms) {
        c->surveying = true;
        backlog_survey_start(h, on_surveyed, c);
    }
    report(c, &h->backlog, holders, out);
}
