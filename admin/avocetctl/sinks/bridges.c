#include "admin/avocetctl/sinks/bridges.h"

#include "base/mem.h"

int bridges_list(const struct control *c)
{
    static const struct column columns[] = {{"NAME", "name"},
                                            {"ADDRESS", "address"},
                                            {"STATE", "state"},
                                            {"BACKLOG", "backlog"},
                                            {"OUT/S", "rate_out"},
                                            {"IN/S", "rate_in"},
                                            {"DEAD LETTERS", "dead_letters"},
                                            {"BACKLOG IN", "incoming_backlog"},
                                            {"LAST ERROR", "last_error"}};
    return control_list(c, "/bridges", columns, COUNT(columns));
}

int bridges_delete(const struct control *c)
{
    if (c->count > 1 && c->discard) {
        return control_usage("--discard applies only to a whole bridge");
    }
    char *query = c->count > 1 ? control_path("?topic=", c->words[1], "")
                               : mem_strdup(c->discard ? "?discard=true" : "");
    int rc = control_call_named(c, "DELETE", "/bridges/", query);
    mem_free(query);
    return rc;
}

int bridges_resume(const struct control *c)
{
    return control_change(c, "POST", "/bridges/resume", NULL);
}
