/* POST /bridges/resume. */
#include "admin/http/core/records.h"
#include "admin/http/sinks/handlers.h"
#include "plugins/api/bridge_node.h"

static void resume_if_paused(struct request *q, struct job *j)
{
    if (setting_only((const struct setting_rows *)j).len == 0) {
        request_no_content(q);
        return;
    }
    setting_set(q, bytes_str(BRIDGE_PAUSED_SETTING), bytes_str(""),
                record_changed);
}

void api_bridges_resume(struct request *q)
{
    settings_read(q->http, q, bytes_str(""), bytes_str(BRIDGE_PAUSED_SETTING),
                  resume_if_paused);
}
