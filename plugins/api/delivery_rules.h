/* Deny rules of a plugin that is not asked on delivery. The connection keeps
 * them, so a delivery waits for no server and depends on no cache. Only the
 * shipped plugins can use this: it is not part of the plugin interface. */
#ifndef PLUGINS_API_DELIVERY_RULES_H
#define PLUGINS_API_DELIVERY_RULES_H

#include "base/bytes.h"
#include "plugins/api/avocet_plugin.h"

/* In avocet_plugin.flags: authorise() also gets DELIVERY_RULES_ACTION. */
#define DELIVERY_RULES_PLUGIN_FLAG (UINT64_C(1) << 62U)
/* In avocet_act.action, without a topic. The plugin calls host->answer() with
 * AVOCET_ALLOW and the client's rules in avocet_result.data, packed as in
 * plugins/kit/rights.h. The result is AVOCET_IGNORE if no rule denies. */
#define DELIVERY_RULES_ACTION 0x101U
/* In avocet_act.flags, with AVOCET_DELIVER: those rules deny the message. The
 * host applies that at the plugin's place in the order. */
#define DELIVERY_RULES_ACT_DENIED (UINT64_C(1) << 61U)

/* Is the first matching rule one that denies? Pure. */
bool delivery_rules_deny(struct bytes rules, const struct avocet_client *client,
                         const struct avocet_act *act);

#endif
