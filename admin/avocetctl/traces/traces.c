#include "admin/avocetctl/traces/traces.h"

#include "admin/avocetctl/format.h"
#include "admin/avocetctl/values.h"
#include "admin/json/reply.h"
#include "base/clock.h"
#include "base/mem.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#define POLL_MS     100
#define START_MS    10000U
#define PIECE_BYTES 262144U /* per request; far more than one line */

int traces_list(const struct control *c)
{
    static const struct column columns[] = {
        {"TRACE", "name"},  {"STATUS", "status"},      {"CLIENTID", "clientid"},
        {"TOPIC", "topic"}, {"ADDRESS", "ip_address"}, {"START", "start_at"},
        {"END", "end_at"}};
    return control_get_rows(c, "/trace", columns, COUNT(columns));
}

int traces_stop(const struct control *c)
{
    return control_call_named(c, "PUT", "/trace/", "/stop");
}

int traces_remove(const struct control *c)
{
    return control_call_named(c, "DELETE", "/trace/", "");
}

/* ---- the nodes that have a log */

struct coverage {
    struct api_reply cluster, traces;
    const json_t *members;
    const json_t *sizes; /* of the logs, by node name */
};

static const char *name_of(const json_t *member)
{
    const char *name = json_string_value(json_object_get(member, "node"));
    return name != NULL ? name : "";
}

/* For the trace in the first word. Close `out` after a failure too. */
static int coverage_read(const struct control *c, struct coverage *out)
{
    *out = (struct coverage){0};
    int rc = control_call(c, "GET", "/trace", NULL, &out->traces);
    if (rc == DONE) {
        rc = control_call(c, "GET", "/cluster", NULL, &out->cluster);
    }
    if (rc != DONE) {
        return rc;
    }
    out->members = json_object_get(out->cluster.body, "members");
    for (size_t i = 0; i < json_array_size(out->traces.body); i++) {
        const json_t *trace = json_array_get(out->traces.body, i);
        if (bytes_equal_str(json_get_bytes(trace, "name"), c->words[0])) {
            out->sizes = json_object_get(trace, "log_size");
            return DONE;
        }
    }
    return control_error("trace '%s' not found", c->words[0]);
}

static void coverage_close(struct coverage *coverage)
{
    api_reply_close(&coverage->cluster);
    api_reply_close(&coverage->traces);
}

static bool has_log(const struct coverage *coverage, const json_t *member)
{
    return json_object_get(coverage->sizes, name_of(member)) != NULL;
}

/* ---- start */

/* A live member without a log, or NULL. */
static const json_t *find_idle(const struct coverage *coverage)
{
    for (size_t i = 0; i < json_array_size(coverage->members); i++) {
        const json_t *member = json_array_get(coverage->members, i);
        if (json_is_true(json_object_get(member, "live")) &&
            !has_log(coverage, member)) {
            return member;
        }
    }
    return NULL;
}

static int await_recording(const struct control *c)
{
    const struct timespec pause = {.tv_nsec = POLL_MS * 1000000L};
    uint64_t deadline_ms = clock_mono_ms() + START_MS;
    for (;;) {
        struct coverage coverage;
        int rc = coverage_read(c, &coverage);
        const json_t *idle = rc == DONE ? find_idle(&coverage) : NULL;
        bool waits = idle != NULL && clock_mono_ms() < deadline_ms;
        if (idle != NULL && !waits) {
            (void)control_error("warning: node %s is not recording yet",
                                name_of(idle));
        }
        coverage_close(&coverage);
        if (!waits) {
            return rc;
        }
        (void)nanosleep(&pause, NULL);
    }
}

int traces_start(const struct control *c)
{
    struct word what;
    json_t *body = values_object(c->words + 1, 1, "clientid topic ip_address");
    if (body == NULL || !word_split(c->words[1], &what)) {
        json_decref(body);
        return USAGE;
    }
    json_object_set_new(body, "name", json_string(c->words[0]));
    json_object_set_new(body, "type",
                        json_stringn((const char *)what.name.p, what.name.len));
    int rc = control_change(c, "POST", "/trace", body);
    return rc == DONE ? await_recording(c) : rc;
}

/* ---- show */

struct node_log {
    const char *node;
    struct buf text; /* whole lines, each of which starts with its time */
    size_t printed;  /* bytes */
};

/* Appends the whole lines of one response. A piece can end within a character,
 * so the next request repeats the incomplete line. */
