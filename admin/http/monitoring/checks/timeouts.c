#include "admin/http/monitoring/checks/timeouts.h"

#include "admin/http/core/tenant_json.h"
#include "base/budget.h"
#include "base/mem.h"
#include "base/saturating.h"
#include "base/units.h"
#include "broker/state/model/settings.h"
#include "broker/state/timeouts/repeats.h"

#include <inttypes.h>
#include <stdio.h>

/* The advised limit has this margin over a week, and takes at most these parts
 * of memory_limit and of the automatic max_queue_disk. */
#define ADVISED_MARGIN_PERCENT 125U
#define ADVISED_MEMORY_DIVISOR 4U
#define ADVISED_DISK_DIVISOR   2U

static void advise_limit(struct finding *f, const struct machine *m,
                         const struct ended_usage *usage, uint64_t horizon_ms)
{
    char size[UNITS_TEXT_SIZE];
    char disk[UNITS_TEXT_SIZE];
    uint64_t horizon_s = horizon_ms / UNITS_SECOND_MS + 1;
    uint64_t week =
        usage->limit * (ENDED_KEEP_MS / UNITS_SECOND_MS) / horizon_s;
    uint64_t wanted = week * ADVISED_MARGIN_PERCENT / 100 + ENDED_PAGE_NAMES;
    uint64_t by_memory =
        budget_limit() / ADVISED_MEMORY_DIVISOR / usage->name_memory_bytes;
    uint64_t disk_bytes = settings_disk_auto(m) / ADVISED_DISK_DIVISOR;
    uint64_t by_disk =
        disk_bytes != 0 ? disk_bytes / ENDED_NAME_DISK_BYTES : UINT64_MAX;
    uint64_t fits = min_u64(min_u64(by_memory, by_disk), ENDED_NAMES_MAX);
    finding_advise(f,
                   "at this rate, a week needs %s of memory and %s of disk on "
                   "every node, for the names alone",
                   units_format_size(week * usage->name_memory_bytes, size),
                   units_format_size(week * ENDED_NAME_DISK_BYTES, disk));
    if (week > by_memory) {
        finding_advise(f, "if the rate lasts, give the nodes more memory");
    }
    /* An explicit limit would take no account of the disk. */
    if (usage->lacks_disk) {
        finding_advise(f, "add disk space on the smallest node");
        return;
    }
    if (week > by_disk) {
        finding_advise(f, "if the rate lasts, give the nodes larger disks");
    }
    finding_advise(
        f, "raise max_ended_names above the %" PRIu64 " names that fit now",
        usage->limit);
    if (fits > usage->limit) {
        finding_command(f, "avocetctl config set max_ended_names=%" PRIu64,
                        wanted < fits ? wanted : fits);
    }
}

static void sample_forecast(struct findings *out, const struct machine *m,
                            const struct ended_usage *usage)
{
    if (usage->forecast_ms >= ENDED_KEEP_MS) {
        return;
    }
    char time[UNITS_TEXT_SIZE];
    char *owner = login_describe(usage->largest);
    struct finding *f = findings_add_as(
        out, ALARM_ENDED_HORIZON, SEVERITY_NOTICE, NO_SUBJECT,
        "at the present rate, the ended time-outs of %s will be remembered for "
        "only %s instead of 7 days",
        owner, units_format_duration(usage->forecast_ms, time));
    advise_limit(f, m, usage, usage->forecast_ms);
    mem_free(owner);
}

static void sample_horizon(struct findings *out, const struct machine *m,
                           uint64_t now_ms)
{
    const struct ended_usage usage = timeout_names_usage(m, now_ms);
    if (usage.horizon_ms >= ENDED_KEEP_MS) {
        sample_forecast(out, m, &usage);
        return;
    }
    char time[UNITS_TEXT_SIZE];
    char *owner = login_describe(usage.largest);
    enum severity severity =
        usage.horizon_ms < UNITS_DAY_MS ? SEVERITY_WARNING : SEVERITY_NOTICE;
    struct finding *f = findings_add_as(
        out, ALARM_ENDED_HORIZON, severity, NO_SUBJECT,
        "the ended time-outs of %s are remembered for only %s instead of 7 "
        "days, so a later repeat of a payment or a schedule is not recognized",
        owner, units_format_duration(usage.horizon_ms, time));
    advise_limit(f, m, &usage, usage.horizon_ms);
    mem_free(owner);
}

static void sample_repeat(struct findings *out, const struct machine *m,
                          uint64_t now_ms)
{
    struct bytes name;
    if (!timeout_repeat_latest(m, now_ms, &name)) {
        return;
    }
    char text[SHELL_WORD_SIZE];
    struct finding *f = findings_add(
        out, ALARM_TIMEOUT_PENDING, NO_SUBJECT,
        "a payment repeated an earlier one, so it left the next time-out of "
        "the name \"%s\" pending",
        log_escape(text, sizeof text, name.p, name.len));
    finding_advise(f, "that is right for a repeated request; if it was a new "
                      "payment, send it again with a key of its own");
    finding_advise(f, "see what has happened to the name");
    finding_command(f, "avocetctl timeouts history %s",
                    SHELL_WORD(delayed_short_name(name)));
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
    sample_repeat(out, m, now_ms);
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
    const struct tenant *t = tenant_of(m, pair.owner);
    if (t != NULL && t == tenant_of(m, pair.caller)) {
        finding_set_object(f, OBJECT_TENANT, t->name);
    }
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
