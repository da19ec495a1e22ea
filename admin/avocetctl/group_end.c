#include "admin/avocetctl/group_end.h"

#include "admin/avocetctl/deletion.h"
#include "base/mem.h"

#include <stdio.h>

static int call(const struct control *c, bool dry_run, struct api_reply *out)
{
    bool moves = c->count > 1;
    json_t *body = moves ? json_pack("{s:s}", "to", c->words[1]) : NULL;
    char *tail =
        mem_printf("/%s?discard=%s&dry_run=%s%s", moves ? "move" : "delete",
                   c->discard ? "true" : "false", dry_run ? "true" : "false",
                   c->undeclare ? "&undeclare=true" : "");
    char *path = control_path("/shared_groups/", c->words[0], tail);
    int rc = control_call(c, "POST", path, body, out);
    mem_free(path);
    mem_free(tail);
    return rc;
}

static json_int_t number(const json_t *answer, const char *field)
{
    return json_integer_value(json_object_get(answer, field));
}

static void print_outcome(const struct control *c, const json_t *answer)
{
    static const struct {
        const char *field, *label;
    } counts[] = {
        {"moved", "moved"},
        {"copies", "copies dropped"},
        {"dead_letters", "dead letters"},
        {"discarded", "discarded"},
        {"unknown", "not counted in time"},
    };
    for (size_t i = 0; i < COUNT(counts); i++) {
        json_int_t count = number(answer, counts[i].field);
        if (count > 0) {
            printf("%s: %" JSON_INTEGER_FORMAT "\n", counts[i].label, count);
        }
    }
    if (c->dry_run) {
        (void)puts("dry run: the group would be deleted; nothing was changed");
    } else if (json_is_true(json_object_get(answer, "pending"))) {
        (void)puts("the cluster continues in the background; 'avocetctl queues "
                   "list' shows the group until it is empty");
    } else {
        (void)puts("the group is deleted");
    }
}

static int run(const struct control *c)
{
    struct api_reply r;
    int rc = call(c, c->dry_run, &r);
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE) {
        print_outcome(c, r.body);
    }
    api_reply_close(&r);
    return rc;
}

static int count_deleted(const struct control *c, json_int_t *count)
{
    struct api_reply r;
    int rc = call(c, true, &r);
    *count += number(r.body, "discarded") + number(r.body, "unknown");
    api_reply_close(&r);
    return rc;
}

int group_end_run(const struct control *c)
{
    return c->discard && !c->dry_run ? deletion_run(c, count_deleted, run)
                                     : run(c);
}
