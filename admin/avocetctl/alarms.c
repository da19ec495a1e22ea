#include "admin/avocetctl/alarms.h"

#include "base/mem.h"
#include "base/text.h"

static void prepare(json_t *row)
{
    size_t nodes = json_array_size(json_object_get(row, "nodes"));
    if (nodes > 1) {
        json_object_set_new(row, "node", json_sprintf("%zu nodes", nodes));
    }
    json_object_set(row, "message", json_object_get(row, "summary"));
}

static void print_indented(int indent, struct bytes text)
{
    if (text.len > 0) {
        struct buf safe = {0};
        text_escape(&safe, text);
        printf("%*s%.*s\n", indent, "", (int)safe.len, (const char *)safe.data);
        buf_close(&safe);
    }
}

/* Each command gets its own line, so that it is easy to copy. */
static void print_remedy(const json_t *row)
{
    const char *rest = json_string_value(json_object_get(row, "remedy"));
    const json_t *commands = json_object_get(row, "commands");
    const char *tenant = json_string_value(json_object_get(row, "tenant"));
    if (tenant != NULL) {
        printf("  tenant:");
        print_indented(1, bytes_str(tenant));
    }
    if (rest == NULL) {
        return;
    }
    for (size_t i = 0; i < json_array_size(commands); i++) {
        const char *command = json_string_value(json_array_get(commands, i));
        const char *at = command != NULL ? strstr(rest, command) : NULL;
        if (at != NULL && at > rest) {
            print_indented(2, bytes_of(rest, (size_t)(at - rest) - 1));
            print_indented(4, bytes_str(command));
            rest = at + strlen(command);
            rest += strspn(rest, "; ");
        }
    }
    print_indented(2, bytes_str(rest));
}

void alarms_print(json_t *rows, bool with_remedies)
{
    static const struct column columns[] = {
        {"ALARM", "name"},        {"NODE", "node"},
        {"SINCE", "activate_at"}, {"ENDED", "deactivate_at"},
        {"SEVERITY", "severity"}, {"MESSAGE", "message"}};
    for (size_t i = 0; i < json_array_size(rows); i++) {
        prepare(json_array_get(rows, i));
    }
    table_print_with_notes(stdout, rows, columns, COUNT(columns),
                           with_remedies ? print_remedy : NULL);
}

int alarms_list(const struct control *c)
{
    char *given = control_list_path(c, "/alarms");
    if (given == NULL) {
        return control_usage("a filter must have the form NAME=VALUE");
    }
    bool as_given = c->json || strstr(given, "&merged=") != NULL;
    char *path = mem_printf("%s%s", given, as_given ? "" : "&merged=true");
    struct api_reply reply;
    int rc = control_call(c, "GET", path, NULL, &reply);
    if (rc == DONE && c->json) {
        control_print_json(reply.body);
    } else if (rc == DONE) {
        alarms_print(json_object_get(reply.body, "data"), true);
        control_print_more(json_object_get(reply.body, "meta"));
    }
    api_reply_close(&reply);
    mem_free(path);
    mem_free(given);
    return rc;
}
