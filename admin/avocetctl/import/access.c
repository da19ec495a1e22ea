/* Imports users and ACL rules into the built-in database. */
#include "admin/import/access.h"
#include "admin/avocetctl/import/console.h"
#include "admin/avocetctl/import/import.h"
#include "admin/json/text.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/units.h"
#include "plugins/database/database.h"

#define IMPORT_USERS                                                           \
    "/authentication/password_based%3Abuilt_in_database/import_users"
#define IMPORT_RULES "/authorization/sources/built_in_database/import_rules"

#define USER_FILE_MAX (24u << 20) /* bytes; the node's limit */
/* 10,000 plain passwords take minutes to hash. */
#define USER_FILE_TIMEOUT_S 3600u
#define BATCH_ITEMS         2000u /* users or rules in one request */
#define RETRY               "run it again"

static void add_parameter(struct buf *path, const char *name, const char *value)
{
    if (value != NULL) {
        buf_printf(path, "&%s=", name);
        text_encode(path, bytes_str(value));
    }
}

/* The caller frees the result. */
static char *request_path(const struct control *c, const char *base,
                          bool dry_run)
{
    struct buf path = {0};
    buf_printf(&path, "%s?existing=%s", base, c->force ? "replace" : "refuse");
    add_parameter(&path, "dry_run", dry_run ? "true" : NULL);
    add_parameter(&path, "algorithm", c->algorithm);
    add_parameter(&path, "salt_position", c->salt_position);
    add_parameter(&path, "mac_fun", c->mac);
    add_parameter(&path, "iterations", c->iterations);
    buf_add_u8(&path, 0);
    return (char *)path.data;
}

