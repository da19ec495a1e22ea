#include "admin/avocetctl/due_change.h"

#include "admin/avocetctl/deletion.h"
#include "admin/avocetctl/values.h"
#include "admin/json/reply.h"
#include "base/clock.h"
#include "base/units.h"

#include <strings.h>
#include <sys/param.h>

static const char *time_text(const json_t *object, const char *name,
                             char out[UNITS_TEXT_SIZE])
{
    uint64_t ms = 0;
    return json_get_time(object, name, &ms) && ms != 0
               ? units_format_time(ms, out)
               : "an unknown time";
}

/* The cluster's clock decides, and it may be ahead of this host's. */
static uint64_t latest_now_ms(const json_t *row)
{
    uint64_t due_ms = 0;
    (void)json_get_time(row, "expected_at", &due_ms);
    uint64_t left_ms = 1000 * (uint64_t)json_integer_value(
                                  json_object_get(row, "delayed_remaining"));
    uint64_t cluster_ms = due_ms > left_ms ? due_ms - left_ms : 0;
    uint64_t local_ms = clock_wall_ms();
    return MAX(cluster_ms, local_ms);
}

/* `row` is NULL if no message is pending. */
static int ask(const json_t *row, uint64_t due_ms, uint64_t now_ms)
{
    char date[UNITS_TEXT_SIZE];
    char ago[UNITS_TEXT_SIZE];
    char old[UNITS_TEXT_SIZE];
    (void)control_error(
        "%s was %s ago, so the message fires now%s%s; this cannot be undone",
        units_format_time(due_ms, date),
        units_format_duration((now_ms - due_ms) / 1000 * 1000, ago),
        row != NULL ? " instead of at " : "",
        row != NULL ? time_text(row, "expected_at", old) : "");
    return deletion_ask_or("nothing was changed");
}

int due_change_confirm(const struct control *c, const char *path,
                       const char *time, bool creates)
{
    struct due_time due;
    if (time[0] == '+' || strcasecmp(time, "now") == 0 ||
        !deletion_may_ask(c)) {
        return DONE;
    }
    if (!values_fire_time(&due, time, clock_wall_ms())) {
        return USAGE;
    }
    struct api_reply r;
    int rc = control_look(c, path, &r);
    const json_t *row = r.status == 200 ? r.body : NULL;
    uint64_t now_ms = latest_now_ms(row);
    if (rc == DONE && (row != NULL || creates) && due.unix_ms <= now_ms) {
        rc = ask(row, due.unix_ms, now_ms);
    }
    api_reply_close(&r);
    return rc;
}

void due_change_print(const struct control *c, const struct api_reply *r)
{
    char old[UNITS_TEXT_SIZE];
    char date[UNITS_TEXT_SIZE];
    json_t *due = json_object_get(r->headers, "due-at");
    bool fires = bytes_equal_str(json_get_bytes(r->headers, "due-now"), "true");
    if (c->json) {
        json_t *result =
            json_pack("{s:O?,s:O,s:b}", "previous_due_at",
                      json_object_get(r->headers, "previous-due-at"), "due_at",
                      due, "due_now", fires);
        control_print_json(result);
        json_decref(result);
    } else {
        (void)fprintf(stderr, "moved from %s to %s%s\n",
                      time_text(r->headers, "previous-due-at", old),
                      time_text(r->headers, "due-at", date),
                      fires ? ", so it fires now" : "");
        puts("done"); /* scripts compare the standard output with this word */
    }
}
