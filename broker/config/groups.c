/* shared_group SUBSCRIPTION [WORD=VALUE ...]: policies of shared groups. */
#include "broker/config/parser.h"

#include "base/mem.h"
#include "broker/mqtt/share.h"
#include "broker/mqtt/share_order.h"
#include "broker/mqtt/share_rate.h"

#include <string.h>

static bool is_there(const struct config *c, struct bytes setting)
{
    for (size_t i = 0; i < c->group_count; i++) {
        if (bytes_equal_str(setting, c->groups[i].setting)) {
            return true;
        }
    }
    return false;
}

static char *text_of(const struct buf *b)
{
    return mem_strndup((const char *)b->data, b->len);
}

void config_take_shared_group(struct config_parser *p, char **words, size_t n)
{
    struct config *c = p->config;
    size_t len = strcspn(words[0], CONFIG_BLANKS);
    struct bytes subscription = bytes_of(words[0], len);
    char error[256];
    struct buf setting = {0};
    struct buf value = {0};
    if (share_setting_name(&setting, subscription) != 0) {
        words[0][len] = '\0';
        config_complain(p,
                        "shared_group must start with $share, $share/NAME, "
                        "$share/NAME/FILTER or $queue/FILTER, not '%s'",
                        config_show(p, words[0]));
    } else if (is_there(c, buf_bytes(&setting))) {
        config_complain(
            p, "shared_group: this subscription is already configured");
    } else if (share_setting_value(&value, subscription,
                                   bytes_str(words[0] + len), error) != 0) {
        config_complain(p, "%s",
                        p->expanded ? "shared_group has an invalid setting"
                                    : error);
    } else if (value.len == 0) {
        config_complain(p, "shared_group requires at least one KEY=VALUE "
                           "setting after the subscription");
    } else {
        struct share_policy policy = share_policy_default();
        (void)share_policy_apply(&policy, buf_bytes(&value), error);
        if (share_order_is_loose(&policy)) {
            config_warn(p, SHARE_ORDER_WARNING);
        }
        policy.sink = strstr(words[0], "$share/$sink.") == words[0];
        if (share_rate_is_loose(&policy)) {
            config_warn(p, SHARE_RATE_WARNING);
        }
        c->groups = mem_grow(c->groups, &c->group_cap, c->group_count + 1,
                             sizeof(*c->groups));
        c->groups[c->group_count++] = (struct config_group){
            .setting = text_of(&setting), .value = text_of(&value)};
    }
    buf_close(&setting);
    buf_close(&value);
}
