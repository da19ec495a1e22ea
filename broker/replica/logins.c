#include "broker/replica/logins.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/units.h"
#include "broker/replica/internal.h"
#include "broker/state/model/settings.h"

#include <inttypes.h>

#define RETRY_MS          1000U
#define COUNT_INTERVAL_MS 100U
/* There is one such setting for each API caller that counts as a login, while
 * it holds something. */
#define CALLER_SETTING "tenants_caller/"

static bool may_propose(const struct replica *r)
{
    return machine_quotas(r->machine)->share < 100 && r->incarnation != 0 &&
           !r->installing && !cluster_full(r->cluster);
}

/* ---- logins of the last day; each node reports those that it sees */

static void report_seen(struct replica *r, const struct quotas *q)
{
    struct replica_logins *l = &r->logins;
    if (q->shared_until_ms > *q->now_ms + UNITS_DAY_MS) {
        l->seen_several = false;
        return;
    }
    uint64_t now_ms = replica_now_ms(r);
    if (now_ms >= l->seen_due_ms) {
        char *until =
            mem_printf("%" PRIu64, now_ms + UNITS_DAY_MS + UNITS_HOUR_MS);
        l->seen_due_ms = now_ms + RETRY_MS;
        replica_propose_setting(r, QUOTA_SHARED_SETTING, until);
        mem_free(until);
    }
}

/* ---- logins that hold something now; the leader counts them */

static bool caller_is_in_use(const struct holdings *hs, struct bytes caller)
{
    return holder_is_in_use(holdings_find(hs, holder_login(true, caller)));
}

static char *setting_of(struct bytes caller)
{
    return mem_printf(CALLER_SETTING "%.*s", (int)caller.len,
                      (const char *)caller.p);
}

void replica_logins_note_caller(struct replica *r, struct bytes caller)
{
    struct replica_logins *l = &r->logins;
    struct holdings *hs = machine_quotas(r->machine)->holdings;
    uint64_t hash = hash_bytes(caller.p, caller.len);
    uint64_t now_ms = replica_now_ms(r);
    holdings_note_login(hs, hash);
    if (!may_propose(r) || !caller_is_in_use(hs, caller) ||
        (hash == l->caller && now_ms < l->caller_due_ms)) {
        return;
    }
    char *setting = setting_of(caller);
    if (machine_setting(r->machine, bytes_str(setting)).len == 0) {
        l->caller = hash;
        l->caller_due_ms = now_ms + COUNT_INTERVAL_MS;
        replica_propose_setting(r, setting, "1");
    }
    mem_free(setting);
}

struct census {
    const struct holdings *holdings;
    uint64_t logins;
    struct bytes gone; /* a caller that holds nothing; may be empty */
};

static bool count_caller(void *ctx, struct bytes setting, struct bytes value)
{
    struct census *c = ctx;
    const size_t prefix = strlen(CALLER_SETTING);
    const struct bytes caller =
        bytes_of(setting.p + prefix, setting.len - prefix);
    if (caller_is_in_use(c->holdings, caller)) {
        c->logins++;
    } else {
        c->gone = caller;
    }
    return true;
}

/* The departure of the second user is recorded at once. Other changes wait for
 * the interval, which limits the log entries that short connections cause. */
static void report_present(struct replica *r, const struct quotas *q)
{
    struct replica_logins *l = &r->logins;
    struct census c = {.holdings = q->holdings,
                       .logins =
                           holdings_count_in_use(q->holdings, HOLDER_USER)};
    bool has_left = !q->has_lone_login && c.logins < 2 && c.logins < l->users;
    uint64_t now_ms = replica_now_ms(r);
    l->users = c.logins;
    if (!has_left && now_ms < l->count_due_ms) {
        return;
    }
    l->count_due_ms = now_ms + COUNT_INTERVAL_MS;
    machine_settings_list(r->machine, bytes_str(CALLER_SETTING), count_caller,
                          &c);
    if (c.gone.len > 0) {
        char *setting = setting_of(c.gone);
        replica_propose_setting(r, setting, "");
        mem_free(setting);
    }
    bool several = c.logins > 1;
    l->seen_several |= several;
    if (several == q->has_lone_login) {
        replica_propose_setting(r, QUOTA_SEVERAL_SETTING, several ? "1" : "");
    }
}

void replica_logins_step(struct replica *r)
{
    const struct quotas *q = machine_quotas(r->machine);
    r->logins.seen_several |= holdings_poll_several_logins(q->holdings);
    if (!may_propose(r)) {
        return;
    }
    if (cluster_is_leader(r->cluster)) {
        report_present(r, q);
    }
    if (r->logins.seen_several) {
        report_seen(r, q);
    }
}
