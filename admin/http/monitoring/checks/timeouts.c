#include "admin/http/monitoring/checks/timeouts.h"

#include "admin/http/core/tenant_json.h"
#include "base/mem.h"
#include "base/units.h"
#include "broker/state/model/settings.h"
#include "broker/state/timeouts/timeout_names.h"

#include <stdio.h>

static void sample_horizon(struct findings *out, const struct machine *m,
                           uint64_t now_ms)
{
    const struct ended_usage usage = timeout_names_usage(m, now_ms);
    if (usage.horizon_ms >= UNITS_DAY_MS) {
        return;
    }
    char *owner = login_describe(usage.largest);
    struct finding *f =
        findings_add(out, ALARM_ENDED_HORIZON, NO_SUBJECT,
                     "the ended time-outs of %s are remembered for only %llu "
                     "min instead of 7 days, so a later repeat of a payment or "
                     "a schedule is not recognized",
                     owner, (unsigned long long)(usage.horizon_ms / 60000));
    finding_advise(f, "raise max_ended_names (now %llu)",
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

/* False if the command has a placeholder for the members. */
static bool put_command(struct buf *out, const struct machine *m,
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
    bool complete = join(&t, pair->owner) && join(&t, pair->caller) &&
                    tenant_can_share_names(&t) && put_members(out, &t);
    if (!complete) {
        out->len = len;
        buf_add_str(out, " MEMBERS");
    }
    buf_add_str(out, " shared_names=true");
    return complete;
}

void timeout_checks_sample(struct findings *out, const struct machine *m,
                           uint64_t now_ms)
{
    sample_horizon(out, m, now_ms);
    struct tenant_mismatch pair;
    if (!tenants_mismatch(m, now_ms, &pair)) {
        return;
    }
    char *caller = login_describe(pair.caller);
    char *owner = login_describe(pair.owner);
    struct finding *f = findings_add(
        out, ALARM_TIMEOUT_OWNER, NO_SUBJECT,
        "%s could not cancel a time-out, because its name belongs to %s",
        caller, owner);
    struct buf command = {0};
    if (put_command(&command, m, &pair)) {
        finding_advise(f, "if both are one application, run");
        finding_command(f, "%.*s", (int)command.len,
                        (const char *)command.data);
    } else {
        finding_advise(f, "if both are one application, complete and run: %.*s",
                       (int)command.len, (const char *)command.data);
    }
    buf_close(&command);
    mem_free(caller);
    mem_free(owner);
}
