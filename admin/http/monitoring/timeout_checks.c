#include "admin/http/monitoring/timeout_checks.h"

#include "admin/http/core/tenant_json.h"
#include "base/mem.h"
#include "base/units.h"
#include "broker/state/model/settings.h"
#include "broker/state/timeouts/timeout_names.h"

#include <stdio.h>

static void sample_horizon(struct buf *out, const struct machine *m,
                           uint64_t now_ms)
{
    const struct ended_usage usage = timeout_names_usage(m, now_ms);
    if (usage.horizon_ms >= UNITS_DAY_MS) {
        return;
    }
    char *owner = login_describe(usage.largest);
    buf_printf(out,
               "the ended time-outs of %s are remembered for only %llu min "
               "instead of 7 days, so a later repeat of a payment or a "
               "schedule is not recognized; raise max_ended_names (now %llu)",
               owner, (unsigned long long)(usage.horizon_ms / 60000),
               (unsigned long long)usage.limit);
    mem_free(owner);
}

/* Clients choose their user names, and an operator pastes the command into a
 * shell. So it returns false for a name that would need quoting. */
static bool put_list(struct buf *out, const char *field, const json_t *list)
{
    static const char plain[] = "abcdefghijklmnopqrstuvwxyz"
                                "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.@:/+=";
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *name = json_string_value(json_array_get(list, i));
        if (name[strspn(name, plain)] != '\0') {
            return false;
        }
        if (i == 0) {
            buf_printf(out, " %s=%s", field, name);
        } else {
            buf_printf(out, ",%s", name);
        }
    }
    return true;
}

static bool put_members(struct buf *out, const struct tenant *t)
{
    json_t *fields = tenant_json(t);
    bool plain = true;
    for (size_t i = 0; plain && i < LOGIN_KINDS; i++) {
        const char *field = login_kinds[i].field;
        plain = put_list(out, field, json_object_get(fields, field));
    }
    if (json_is_true(json_object_get(fields, "anonymous"))) {
        buf_add_str(out, " anonymous=true");
    }
    json_decref(fields);
    return plain;
}

/* False if the tenant is full. */
static bool join(struct tenant *t, struct delayed_owner login)
{
    if (!tenant_has_member(t, login) && t->member_count < TENANT_MEMBERS_MAX) {
        t->members[t->member_count++] = login;
    }
    return tenant_has_member(t, login);
}

static void put_unused_name(struct buf *out, const struct machine *m)
{
    char setting[32] = TENANT_SETTING "app";
    for (unsigned n = 2; machine_setting(m, bytes_str(setting)).len > 0; n++) {
        (void)snprintf(setting, sizeof setting, TENANT_SETTING "app%u", n);
    }
    buf_add_str(out, setting + strlen(TENANT_SETTING));
}

static void put_command(struct buf *out, const struct machine *m,
                        const struct tenant_mismatch *pair)
{
    const struct tenant *declared = tenant_of(m, pair->owner);
    declared = declared != NULL ? declared : tenant_of(m, pair->caller);
    struct tenant t = {0};
    buf_add_str(out, "avocetctl tenants set ");
    if (declared != NULL) {
        t = *declared;
        buf_add(out, t.name.p, t.name.len);
    } else {
        put_unused_name(out, m);
    }
    size_t len = out->len;
    if (!join(&t, pair->owner) || !join(&t, pair->caller) ||
        !tenant_can_share_names(&t) || !put_members(out, &t)) {
        out->len = len;
        buf_add_str(out, " MEMBERS");
    }
    buf_add_str(out, " shared_names=true");
}

void timeout_checks_sample(struct timeout_checks *out, const struct machine *m,
                           uint64_t now_ms)
{
    sample_horizon(&out->horizon, m, now_ms);
    struct tenant_mismatch pair;
    if (!tenants_mismatch(m, now_ms, &pair)) {
        return;
    }
    char *caller = login_describe(pair.caller);
    char *owner = login_describe(pair.owner);
    buf_printf(&out->mismatch,
               "%s could not cancel a time-out, because its name belongs to "
               "%s; if both are one application, run: ",
               caller, owner);
    put_command(&out->mismatch, m, &pair);
    mem_free(caller);
    mem_free(owner);
}

static void report(struct alarms *alarms, enum alarm_kind kind,
                   const struct buf *message)
{
    if (message->len > 0) {
        alarms_see(alarms, kind, NULL, "%.*s", (int)message->len,
                   (const char *)message->data);
    }
}

void timeout_checks_report(const struct timeout_checks *c,
                           struct alarms *alarms)
{
    report(alarms, ALARM_ENDED_HORIZON, &c->horizon);
    report(alarms, ALARM_TIMEOUT_OWNER, &c->mismatch);
}

void timeout_checks_close(struct timeout_checks *c)
{
    buf_close(&c->horizon);
    buf_close(&c->mismatch);
}
