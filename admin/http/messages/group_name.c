#include "admin/http/messages/group_name.h"

#include "broker/mqtt/topic.h"

bool group_name_is_valid(const struct request *q)
{
    struct topic_filter parsed;
    return topic_filter_parse(&parsed, request_parameter(q, 0)) == 0 &&
           parsed.group.len > 0;
}

bool group_name_parse(struct request *q, struct bytes *name)
{
    *name = request_parameter(q, 0);
    if (group_name_is_valid(q)) {
        return true;
    }
    request_error(q, 400, "BAD_REQUEST",
                  "invalid group \"%s\": use $share/NAME/FILTER or "
                  "$queue/FILTER",
                  BYTES_TEXT(*name));
    return false;
}
