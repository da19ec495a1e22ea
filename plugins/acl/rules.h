/* Mosquitto's ACL file: who may read and write which topics.
 *
 *     topic [read|write|readwrite|deny] FILTER     anonymous clients
 *     user NAME
 *     topic …                                      that user
 *     pattern [read|write|readwrite|deny] FILTER   everybody; %c and %u stand
 *                                                  for client id, user name
 *
 * A client's own lines are looked at first, then the patterns; in each of the
 * two a deny that matches decides before anything that allows. What nothing
 * allows is denied.
 *
 * All lines are in one tree of levels (users' trees hang side by side), so a
 * decision costs a few hash lookups per level, however many lines there are.
 * Pure and immutable once made. Owner: any thread. Limits:
 * RULES_LEVELS_MAX levels of a filter. */
#ifndef PLUGINS_ACL_RULES_H
#define PLUGINS_ACL_RULES_H

#include "base/bytes.h"
#include "plugins/kit/lines.h"

#define RULES_LEVELS_MAX 200u

struct rules;

enum rules_access { RULES_READ = 1, RULES_WRITE = 2 };

/* Takes all lines, or none: ERR_SYNTAX with a sentence in error. */
int rules_create(struct rules **out, struct lines *lines, char *error,
                 size_t error_size);
void rules_destroy(struct rules *r); /* accepts NULL */

/* The line without its trailing comment. A '#' that is, or might be meant as,
 * the filter or part of a user name does not start one. */
struct bytes rules_cut_comment(struct bytes line);

/* May this client (username empty: anonymous) read or write the topic? */
bool rules_allow(const struct rules *r, struct bytes client_id,
                 struct bytes username, enum rules_access access,
                 struct bytes topic);
/* May it read at least one topic that the filter matches? This and
 * rules_name_group() are linear in the client's lines and the patterns. */
bool rules_allow_some(const struct rules *r, struct bytes client_id,
                      struct bytes username, struct bytes filter);
/* These two take a shared subscription with its prefix. Does a deny line decide
 * it? */
bool rules_deny(const struct rules *r, struct bytes client_id,
                struct bytes username, struct bytes subscription);
/* Does a line that allows reading name it? See rights_names_group(). */
bool rules_name_group(const struct rules *r, struct bytes client_id,
                      struct bytes username, struct bytes subscription);

#endif
