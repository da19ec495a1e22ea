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
/* In avocet_act.flags, with AVOCET_DELIVER: the result of delivery_rules_deny()
 * is the 16 bits from this one on. The host denies the message at that plugin's
 * place in the order. */
#define DELIVERY_RULES_ACT_SHIFT 40U

/* `rules` are those of all plugins, as the host has collected them. Each plugin
 * has its rank among those with rules (16 bits, from 1), and a blob. Returns
 * the first rank whose first matching rule denies, or 0. Pure. */
uint16_t delivery_rules_deny(struct bytes rules,
                             const struct avocet_client *client,
                             const struct avocet_act *act);

#endif
