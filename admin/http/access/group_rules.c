#include "admin/http/access/group_rules.h"

#include "admin/http/core/context.h"
#include "plugins/kit/rights.h"

#include <string.h>

static void warn_once(struct request *q, bool *warned, const struct right *rule,
                      const char *text)
{
    if (!*warned) {
        *warned = true;
        request_warn(q, "the rule for \"%s\" %s", BYTES_TEXT(rule->filter),
                     text);
    }
}

/* "$share/jobs" names a group, but no filter, so it matches no subscription. */
static bool lacks_filter(struct bytes filter)
{
    const size_t prefix = strlen("$share/");
    return filter.len >= prefix && memcmp(filter.p, "$share/", prefix) == 0 &&
           !bytes_equal_str(filter, "$share/#") &&
           memchr(filter.p + prefix, '/', filter.len - prefix) == NULL;
}

void group_rules_prepare(struct request *q, struct buf *packed,
                         struct group_rule_warnings *warned)
{
    struct reader in;
    struct right rule;
    bool valid = rights_open(&in, buf_bytes(packed));
    while (valid && rights_next(&in, &rule)) {
        if (!rights_has_group_prefix(&rule)) {
            continue;
        }
        if ((rule.flags & RIGHT_SUBSCRIBE) == 0) {
            warn_once(q, &warned->publish, &rule,
                      "has no effect: clients publish to a topic without "
                      "$share/NAME/ or $queue/, so remove that prefix");
        } else if (lacks_filter(rule.filter)) {
            warn_once(q, &warned->no_filter, &rule,
                      "has no effect: write $share/NAME/FILTER, with + as the "
                      "NAME for every group");
        } else if ((rule.flags & RIGHT_ALLOW) != 0) {
            warn_once(q, &warned->allow, &rule,
                      "grants nothing alone: a rule must also allow the filter "
                      "without $share/NAME/ or $queue/");
        }
    }
}
