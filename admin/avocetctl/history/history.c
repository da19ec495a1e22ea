#include "admin/avocetctl/history/history.h"

#include "admin/avocetctl/values.h"
#include "admin/json/reply.h"
#include "base/clock.h"
#include "base/mem.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* ---- the query; these functions print a usage error before returning false */

static void add_parameter(struct buf *query, struct bytes name,
                          const char *value)
{
    if (value != NULL) {
        buf_add_u8(query, '&');
        text_encode(query, name);
        buf_add_u8(query, '=');
        text_encode(query, bytes_str(value));
    }
}

/* Also accepts a time in the past, such as -15m. */
static bool add_time(struct buf *query, const char *option, const char *text)
{
    if (text == NULL) {
        return true;
    }
    uint64_t now_ms = clock_wall_ms();
    bool is_past = text[0] == '-';
    char *ahead = mem_printf("%s%s", is_past ? "+" : "", text + is_past);
    struct due_time time;
    bool valid = values_due_time(&time, option, ahead, now_ms);
    mem_free(ahead);
    if (valid && is_past) {
        (void)clock_rfc3339(now_ms - (time.unix_ms - now_ms), time.text);
    }
    if (valid) {
        add_parameter(query, bytes_str(option + strlen("--")), time.text);
    }
    return valid;
}

static bool add_words(struct buf *query, const struct control *c)
{
    int first = c->count > 0 && strchr(c->words[0], '=') == NULL ? 1 : 0;
    json_t *words =
        values_object(c->words + first, c->count - first, "group outcome");
    if (words == NULL) {
        return false;
    }
    add_parameter(query, bytes_str("msgid"), first == 1 ? c->words[0] : NULL);
    add_parameter(query, bytes_str("group"),
                  json_string_value(json_object_get(words, "group")));
    add_parameter(query, bytes_str("outcome"),
                  json_string_value(json_object_get(words, "outcome")));
    json_decref(words);
    return true;
}

bool history_parse_limit(const struct control *c, uint64_t *limit)
{
    if (c->limit != NULL &&
        (!text_number(bytes_str(c->limit), limit) || *limit == 0)) {
        (void)control_usage("--limit must be a positive number, not '%s'",
                            c->limit);
        return false;
    }
    return true;
}

static bool build_query(struct buf *query, uint64_t *limit,
                        const struct control *c)
{
    if (c->name_count > 1) {
        (void)control_usage("--name can be given only once");
        return false;
    }
    if (!history_parse_limit(c, limit)) {
        return false;
    }
    add_parameter(query, bytes_str("delayed_id"), c->names[0]);
    add_parameter(query, bytes_str("dedup_id"), c->dedup_id);
    add_parameter(query, bytes_str("topic"), c->topic);
    bool valid = add_words(query, c) && add_time(query, "--from", c->from) &&
                 add_time(query, "--to", c->to);
    buf_add_u8(query, 0);
    return valid;
}

/* ---- the records */

int history_fetch(const struct control *c, const char *query, uint64_t limit,
                  json_t *records, bool *more)
{
    char *cursor = mem_strdup("");
    int rc = DONE;
    *more = true;
    while (rc == DONE && *more && json_array_size(records) < limit) {
        uint64_t left = limit - json_array_size(records);
        char *path = mem_printf("/history?limit=%" PRIu64 "%s%s",
                                left < PAGE_LIMIT_MAX ? left : PAGE_LIMIT_MAX,
                                query, cursor);
        struct api_reply r;
        rc = control_call(c, "GET", path, NULL, &r);
        (void)json_array_extend(records, json_object_get(r.body, "data"));
        const char *next = json_string_value(
            json_object_get(json_object_get(r.body, "meta"), "cursor"));
        *more = next != NULL;
        mem_free(cursor);
        cursor = control_path("&cursor=", *more ? next : "", "");
        api_reply_close(&r);
        mem_free(path);
    }
    mem_free(cursor);
    return rc;
}

