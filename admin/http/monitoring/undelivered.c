#include "admin/http/monitoring/undelivered.h"

#include "admin/http/core/context.h"
#include "base/mem.h"
#include "broker/state/quota/refusals.h"
#include "broker/state/routing/holds.h"
#include "broker/state/routing/letters.h"

#include <inttypes.h>
#include <string.h>

#define LETTER_NEW_MS     3600000U /* a group's letter raises its alarm so long */
#define LETTER_ALARMS_MAX 32U      /* for groups, at one time */
#define AT_RISK_PERCENT   50U      /* of max_queue_disk */
#define LINE_LATE_MS      5000U /* a shorter wait in a line is only a burst */

/* Frees `text`. */
static void add_alarm(struct buf *out, enum alarm_kind kind,
                      struct bytes subject, char *text)
{
    buf_add_u8(out, (uint8_t)kind);
    buf_add_blob(out, subject);
    buf_add_blob(out, bytes_str(text));
    mem_free(text);
}

static void add_letters(struct buf *out, const struct lane *lane)
{
    struct bytes name = buf_bytes(&lane->name);
    const char *what = "this group has new dead letters";
    const char *remedy = "correct the cause";
    if (bytes_equal_str(name, LETTERS_UNMATCHED)) {
        what = "time-outs or results of steps reached no subscriber";
        remedy = "start their consumer";
    } else if (bytes_equal_str(name, LETTERS_MISADDRESSED)) {
        what = "misaddressed messages were accepted but not delivered";
        remedy = "correct the publisher's topic, or what keeps a bridge from "
                 "forwarding; a replay leaves messages with "
                 "$delayed or $dedup, so publish those again if they are still "
                 "needed, and delete them from the list; start a consumer for "
                 "the others";
    }
    /* A client chooses the name, and an operator pastes it into a shell. */
    const char *quoted = memchr(name.p, '\'', name.len) == NULL
                             ? BYTES_TEXT(name)
                             : "SUBSCRIPTION";
    add_alarm(out, ALARM_DEAD_LETTERS, name,
              mem_printf("%s (kept: %" PRIu32 "); see why with: avocetctl "
                         "dead-letters list '%s'; %s, and then run: avocetctl "
                         "dead-letters replay '%s' --all",
                         what, lane->count, quoted, remedy, quoted));
}

void undelivered_sample_letters(struct undelivered *u, struct machine *m,
                                const struct lane *lane, uint64_t now_ms)
{
    u->letter_bytes += backlog_page_bytes(m, lane_disk_bytes(lane));
    if (letters_are_groupless(buf_bytes(&lane->name)) ||
        (lane->letter_ms + LETTER_NEW_MS > now_ms &&
         u->groups++ < LETTER_ALARMS_MAX)) {
        add_letters(&u->alarms, lane);
    }
}

static void sample_risk(struct buf *out, struct machine *m, uint64_t bytes)
{
    struct backlog_status status;
    backlog_status(m, &status);
    uint64_t percent = status.disk_max / 100;
    if (percent != 0 && status.disk_bytes >= percent * AT_RISK_PERCENT &&
        bytes >= percent * LETTERS_DISK_FLOOR / 2) {
        add_alarm(
            out, ALARM_LETTERS_AT_RISK, (struct bytes){0},
            mem_printf("backlogs and dead letters use %" PRIu64 " %% of "
                       "max_queue_disk, and from %u %% on the oldest dead "
                       "letters are deleted; replay them (avocetctl "
                       "dead-letters list), or raise max_queue_disk",
                       status.disk_bytes / percent, LETTERS_DISK_SHARE));
    }
}

static void sample_lines(struct buf *out, struct machine *m, uint64_t count)
{
    const struct quotas *q = machine_quotas(m);
    struct delayed_view v;
    if (!holds_oldest_in_line(m, &v) || v.due_ms + LINE_LATE_MS > *q->now_ms) {
        return;
    }
    const struct delayed_owner owner = delayed_owner_of(&v);
    char label[QUOTA_LABEL_SIZE];
    (void)quota_label(q->tenant_of(m, holder_login(owner.api, owner.name)),
                      label);
    add_alarm(out, ALARM_DELAYED_HELD, (struct bytes){0},
              mem_printf("%" PRIu64
                         " delayed messages are due, but wait behind "
                         "others with many receivers; the oldest is of tenant "
                         "\"%s\"; spread out or cancel its delayed messages",
                         count, label));
}

static void sample_holds(struct buf *out, struct machine *m)
{
    uint64_t count = delayed_holds_count(delayed_holds(machine_delayed(m)));
    struct buf name = {0};
    if (holds_name_blocker(m, &name)) {
        struct bytes blocker = buf_bytes(&name);
        add_alarm(
            out, ALARM_DELAYED_HELD, (struct bytes){0},
            mem_printf("%" PRIu64 " delayed messages are due, but wait "
                       "because max_queue_disk leaves no room for \"%s\"; "
                       "start its consumer, purge a backlog, or raise "
                       "max_queue_disk",
                       count, BYTES_TEXT(blocker)));
    } else {
        sample_lines(out, m, count);
    }
    buf_close(&name);
}

void undelivered_sample(struct undelivered *u, struct machine *m)
{
    sample_risk(&u->alarms, m, u->letter_bytes);
    sample_holds(&u->alarms, m);
}

void undelivered_check(struct bytes sample, struct alarms *alarms)
{
    struct reader in = reader_of(sample);
    while (reader_left(&in) > 0) {
        enum alarm_kind kind = (enum alarm_kind)reader_u8(&in);
        struct bytes subject = reader_blob(&in);
        struct bytes text = reader_blob(&in);
        alarms_see(alarms, kind, subject.len > 0 ? BYTES_TEXT(subject) : NULL,
                   "%.*s", (int)text.len, (const char *)text.p);
    }
}
