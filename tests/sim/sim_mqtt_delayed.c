/* Delayed messages as the reference knows them: when each is due, and what is
 * taken back, moved or comes again. */
#include "tests/sim/sim_mqtt.h"

#include "base/mem.h"
#include "broker/mqtt/levels.h"
#include "broker/mqtt/reason.h"
#include "broker/state/commands/revoke.h"

enum { FIRE_MAX = 256 };

typedef unsigned long long ull;

static void waiting_remove(struct mq_log *log, size_t at)
{
    log->delayed[at] = log->delayed[--log->delayed_n];
}

static size_t waiting_find(const struct mq_log *log, uint64_t id)
{
    size_t i = 0;
    while (i < log->delayed_n && log->delayed[i].id != id) {
        i++;
    }
    return i;
}

/* The place of the first by (due, id). */
static size_t waiting_first(const struct mq_log *log)
{
    size_t best = 0;
    for (size_t i = 1; i < log->delayed_n; i++) {
        const struct mq_delayed *a = &log->delayed[i];
        const struct mq_delayed *b = &log->delayed[best];
        if (a->due != b->due ? a->due < b->due : a->id < b->id) {
            best = i;
        }
    }
    return best;
}

/* It was published or refused: it goes, or stays for its next time. */
static void waiting_done(const struct mq_step *st, size_t at)
{
    struct mq_delayed *d = &st->log->delayed[at];
    if (d->every_ms == 0 || d->left == 1) {
        waiting_remove(st->log, at);
        return;
    }
    d->left--;
    while (d->due <= st->stamp) {
        d->due += d->every_ms;
    }
}

/* 1 allowed, 0 refused, -1 not named; *list goes on behind it. */
static int right_of(struct reader *list, uint64_t id)
{
    struct reader r = *list;
    struct command_right right;
    while (command_right_next(&r, &right)) {
        if (right.id == id) {
            *list = r;
            return right.allowed;
        }
    }
    return -1;
}

void mq_delayed_fire(struct mq_step *st, const struct command_fire *f)
{
    struct mq_log *log = st->log;
    uint64_t until = f->until_ms < st->stamp ? f->until_ms : st->stamp;
    uint32_t max = f->max < FIRE_MAX ? f->max : FIRE_MAX;
    struct reader rights = reader_of(f->rights.list);
    for (uint32_t n = 0; n < max && log->delayed_n > 0; n++) {
        size_t at = waiting_first(log);
        if (log->delayed[at].due > until) {
            return;
        }
        uint64_t message = log->delayed[at].message;
        int right =
            f->rights.asked ? right_of(&rights, log->delayed[at].id) : 1;
        if (right < 0) {
            return;
        }
        waiting_done(st, at);
        if (right > 0) {
            mq_routed_next(st, message);
        } else {
            st->refused++;
        }
    }
}

/* False when none has the name. */
static bool waiting_take_back(struct mq_log *log, uint8_t name)
{
    for (size_t i = 0; name != 0 && i < log->delayed_n; i++) {
        if (log->delayed[i].name == name) {
            waiting_remove(log, i);
            return true;
        }
    }
    return false;
}

void mq_delayed_take_back(struct mq_step *st, const struct command_publish *p,
                          const struct machine_result *r)
{
    struct bytes name = p->delayed_id;
    /* From level 3 on, an API key does not reach the names of clients. */
    bool reaches = p->listener.len == 0 || machine_level(st->log->machine) < 3;
    uint8_t n = 1;
    while (!bytes_equal_str(name, mq_names[n])) {
        n++;
    }
    bool there = reaches && waiting_take_back(st->log, n);
    if (there != (r->reason == REASON_SUCCESS)) {
        sim_fail("the delayed message named %s is taken back at %llu with "
                 "reason 0x%02x",
                 mq_names[n], (ull)st->index, r->reason);
    }
}

bool mq_delayed_is_barred(struct mq_step *st, uint64_t number,
                          const struct machine_result *r)
{
    struct mq_message *m = mq_message(st->shared, number);
    bool barred = m->every_s != 0 && st->stamp < st->log->barred_until_ms;
    if (barred != (r->reason == REASON_NOT_AUTHORIZED)) {
        sim_fail("delayed message %llu at %llu has reason 0x%02x", (ull)number,
                 (ull)st->index, r->reason);
    }
    m->barred |= barred;
    return barred;
}

/* Fewer messages repeat here than one command cancels. */
void mq_delayed_revoke(struct mq_step *st, const struct command_revoke *c,
                       bool ignored)
{
    struct mq_log *log = st->log;
    if (machine_level(log->machine) < REVOKE_LEVEL) {
        mq_expect_ignored(st, "REVOKE", ignored, true);
        return;
    }
    if (c->api || c->setting.len == 0) {
        return;
    }
    log->barred_until_ms = st->stamp + REVOKE_GRACE_MS;
    for (size_t i = log->delayed_n; i-- > 0;) {
        if (log->delayed[i].every_ms != 0) {
            waiting_remove(log, i);
            sim_totals.revoked++;
        }
    }
}

void mq_delayed_add(struct mq_step *st, const struct command_publish *p,
                    uint64_t id, uint64_t number)
{
    struct mq_log *log = st->log;
    const struct mq_message *m = mq_message(st->shared, number);
    (void)waiting_take_back(log, m->name);
    if (m->once && p->packet_id != 0 &&
        waiting_find(log, id) < log->delayed_n) {
        sim_fail("delayed id %llu is given twice", (ull)id);
    }
    log->delayed = mem_grow(log->delayed, &log->delayed_cap, log->delayed_n + 1,
                            sizeof(*log->delayed));
    /* The stamp is rounded down: never early. */
    log->delayed[log->delayed_n++] = (struct mq_delayed){
        .due = st->stamp + p->delay + (p->delay + 9999) / 10000 + 1,
        .id = id,
        .message = number,
        .every_ms = m->every_s * UINT64_C(1000),
        .left = m->times,
        .name = m->name};
}

void mq_delayed_cancel(struct mq_step *st, uint64_t id, bool ignored)
{
    size_t at = waiting_find(st->log, id);
    mq_expect_ignored(st, "CANCEL", ignored, at == st->log->delayed_n);
    if (at < st->log->delayed_n) {
        waiting_remove(st->log, at);
    }
}

void mq_delayed_move(struct mq_step *st, const struct command_move *c,
                     bool ignored)
{
    size_t at = waiting_find(st->log, c->id);
    mq_expect_ignored(st, "MOVE", ignored, at == st->log->delayed_n);
    if (at < st->log->delayed_n) {
        st->log->delayed[at].due = c->due_ms;
    }
}

void mq_delayed_check(const struct mq_step *st)
{
    const struct mq_log *log = st->log;
    struct delayed *delayed = machine_delayed(st->log->machine);
    if (delayed_count(delayed) != log->delayed_n) {
        sim_fail("at %llu %llu messages are delayed instead of %zu",
                 (ull)st->index, (ull)delayed_count(delayed), log->delayed_n);
    }
    for (size_t i = 0; i < log->delayed_n; i++) {
        const struct mq_delayed *d = &log->delayed[i];
        struct delayed_view v;
        if (!delayed_get(delayed, d->id, &v) || v.due_ms != d->due) {
            sim_fail("at %llu message %llu is not delayed until %llu",
                     (ull)st->index, (ull)d->message, (ull)d->due);
        }
    }
}
