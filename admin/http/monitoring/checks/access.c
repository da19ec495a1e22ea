#include "admin/http/monitoring/checks/access.h"

#include "base/clock.h"
#include "base/counter.h"
#include "base/log.h"
#include "base/units.h"
#include "broker/certificates.h"
#include "broker/expiry.h"
#include "plugins/database/database.h"

/* A revocation list may be valid for only days, and be replaced shortly before
 * it expires. So its alarm also waits for this last part of its validity. */
#define CRL_WARNING_PERCENT 10

#define REMIND_S ((int64_t)CERTIFICATES_REMIND_DAYS * EXPIRY_DAY_S)

struct expiry_alarm {
    enum alarm_kind kind;
    const char *object, *consequence, *remedy;
    int64_t lead_s; /* how long before the expiry it begins */
};

static void check_expiry(struct findings *out, const struct expiry *e,
                         const struct expiry_alarm *alarm)
{
    int64_t left_s = e->end_s - (int64_t)(clock_wall_ms() / 1000);
    if (left_s >= alarm->lead_s) {
        return;
    }
    char when[UNITS_TEXT_SIZE];
    uint64_t end_ms = e->end_s > 0 ? (uint64_t)e->end_s * 1000 : 0;
    struct finding *f = findings_add_as(
        out, alarm->kind, left_s < 0 ? SEVERITY_CRITICAL : SEVERITY_WARNING,
        bytes_str(e->name), "the %s in %s %s at %s%s", alarm->object, e->name,
        left_s < 0 ? "expired" : "expires", units_format_time(end_ms, when),
        alarm->consequence);
    finding_advise(f, "%s and reload", alarm->remedy);
}

static void check_certificate(void *out, const struct expiry *e)
{
    const struct expiry_alarm alarm = {.kind = ALARM_CERTIFICATE,
                                       .object = "certificate",
                                       .consequence = "",
                                       .remedy = "renew it",
                                       .lead_s = e->end_s - e->warn_s};
    check_expiry(out, e, &alarm);
}

static void check_crl(void *out, const struct expiry *e)
{
    int64_t last_part_s = (e->end_s - e->issued_s) * CRL_WARNING_PERCENT / 100;
    const struct expiry_alarm alarm = {
        .kind = ALARM_CRL,
        .object = "revocation list",
        .consequence =
            "; after that, all client certificates of its CA are rejected",
        .remedy = "install a new list from the CA",
        .lead_s = last_part_s < REMIND_S ? last_part_s : REMIND_S};
    check_expiry(out, e, &alarm);
}

static void check_authentication(struct access_checks *c, struct findings *out)
{
    if (counter_rose(&c->authentication,
                     counter_sum(COUNTER_AUTHENTICATION_UNAVAILABLE),
                     alarm_kinds[ALARM_AUTHENTICATION].lasts_ms)) {
        struct finding *f = findings_add(
            out, ALARM_AUTHENTICATION, NO_SUBJECT,
            "an authentication backend was unavailable in the last minute, so "
            "clients were refused with \"server unavailable\"");
        finding_advise(f, "the log names the plugin and the cause");
    }
}

/* Each node checks itself, because each has its own configuration file. */
static void check_database(struct findings *out)
{
    size_t rules = database_count_rules();
    const char *cause = database_why_unenforced(rules > 0);
    if (cause != NULL && rules + database_count(DATABASE_USERS) > 0) {
        findings_add_error(out, NO_TENANT, ALARM_UNENFORCED,
                           bytes_str("user_database"), cause);
    }
}

static void check_group_rules(struct findings *out)
{
    static const char *const scopes[DATABASE_KINDS] = {
        [DATABASE_RULES_OF_USERS] = "username=",
        [DATABASE_RULES_OF_CLIENTS] = "clientid=",
        [DATABASE_RULES_OF_ALL] = "all"};
    struct buf setting = {0};
    size_t count = database_inactive_denies(&setting);
    if (count > 0) {
        struct bytes name = {0};
        enum database_kind kind = database_kind_of(buf_bytes(&setting), &name);
        struct finding *f = findings_add(
            out, ALARM_UNENFORCED, bytes_str("group_rules"),
            "a deny rule for $share/ or $queue/ has no effect, because it was "
            "saved before the upgrade; lists with such a rule: %zu, such as "
            "\"%s%s\"",
            count, scopes[kind], LOG_TEXT(name.p, name.len));
        finding_advise(f, "when all nodes are upgraded, save each list again "
                          "with avocetctl rules set, with or without the rule");
    }
    buf_close(&setting);
}

static void check_deny_rules(struct access_checks *c, struct findings *out)
{
    if (counter_rose(&c->deny_rules,
                     plugin_counter("plugin_postgresql_unenforced"),
                     alarm_kinds[ALARM_UNENFORCED].lasts_ms)) {
        struct finding *f =
            findings_add(out, ALARM_UNENFORCED, bytes_str("postgresql"),
                         "a deny rule from acl_query has no effect, because it "
                         "begins with $queue/ or $share/");
        finding_advise(f, "the log names the rule; move it to the user "
                          "database");
    }
}

static void check_login_file(struct counter_watch *watch, const char *counter,
                             const char *option, const char *causes,
                             struct findings *out)
{
    if (counter_rose(watch, plugin_counter(counter),
                     alarm_kinds[ALARM_UNENFORCED].lasts_ms)) {
        struct finding *f = findings_add(
            out, ALARM_UNENFORCED, bytes_str(option),
            "a reload has left clients connected whose login may be revoked: "
            "%s %s",
            option, causes);
        finding_advise(f, "the log names the cause; correct the file and "
                          "reload, or kick the clients");
    }
}

static void check_revocations(struct access_checks *c, struct findings *out)
{
    if (counter_rose(&c->revocations, plugin_counter("plugin_http_revoked"),
                     alarm_kinds[ALARM_DROPS].lasts_ms)) {
        struct finding *f = findings_add_as(
            out, ALARM_DROPS, SEVERITY_WARNING, bytes_str("http"),
            "messages were dropped, because acl_url revoked a permission to "
            "publish with a 4xx status; MQTT 3 publishers cannot notice that");
        finding_advise(f, "the log names the status and the clients; make a "
                          "proxy answer 503 while the service is down, and "
                          "revoke with 200 and {\"result\": \"deny\"}");
    }
}

void access_checks_run(struct access_checks *c, struct findings *out)
{
    expiry_each(check_certificate, out);
    expiry_each_crl(check_crl, out);
    check_authentication(c, out);
    check_database(out);
    check_group_rules(out);
    check_deny_rules(c, out);
    check_login_file(
        &c->password_file, "plugin_password_file_unenforced", "password_file",
        "was empty, had an invalid line, or had new hashes for most users",
        out);
    check_login_file(&c->psk_file, "plugin_psk_file_unenforced", "psk_file",
                     "was empty or had an invalid line", out);
    check_revocations(c, out);
}
