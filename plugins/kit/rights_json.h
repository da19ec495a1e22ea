/* Converts authorization rules between JSON and their packed form (rights.h).
 * Owner: any thread. */
#ifndef PLUGINS_KIT_RIGHTS_JSON_H
#define PLUGINS_KIT_RIGHTS_JSON_H

#include "plugins/kit/rights.h"

#include <jansson.h>

#define RIGHTS_ERROR_SIZE   256u
#define RIGHTS_NAME_MAX     1024u /* bytes of a username or clientid value */
#define RIGHTS_NETWORKS_MAX 256u  /* addresses and networks of one rule */

/* Appends the packed rules. On failure returns false and writes a message that
 * names the rule and the field to `error` (RIGHTS_ERROR_SIZE bytes of UTF-8).
 *
 * An unknown field that looks like a condition (zone, listener, a misspelled
 * username_re) is an error. Other unknown fields, such as id or comment, are
 * ignored. A null field counts as absent. "topics" becomes one rule per topic.
 *
 * With `names`, placeholders and conditions are resolved now, for that client;
 * see rights_add(). With NULL they are resolved by rights_judge(). */
bool rights_parse(struct buf *out, const json_t *acl,
                  const struct rights_names *names, char *error);

/* Returns the packed rules as a JSON array. */
json_t *rights_unpack(struct bytes packed);

#endif
