/* The check of a shared subscription's whole form, such as $queue/jobs. Only
 * the shipped plugins can ask for it: it is not part of the plugin interface.
 */
#ifndef PLUGINS_API_GROUP_RULES_H
#define PLUGINS_API_GROUP_RULES_H

#include <stdint.h>

/* In avocet_plugin.flags: authorise() also gets GROUP_RULES_ACTION. */
#define GROUP_RULES_PLUGIN_FLAG (UINT64_C(1) << 63U)
/* In avocet_act.action. The topic has the group's prefix. The plugin answers at
 * once. AVOCET_ALLOW only ends this check, and grants nothing. */
#define GROUP_RULES_ACTION 0x100U
/* In avocet_act.flags, with GROUP_RULES_ACTION: the result is AVOCET_ALLOW for
 * a superuser or an allow rule that names the group, and else AVOCET_IGNORE. */
#define GROUP_RULES_ACT_NAMED (UINT64_C(1) << 63U)
/* In avocet_act.flags, with AVOCET_SUBSCRIBE: it is a shared subscription. */
#define GROUP_RULES_ACT_SHARED (UINT64_C(1) << 62U)

#endif
