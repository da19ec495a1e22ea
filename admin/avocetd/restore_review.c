#include "admin/avocetd/restore_review.h"

#include "base/clock.h"
#include "base/error.h"
#include "base/units.h"
#include "broker/state/ground/store/rows.h"
#include "broker/state/model/clock.h"
#include "broker/state/model/settings.h"
#include "broker/state/salvage/forecast.h"
#include "cluster/core/entry.h"

#include <inttypes.h>
#include <stdio.h>

static void print_forecast(const struct forecast *f, uint64_t wall_ms)
{
    char date[UNITS_TEXT_SIZE];
    char age[UNITS_TEXT_SIZE];
    int64_t age_s = ((int64_t)wall_ms - (int64_t)f->date_ms) / 1000;
    printf("the backup is from %s, %s %s\n",
           units_format_time(f->date_ms, date),
           units_format_duration((uint64_t)imaxabs(age_s) * 1000, age),
           age_s >= 0 ? "ago" : "in the future; check this host's clock");
    printf("  delayed messages that would fire: %" PRIu64 " of %" PRIu64 "\n",
           f->delayed_due, f->delayed);
    printf("  sessions that would expire: %" PRIu64
           " (queued messages: %" PRIu64 ")\n",
           f->sessions, f->session_messages);
    printf("  groups with a backlog that would stop waiting for a consumer: "
           "%" PRIu64 "\n",
           f->groups);
    printf("  messages that would expire: %" PRIu64 "\n", f->expired);
    printf("  stream messages and dead letters beyond their retention: %" PRIu64
           "\n",
           f->trimmed);
    if (f->needs_confirmation) {
        puts("an age above 30 days counts only after 'avocetctl cluster "
             "confirm-time'");
    }
}

/* Returns an error if the node could not start with this state. */
static int report(struct restore_review *review, struct tables_view *view)
{
    char error[256] = "its log position is damaged";
    struct reader meta = reader_of(tables_view_meta(view));
    struct position at;
    struct forecast f;
    uint64_t wall_ms = clock_wall_ms();
    if (position_decode(reader_blob(&meta), &at) != 0 ||
        forecast_make(&f, view, at.stamp_ms, wall_ms, error) != 0) {
        (void)fprintf(
            stderr, "avocetd: warning: cannot examine the backup: %s\n", error);
        return ERR_CORRUPT;
    }
    print_forecast(&f, wall_ms);
    review->freeze |= f.frozen;
    review->overdue =
        !f.needs_confirmation &&
        f.delayed_due + f.sessions + f.groups + f.expired + f.trimmed > 0;
    if (at.roster.level > review->level_max) {
        (void)fprintf(stderr,
                      "avocetd: the backup has feature level %u, but this node "
                      "offers only %u; remove cluster_feature_level on all "
                      "nodes, or upgrade them\n",
                      (unsigned)at.roster.level, review->level_max);
        return ERR_VERSION;
    }
    return 0;
}

int restore_review_freeze(void *unused, struct tables *state)
{
    struct buf row = {0};
    setting_row_write(&row, bytes_str(FROZEN_SETTING), bytes_str(FROZEN_VALUE));
    const struct table_write write = {.table = ROW_SETTING,
                                      .key = SETTING_FROZEN_KEY,
                                      .value = buf_bytes(&row)};
    int rc = tables_commit_rows(state, &write, 1);
    buf_close(&row);
    return rc;
}

int restore_review_state(void *ctx, struct tables *state)
{
    struct restore_review *review = ctx;
    struct tables_view *view = NULL;
    int rc = tables_view_open(state, &view);
    if (rc != 0) {
        return rc;
    }
    rc = report(review, view);
    tables_view_close(view);
    /* An empty directory still gets the state, so that it can be salvaged. */
    if (rc != 0 && review->replaces) {
        return rc;
    }
    rc = review->freeze ? restore_review_freeze(NULL, state) : 0;
    return rc != 0 ? rc : outbound_review(&review->outbound, state);
}

void restore_review_advise(const struct restore_review *review,
                           const struct config *cfg)
{
    if (review->freeze) {
        printf("%s" RESTORE_FROZEN_TEXT "\n"
               "first cancel the time-outs that have ended since the backup; "
               "see \"Reconcile after a restore\" in operations/backup.md\n",
               review->replaces ? "after the restore, " : "");
    } else if (review->overdue) {
        printf("what is overdue fires or expires as soon as this node starts; "
               "to reconcile first, %sadd --frozen\n",
               review->replaces ? "" : "empty its data directory and ");
    }
    outbound_report(&review->outbound, cfg, review->freeze);
}
