/* Authorization rules in EMQX's forms, and their packed encoding. Rules come
 * from a token or from the cluster's user database. Owner: any thread.
 *
 * A list of rules, of which the first that matches decides:
 *
 *   [{"permission": "allow" | "deny",
 *     "action": "publish" | "subscribe" | "all",
 *     "topic": FILTER,
 *     "qos": 1 | [0, 1], "retain": true | false | "all",
 *     "username": NAME, "clientid": ID,
 *     "username_re": PATTERN, "clientid_re": PATTERN,
 *     "ipaddr": NETWORK | [NETWORK, ...]}, ...]
 *
 * or lists of allowed filters: {"pub": [FILTER, ...], "sub": [], "all": []}.
 *
 * In a filter, ${clientid} and ${username}, and the levels %c and %u, are
 * replaced by the client's names. "eq FILTER" matches only a subscription to
 * exactly that filter. See selector.h for the conditions on the client.
 *
 * A filter that begins with $share/ or $queue/ is about shared subscriptions.
 * Only such rules decide GROUP_RULES_ACTION (plugins/api/group_rules.h). */
#ifndef PLUGINS_KIT_RIGHTS_H
#define PLUGINS_KIT_RIGHTS_H

#include "base/bytes.h"
#include "plugins/api/avocet_plugin.h"

struct rights_names {
    struct bytes client_id, username;
    struct bytes address; /* without port; empty if unknown */
};

/* AVOCET_ALLOW, DENY, or IGNORE where no rule fits (or nothing is packed).
 * `names`: of the client, for rules that were packed without; else NULL. A name
 * with '/', '+' or '#' gets nothing from a rule that allows, and one that
 * denies denies it everything; an empty name no rule is about. */
int rights_judge(struct bytes packed, const struct avocet_act *act,
                 const struct rights_names *names);

/* Finds a deny rule that precedes the rule which decides a subscription, and
 * that matches some of its topics. Only a check of each delivery would enforce
 * it. Writes its filter to the empty buffer `out`, which otherwise stays empty.
 */
void rights_find_bypassed(struct buf *out, struct bytes packed,
                          const struct avocet_act *act,
                          const struct rights_names *names);

/* Returns the rules up to the last one that denies subscribers something, or
 * nothing if there is none. They deny the same deliveries as all rules. */
struct bytes rights_cut_after_denials(struct bytes packed);

/* ---- one packed rule */
enum right_flags {
    RIGHT_ALLOW = 0x01,
    RIGHT_PUBLISH = 0x02,
    RIGHT_SUBSCRIBE = 0x04,
    RIGHT_EXACT = 0x08, /* "eq FILTER" */
    RIGHT_NAMED = 0x10, /* placeholders are still to be filled */
    /* A deny rule with a group's prefix applies. Versions up to 0.6.0 store such
     * a rule without this flag, and ignore it. */
    RIGHT_BARS = 0x40,
};
/* Conditions: a bit for each QoS, and for a message retained or not. */
#define RIGHT_QOS(n)     (1u << (n))
#define RIGHT_QOS_ANY    0x07u
#define RIGHT_RETAIN_NOT 0x08u
#define RIGHT_RETAIN     0x10u
#define RIGHT_ANY        (RIGHT_QOS_ANY | RIGHT_RETAIN_NOT | RIGHT_RETAIN)

struct right {
    uint8_t flags, conditions;
    struct bytes filter;
    struct bytes selector; /* selector.h; empty: every client */
};

/* Before the first rule: no rules at all are something too. */
void rights_begin(struct buf *out);
/* Fills the filter's placeholders (`names` NULL: later) and appends the rule.
 * False when it is not understood, or denies somebody whose name cannot stand
 * in it. With `names`, a rule whose selector excludes the client is left out.
 */
bool rights_add(struct buf *out, const struct right *rule,
                const struct rights_names *names);
/* False if the filter has a ${...} other than ${clientid} and ${username}. */
bool rights_placeholders_valid(struct bytes filter);

/* Reads what is packed, from its beginning. False at the end, and when it is
 * damaged (in->failed). */
bool rights_open(struct reader *in, struct bytes packed);
bool rights_next(struct reader *in, struct right *out);

size_t rights_count(struct bytes packed);

/* Does the rule's filter begin with $share/ or $queue/? */
bool rights_has_group_prefix(const struct right *rule);
/* Does a rule's filter name this shared subscription? It must be equal, or
 * match it without a wildcard directly after $share/ or $queue/. */
bool rights_names_group(struct bytes filter, struct bytes subscription);
/* Does it deny subscriptions by such a filter, with or without RIGHT_BARS? */
bool rights_is_group_deny(const struct right *rule);
/* Is one of the rules such a deny rule without RIGHT_BARS? */
bool rights_has_inactive_deny(struct bytes packed);
/* Clears RIGHT_BARS in all rules. */
void rights_deactivate_group_denies(struct buf *packed);

#endif