static int read_piece(const struct control *c, struct node_log *log)
{
    struct api_reply r;
    char *query = mem_printf("/log?bytes=%u&position=%zu&node=", PIECE_BYTES,
                             log->text.len);
    char *after = control_path(query, log->node, "");
    char *path = control_path("/trace/", c->words[0], after);
    int rc = control_call(c, "GET", path, NULL, &r);
    struct bytes lines = json_get_bytes(r.body, "items");
    while (lines.len > 0 && lines.p[lines.len - 1] != '\n') {
        lines.len--;
    }
    buf_add(&log->text, lines.p, lines.len);
    const json_t *meta = json_object_get(r.body, "meta");
    if (lines.len == 0 && json_is_true(json_object_get(meta, "truncated"))) {
        (void)control_error("warning: the log of node %s is full, so later "
                            "packets are missing",
                            log->node);
    }
    api_reply_close(&r);
    mem_free(path);
    mem_free(after);
    mem_free(query);
    return rc;
}

static int read_log(const struct control *c, const struct coverage *coverage,
                    const json_t *member, struct node_log *log)
{
    log->node = name_of(member);
    if (!has_log(coverage, member)) {
        (void)control_error("warning: node %s has no log of this trace: it is "
                            "down, or has not recorded since it started",
                            log->node);
        return DONE;
    }
    size_t before;
    int rc;
    do {
        before = log->text.len;
        rc = read_piece(c, log);
    } while (rc == DONE && log->text.len > before);
    return rc;
}

/* The part of `text` before the first `end`, or all of it. */
static struct bytes up_to(struct bytes text, char end)
{
    const uint8_t *found = memchr(text.p, end, text.len);
    return found != NULL ? bytes_of(text.p, (size_t)(found - text.p)) : text;
}

static struct bytes next_line(const struct node_log *log)
{
    return up_to(
        bytes_of(log->text.data + log->printed, log->text.len - log->printed),
        '\n');
}

/* RFC 3339 times in UTC sort as text. */
static bool is_earlier(struct bytes line, struct bytes other)
{
    return memcmp(line.p, other.p,
                  line.len < other.len ? line.len : other.len) < 0;
}

/* The log with the earliest line to print, or NULL. */
static struct node_log *find_earliest(struct node_log *logs, size_t count)
{
    struct node_log *first = NULL;
    for (struct node_log *log = logs; log < logs + count; log++) {
        if (log->printed < log->text.len &&
            (first == NULL || is_earlier(next_line(log), next_line(first)))) {
            first = log;
        }
    }
    return first;
}

static void print_merged(struct node_log *logs, size_t count)
{
    struct buf shown = {0};
    struct node_log *log;
    while ((log = find_earliest(logs, count)) != NULL) {
        struct bytes line = next_line(log);
        struct bytes time = up_to(line, ' ');
        buf_clear(&shown);
        format_escaped(&shown, time);
        buf_add_u8(&shown, ' ');
        format_escaped(&shown, bytes_str(log->node));
        format_escaped(&shown,
                       bytes_of(line.p + time.len, line.len - time.len));
        buf_add_u8(&shown, '\n');
        (void)fwrite(shown.data, 1, shown.len, stdout);
        log->printed += line.len + 1;
    }
    buf_close(&shown);
}

/* Prints what it could read, even if a node has failed. `only` may be NULL. */
static int show(const struct control *c, const struct coverage *coverage,
                const json_t *only)
{
    size_t count = json_array_size(coverage->members);
    struct node_log *logs = mem_zalloc(count + 1, sizeof *logs);
    int rc = DONE;
    for (size_t i = 0; i < count; i++) {
        const json_t *member = json_array_get(coverage->members, i);
        if (only == NULL || member == only) {
            int node_rc = read_log(c, coverage, member, &logs[i]);
            rc = rc != DONE ? rc : node_rc;
        }
    }
    print_merged(logs, count);
    for (size_t i = 0; i < count; i++) {
        buf_close(&logs[i].text);
    }
    mem_free(logs);
    return rc;
}

int traces_show(const struct control *c)
{
    struct coverage coverage;
    const json_t *only = NULL;
    int rc = coverage_read(c, &coverage);
    if (rc == DONE && c->count > 1) {
        only = control_find_member(coverage.cluster.body, c->words[1]);
        rc = only != NULL ? DONE : FAILED;
    }
    if (rc == DONE) {
        rc = show(c, &coverage, only);
    }
    coverage_close(&coverage);
    return rc;
}
