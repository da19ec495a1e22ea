#include "admin/avocetctl/deletion.h"

#include "base/mem.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* A script that was started on a terminal inherits it, and must not be asked.
 * Only an interactive shell makes each command the leader of its own job. */
static bool is_typed(void)
{
    pid_t job = tcgetpgrp(STDIN_FILENO);
    return isatty(STDIN_FILENO) == 1 && (job <= 0 || job == getpid());
}

int deletion_ask(void)
{
    char answer[8] = "";
    (void)fputs("Continue? Type yes: ", stderr);
    bool confirmed = fgets(answer, sizeof answer, stdin) != NULL &&
                     strcmp(answer, "yes\n") == 0;
    return confirmed ? DONE : control_error("nothing was deleted");
}

int deletion_run(const struct control *c, deletion_count_fn *count,
                 int (*run)(const struct control *c))
{
    json_int_t found = 0;
    int rc = c->dry_run || (!c->yes && is_typed()) ? count(c, &found) : DONE;
    if (rc == DONE && c->dry_run) {
        printf(c->json ? "{\"would_delete\": %lld}\n" : "would delete: %lld\n",
               (long long)found);
        return DONE;
    }
    if (rc == DONE && found > 0) {
        (void)control_error("this deletes %lld message%s, and any that arrive "
                            "until you confirm",
                            (long long)found, found == 1 ? "" : "s");
        rc = deletion_ask();
    }
    return rc == DONE ? run(c) : rc;
}

int deletion_count_rows(const struct control *c, const char *path,
                        json_int_t *count)
{
    char *next = mem_printf("%s&limit=10000", path);
    int rc = DONE;
    for (unsigned page = 2; next != NULL; page++) {
        struct api_reply r;
        rc = control_call(c, "GET", next, NULL, &r);
        const json_t *meta = json_object_get(r.body, "meta");
        const char *cursor = json_string_value(json_object_get(meta, "cursor"));
        *count += (json_int_t)json_array_size(json_object_get(r.body, "data"));
        mem_free(next);
        next = NULL;
        if (cursor != NULL) {
            next = mem_printf("%s&limit=10000&cursor=%s", path, cursor);
        } else if (json_is_true(json_object_get(meta, "hasnext"))) {
            next = mem_printf("%s&limit=10000&page=%u", path, page);
        }
        api_reply_close(&r);
    }
    return rc;
}

int deletion_count_retained(const struct control *c, json_int_t *count)
{
    char *path =
        control_path("/mqtt/retainer/messages?topic=", c->words[0], "");
    int rc = deletion_count_rows(c, path, count);
    mem_free(path);
    return rc;
}

/* The field is in the object itself, or in its "status". */
static int add_field(const struct control *c, const char *collection,
                     const char *field, json_int_t *count)
{
    struct api_reply r;
    char *path = control_path(collection, c->words[0], "");
    int rc = control_call(c, "GET", path, NULL, &r);
    const json_t *status = json_object_get(r.body, "status");
    *count += json_integer_value(
        json_object_get(json_is_object(status) ? status : r.body, field));
    api_reply_close(&r);
    mem_free(path);
    return rc;
}

int deletion_count_waiting(const struct control *c, json_int_t *count)
{
    return add_field(c, "/shared_groups/", "depth", count);
}

int deletion_count_session(const struct control *c, json_int_t *count)
{
    int rc = add_field(c, "/clients/", "mqueue_len", count);
    return rc == DONE ? add_field(c, "/clients/", "inflight_cnt", count) : rc;
}

int deletion_count_stream(const struct control *c, json_int_t *count)
{
    return add_field(c, "/stream/", "messages", count);
}
