/* Rules about topics in EMQX's forms, packed: a token's, which come with a
 * login, and those that the cluster keeps. Pure.
 *
 *   {"pub": [FILTER, …], "sub": […], "all": […]}     what is allowed
 *   [{"permission": "allow" | "deny", "action": "publish" | "subscribe" |
 * "all", "topic": FILTER, "qos": 1 or [0, 1], "retain": true | false | "all"},
 * …] the first that fits counts
 *
 * In a filter ${clientid} and ${username}, and the levels %c and %u, stand for
 * the client's. "eq FILTER" is about a subscription to just this filter. */
#ifndef PLUGINS_KIT_RIGHTS_H
#define PLUGINS_KIT_RIGHTS_H

#include "base/bytes.h"
#include "plugins/api/avocet_plugin.h"

struct rights_names {
    struct bytes client_id, username;
};

/* AVOCET_ALLOW, DENY, or IGNORE where no rule fits (or nothing is packed).
 * `names`: of the client, for rules that were packed without; else NULL. A name
 * with '/', '+' or '#' gets nothing from a rule that allows, and one that
 * denies denies it everything; an empty name no rule is about. */
int rights_judge(struct bytes packed, const struct avocet_act *act,
                 const struct rights_names *names);

/* ---- one packed rule */
enum right_flags {
    RIGHT_ALLOW = 0x01,
    RIGHT_PUBLISH = 0x02,
    RIGHT_SUBSCRIBE = 0x04,
    RIGHT_EXACT = 0x08, /* "eq FILTER" */
    RIGHT_NAMED = 0x10, /* placeholders are still to be filled */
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
};

/* Before the first rule: no rules at all are something too. */
void rights_begin(struct buf *out);
/* Fills the filter's placeholders (`names` NULL: later) and appends the rule.
 * False when it is not understood, or denies somebody whose name cannot stand
 * in it. */
bool rights_add(struct buf *out, const struct right *rule,
                const struct rights_names *names);

/* Reads what is packed, from its beginning. False at the end, and when it is
 * damaged (in->failed). */
bool rights_open(struct reader *in, struct bytes packed);
bool rights_next(struct reader *in, struct right *out);

#endif
