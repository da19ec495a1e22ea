/* The stored policies of shared groups, with or without a group.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_MESSAGES_POLICIES_H
#define ADMIN_HTTP_MESSAGES_POLICIES_H

#include "admin/http/messages/group_row.h"
#include "base/bytes.h"

struct request;

void api_policies_list(struct request *q);
/* The effective policy of a scope, also with the words of ?setting=. */
void api_policies_get(struct request *q);
/* Answers a dry run of these valid words, for the scope in the path. */
void policies_preview(struct request *q, struct bytes words);

/* Appends the words that store `policy` for `scope`. They declare a single
 * group, unless the policy has `declared`. False after answering 400. */
bool policies_encode(struct request *q, struct buf *out, struct bytes scope,
                     const json_t *policy);
/* Likewise for the `stored` words with the changes in the request's body, where
 * null removes a keyword. It adds `declared` only if `may_declare`. A stored
 * `paused` is left out, because SHARE_EDIT_SET keeps it. */
bool policies_merge(struct request *q, struct buf *out, struct bytes stored,
                    bool may_declare);

/* The default policy, changed by valid `words`, into which it points. */
struct share_policy policies_parse(struct bytes words);
/* Warns of side effects of replacing the `stored` words. `group` is NULL if the
 * scope is not an existing group. */
void policies_warn_of_change(struct request *q, const struct group_row *group,
                             struct bytes stored, struct bytes words);

#endif