void history_add_detail(struct buf *details, const json_t *record,
                        const char *label, const char *name)
{
    const json_t *value = json_object_get(record, name);
    if (value == NULL) {
        return;
    }
    buf_printf(details, "%s%s", details->len > 0 ? ", " : "", label);
    if (json_is_integer(value)) {
        buf_printf(details, "%lld", (long long)json_integer_value(value));
    } else {
        buf_add(details, json_string_value(value), json_string_length(value));
    }
}

/* Spells out the reasons that a reader could misunderstand. */
void history_add_reason(struct buf *details, const json_t *record)
{
    static const struct {
        const char *reason, *text;
    } meanings[] = {
        {"step", "settled by a payment or another step"},
        {"late", "late: after the job was taken from this consumer"},
        {"revoked", "revoked: its owner was deleted"},
        {"filtered", "filtered by the sink's `where`"},
    };
    struct bytes reason = json_get_bytes(record, "reason");
    if (bytes_equal_str(json_get_bytes(record, "outcome"), "refused")) {
        history_add_detail(details, record,
                           "late payment: the time-out was already ", "reason");
        history_add_detail(details, record, "dedup-id ", "dedup_id");
        return;
    }
    for (size_t i = 0; i < sizeof meanings / sizeof *meanings; i++) {
        if (bytes_equal_str(reason, meanings[i].reason)) {
            buf_printf(details, "%s%s", details->len > 0 ? ", " : "",
                       meanings[i].text);
            return;
        }
    }
    history_add_detail(details, record, "", "reason");
}

/* The fields that only some outcomes have share one column. */
static void add_details(json_t *record)
{
    struct buf details = {0};
    if (json_is_true(json_object_get(record, "step"))) {
        buf_add_str(&details, "payment");
    }
    history_add_reason(&details, record);
    history_add_detail(&details, record, "", "error");
    history_add_detail(&details, record, "jobs: ", "count");
    history_add_detail(&details, record, "due ", "due_at");
    history_add_detail(&details, record, "by ", "clientid");
    history_add_detail(&details, record, "owner ", "owner");
    if (details.len > 0) {
        json_object_set_new(record, "details", json_bytes(buf_bytes(&details)));
    }
    buf_close(&details);
}

static void print_table(const struct control *c, json_t *records, bool more)
{
    const struct column columns[] = {
        {"TIME", "ended_at"},
        {"OUTCOME", "outcome"},
        /* The name is known if it was asked for. */
        c->name_count > 0 ? (struct column){"TOPIC", "topic"}
                          : (struct column){"NAME", "delayed_id"},
        {"GROUP", "group"},
        {"CONSUMER", "consumer"},
        {"ATTEMPT", "attempt"},
        {"MSGID", "msgid"},
        {"DETAILS", "details"}};
    if (json_array_size(records) == 0) {
        (void)puts("No records match. The history covers named delayed "
                   "messages, and groups with history=true, for up to 7 days.");
        (void)fputs("Records can be missing if max_queue_disk is small or "
                    "nearly used up.\n",
                    stderr);
        return;
    }
    for (size_t i = 0; i < json_array_size(records); i++) {
        add_details(json_array_get(records, i));
    }
    table_print(stdout, records, columns, COUNT(columns));
    if (more) {
        (void)fputs("Later records may follow; use --from, or raise --limit.\n",
                    stderr);
    }
}

void history_print_json(json_t *records, bool more)
{
    json_t *page =
        json_pack("{s:O,s:{s:b}}", "data", records, "meta", "hasnext", more);
    control_print_json(page);
    json_decref(page);
}

int ctl_history(const struct control *c)
{
    struct buf query = {0};
    uint64_t limit = PAGE_LIMIT_DEFAULT;
    json_t *records = json_array();
    bool more = false;
    int rc =
        build_query(&query, &limit, c)
            ? history_fetch(c, (const char *)query.data, limit, records, &more)
            : USAGE;
    if (rc == DONE && c->json) {
        history_print_json(records, more);
    } else if (rc == DONE) {
        print_table(c, records, more);
    }
    json_decref(records);
    buf_close(&query);
    return rc;
}