static json_int_t number(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

static void suggest_force(const struct api_reply *r)
{
    const char *code = json_string_value(json_object_get(r->body, "code"));
    if (code != NULL && strcmp(code, "ALREADY_EXISTS") == 0) {
        (void)control_error("use --force to replace the password or all rules "
                            "of every existing entry that the file names");
    }
}

/* ---- EMQX 5's user import format, which the node parses */

static void show_upload(uint64_t sent, uint64_t total)
{
    static uint64_t sent_ms;
    char text[UNITS_TEXT_SIZE];
    if (sent < total || total == 0) {
        console_progress("Uploading: %s", units_format_size(sent, text));
        return;
    }
    sent_ms = sent_ms != 0 ? sent_ms : clock_mono_ms();
    console_progress(
        "The node is processing the users: %s",
        units_format_duration((clock_mono_ms() - sent_ms) / 1000 * 1000, text));
}

static void report_users(const struct control *c, const json_t *answer)
{
    struct report report;
    report_init(&report);
    if (number(answer, "hashes") > 0 && c->algorithm == NULL &&
        c->salt_position == NULL) {
        report_note(
            &report,
            "the file does not say how its hashes were made; the default is "
            "SHA-256 with the salt as a prefix. Test a login, and if it fails, "
            "import again with --algorithm, --salt-position and --force, which "
            "replaces the password of every user in the file");
    }
    console_report(c,
                   json_pack("{s:I,s:I}", "users", number(answer, "total"),
                             "replaced", number(answer, "override")),
                   &report);
    report_close(&report);
}

static int upload_users(const struct control *c, struct bytes text)
{
    char error[API_ERROR_SIZE];
    struct api_reply r;
    struct api api = c->api;
    api.timeout_s = USER_FILE_TIMEOUT_S;
    api.on_progress = show_upload;
    size_t start = 0;
    while (start < text.len && text.p[start] <= ' ') {
        start++;
    }
    bool json =
        start < text.len && (text.p[start] == '[' || text.p[start] == '{');
    char *path = request_path(c, IMPORT_USERS, c->dry_run);
    int rc = api_upload(&api, path, json ? "application/json" : "text/csv",
                        text, &r, error);
    console_progress_end();
    if (rc != 0) {
        (void)control_error("%s", error);
        rc = console_failed(UNREACHABLE, c->dry_run ? NULL : RETRY);
    } else if (control_check(c, &r) != DONE) {
        suggest_force(&r);
        rc = c->dry_run || r.status < 500 ? FAILED
                                          : console_failed(FAILED, RETRY);
    } else {
        report_users(c, r.body);
    }
    api_reply_close(&r);
    mem_free(path);
    return rc;
}

int import_emqx_users(const struct control *c)
{
    struct buf text = {0};
    int rc = console_read_text(&text, c->words[0], USER_FILE_MAX);
    if (rc == DONE) {
        rc = upload_users(c, buf_bytes(&text));
    }
    buf_close(&text);
    return rc;
}

/* ---- files that are converted here; see admin/import/access.h */

struct pass {
    const struct control *control;
    bool dry_run;
    json_int_t replaced;
};

/* Takes ownership of `body`. */
static int send_batch(struct pass *p, const char *base, json_t *body)
{
    struct api_reply r;
    char *path = request_path(p->control, base, p->dry_run);
    int rc = console_post(p->control, path, body, &r);
    suggest_force(&r);
    p->replaced += number(r.body, "override");
    api_reply_close(&r);
    mem_free(path);
    return rc;
}

static int send_list(struct pass *p, const json_t *converted, const char *kind)
{
    const json_t *rows = json_object_get(converted, kind);
    bool logins = strcmp(kind, "logins") == 0;
    int rc = DONE;
    for (size_t next = 0; next < json_array_size(rows) && rc == DONE;) {
        json_t *batch = json_array();
        console_progress(
            "%s %s: %zu of %zu", p->dry_run ? "Checking" : "Importing",
            logins ? "users" : "rule lists", next, json_array_size(rows));
        for (size_t items = 0;
             items < BATCH_ITEMS && next < json_array_size(rows); next++) {
            json_t *row = json_array_get(rows, next);
            items += 1 + json_array_size(json_object_get(row, "rules"));
            json_array_append(batch, row);
        }
        rc = logins
                 ? send_batch(p, IMPORT_USERS, batch)
                 : send_batch(p, IMPORT_RULES, json_pack("{s:o}", kind, batch));
    }
    return rc;
}

/* Specific rules go first and logins last, so that a client never has more
 * access during the import than after it. */
static int send_all(struct pass *p, const json_t *converted)
{
    json_t *all = json_object_get(converted, "all");
    int rc = send_list(p, converted, "clients");
    if (rc == DONE) {
        rc = send_list(p, converted, "users");
    }
    if (rc == DONE && json_array_size(all) > 0) {
        rc = send_batch(p, IMPORT_RULES, json_pack("{s:O}", "all", all));
    }
    return rc == DONE ? send_list(p, converted, "logins") : rc;
}

static json_int_t count_rules(const json_t *lists)
{
    size_t count = 0;
    for (size_t i = 0; i < json_array_size(lists); i++) {
        count +=
            json_array_size(json_object_get(json_array_get(lists, i), "rules"));
    }
    return (json_int_t)count;
}

static json_t *counts_of(const json_t *converted, json_int_t replaced)
{
    return json_pack(
        "{s:I,s:I,s:I,s:I,s:I}", "users",
        (json_int_t)json_array_size(json_object_get(converted, "logins")),
        "rules_for_users", count_rules(json_object_get(converted, "users")),
        "rules_for_clients", count_rules(json_object_get(converted, "clients")),
        "rules_for_all",
        (json_int_t)json_array_size(json_object_get(converted, "all")),
        "replaced", replaced);
}

/* The node checks each batch alone, so it does not see the total. */
static int check_totals(const json_t *converted)
{
    static const char *const kinds[] = {"logins", "users", "clients"};
    for (size_t i = 0; i < COUNT(kinds); i++) {
        size_t count = json_array_size(json_object_get(converted, kinds[i]));
        if (count > DATABASE_MAX) {
            return control_error("the file has %zu users or client IDs, but "
                                 "the built-in database holds at most %u",
                                 count, DATABASE_MAX);
        }
    }
    return DONE;
}

static int store(const struct control *c, const json_t *converted,
                 const struct report *report)
{
    struct pass check = {.control = c, .dry_run = true};
    struct pass apply = {.control = c};
    int rc = check_totals(converted);
    if (rc == DONE) {
        rc = send_all(&check, converted);
    }
    if (rc != DONE) {
        return console_failed(rc, NULL);
    }
    rc = c->dry_run ? DONE : send_all(&apply, converted);
    if (rc != DONE) {
        return console_failed(rc, RETRY);
    }
    console_report(c, counts_of(converted, check.replaced), report);
    return DONE;
}

static int import_file(const struct control *c, uint64_t max,
                       json_t *(*convert)(struct bytes text,
                                          struct report *report))
{
    struct buf text = {0};
    struct report report;
    json_t *converted = NULL;
    report_init(&report);
    int rc = console_read_text(&text, c->words[0], max);
    if (rc == DONE) {
        converted = convert(buf_bytes(&text), &report);
        rc =
            converted != NULL
                ? store(c, converted, &report)
                : console_failed(
                      control_error("%s: %s", c->words[0], report.error), NULL);
    }
    json_decref(converted);
    report_close(&report);
    buf_close(&text);
    return rc;
}

int import_emqx_acl(const struct control *c)
{
    return import_file(c, EMQX_ACL_SIZE_MAX, access_from_emqx_acl);
}

int import_emqx4_data(const struct control *c)
{
    return import_file(c, EMQX4_DATA_SIZE_MAX, access_from_emqx4_data);
}

int import_dynamic_security(const struct control *c)
{
    return import_file(c, DYNAMIC_SECURITY_SIZE_MAX,
                       access_from_dynamic_security);
}
