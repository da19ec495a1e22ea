#include "admin/avocetctl/history/story.h"

#include "admin/avocetctl/history/history.h"
#include "admin/avocetctl/owners.h"
#include "admin/json/reply.h"
#include "admin/json/text.h"
#include "base/mem.h"

#include <stdio.h>

#define RECORDS_DEFAULT 1000U

static bool has_text(const json_t *object, const char *name, const char *text)
{
    return bytes_equal_str(json_get_bytes(object, name), text);
}

static const char *text_of(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL ? text : "";
}

static bool is_step(const json_t *record)
{
    return json_is_true(json_object_get(record, "step"));
}

/* ---- reading */

/* Sets *owner to its spelling in the history, or to NULL for all owners. */
static int select_owner(const struct control *c, const char **owner)
{
    *owner = c->username;
    if (c->owner == NULL) {
        return DONE;
    }
    if (c->username != NULL) {
        return control_usage("give either --owner or --username");
    }
    *owner = owner_in_history(c->owner);
    return *owner != NULL
               ? DONE
               : control_usage("invalid owner '%s': for the MQTT user of that "
                               "name, use mqtt:%s; other owners are "
                               "key:API_KEY and user:API_USER",
                               c->owner, c->owner);
}

static int read_story(const struct control *c, const char *owner,
                      json_t *records, bool *more)
{
    uint64_t limit = RECORDS_DEFAULT;
    if (!history_parse_limit(c, &limit)) {
        return USAGE;
    }
    bool has_owner = owner != NULL && owner[0] != '\0';
    char *name = mem_printf("%s%s%s", has_owner ? owner : "",
                            has_owner ? "/" : "", c->words[0]);
    char *query = control_path("&delayed_id=", name, "&with_steps=true");
    int rc = history_fetch(c, query, limit, records, more);
    mem_free(query);
    mem_free(name);
    return rc;
}

/* The job of a fired time-out has no owner, but the id of that time-out. */
static void keep_owner(json_t *records, const char *owner)
{
    json_t *timers = json_object();
    for (size_t i = 0; i < json_array_size(records);) {
        const json_t *record = json_array_get(records, i);
        const char *id = text_of(record, "timer_id");
        bool has_owner = has_text(record, "kind", "timer") || is_step(record);
        bool is_owners = has_owner && has_text(record, "owner", owner);
        if (is_owners && id[0] != '\0') { /* a refused payment has no id */
            json_object_set_new(timers, id, json_true());
        }
        if (is_owners || json_object_get(timers, id) != NULL) {
            i++;
        } else {
            (void)json_array_remove(records, i);
        }
    }
    json_decref(timers);
}

/* ---- printing */

/* A node of version 0.9.0 reports a settlement as a cancellation. */
static const char *event_of(const json_t *record)
{
    if (has_text(record, "kind", "timer") &&
        has_text(record, "reason", "step")) {
        return "settled";
    }
    return has_text(record, "outcome", "replaced") &&
                   has_text(record, "reason", "operator")
               ? "moved"
               : text_of(record, "outcome");
}

static void add_details(json_t *record)
{
    struct buf details = {0};
    if (is_step(record)) {
        history_add_detail(&details, record, "dedup-id ", "dedup_id");
    }
    if (has_text(record, "outcome", "refused")) {
        history_add_reason(&details, record);
        history_add_detail(&details, record, "by ", "caller");
    } else if (json_object_get(record, "caller") != NULL) {
        history_add_detail(&details, record, "by ", "caller");
    } else if (has_text(record, "reason", "operator")) {
        buf_add_str(&details, "through the HTTP API");
    } else if (!has_text(record, "event", "settled")) {
        history_add_reason(&details, record);
    }
    history_add_detail(&details, record, "", "error");
    if (has_text(record, "outcome", "scheduled") ||
        has_text(record, "outcome", "replaced")) {
        history_add_detail(&details, record, "due ", "due_at");
    }
    history_add_detail(&details, record, "by ", "clientid");
    if (has_text(record, "kind", "timer") &&
        json_object_get(record, "owner") != NULL) {
        char *owner = owner_of_record(record);
        buf_printf(&details, "%sowner %s", details.len > 0 ? ", " : "", owner);
        mem_free(owner);
    }
    if (details.len > 0) {
        json_object_set_new(record, "details", json_bytes(buf_bytes(&details)));
    }
    buf_close(&details);
}

static void print_story(json_t *records, bool more)
{
    static const struct column columns[] = {
        {"TIME", "ended_at"}, {"EVENT", "event"},       {"TOPIC", "topic"},
        {"QUEUE", "group"},   {"CONSUMER", "consumer"}, {"ATTEMPT", "attempt"},
        {"MSGID", "msgid"},   {"DETAILS", "details"}};
    size_t count = json_array_size(records);
    if (count == 0 && !more) {
        (void)puts("No records have this name. They are kept for up to 7 days, "
                   "unless delayed_history is off.");
        return;
    }
    for (size_t i = 0; i < count; i++) {
        add_details(json_array_get(records, i));
    }
    table_print(stdout, records, columns, COUNT(columns));
    (void)fflush(stdout);
    const json_t *last = json_array_get(records, count - 1);
    if (more) {
        (void)fputs("Later records may follow; raise --limit.\n", stderr);
    } else if (has_text(last, "event", "settled") ||
               has_text(last, "event", "fired")) {
        (void)fputs("No attempt at its job is recorded. The job may be waiting "
                    "or running, no queue may have stored it, or its records "
                    "may have been deleted.\n",
                    stderr);
    }
}

int timeouts_history(const struct control *c)
{
    const char *owner = NULL;
    json_t *records = json_array();
    bool more = false;
    int rc = select_owner(c, &owner);
    rc = rc == DONE ? read_story(c, owner, records, &more) : rc;
    if (owner != NULL) {
        keep_owner(records, owner);
    }
    for (size_t i = 0; i < json_array_size(records); i++) {
        json_t *record = json_array_get(records, i);
        json_object_set_new(record, "event", json_string(event_of(record)));
    }
    if (rc == DONE && c->json) {
        history_print_json(records, more);
    } else if (rc == DONE) {
        print_story(records, more);
    }
    json_decref(records);
    return rc;
}
