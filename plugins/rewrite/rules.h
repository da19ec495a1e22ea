/* Rules by which topics are rewritten, as EMQX has them: the first whose action
 * and source fit decides; if its pattern matches, its destination is the new
 * topic.
 *
 * Immutable: any thread may apply them. Limits: RULES_MAX; a topic that takes a
 * pattern too many steps is wrong. */
#ifndef PLUGINS_REWRITE_RULES_H
#define PLUGINS_REWRITE_RULES_H

#include "base/bytes.h"

#define RULES_MAX 32u

enum rules_action { RULES_PUBLISH = 1, RULES_SUBSCRIBE = 2 };

struct rules;

struct rules *rules_create(void);
void rules_destroy(struct rules *r); /* accepts NULL */
/* "publish|subscribe|all SOURCE PATTERN DESTINATION", none with blanks in it.
 * In the destination $1 to $9 are the pattern's groups, %c and %u the client's
 * id and user name. 0, or -1 with a sentence in error. */
int rules_add(struct rules *r, const char *line, char *error,
              size_t error_size);

struct rules_names {
    struct bytes client_id, username;
};
enum rules_result {
    RULES_SAME,  /* no rule is about it */
    RULES_NEW,   /* what is in `out` takes its place */
    RULES_WRONG, /* nothing may: a name of the client's cannot stand there */
};
enum rules_result rules_apply(const struct rules *r, enum rules_action action,
                              struct bytes topic,
                              const struct rules_names *names, struct buf *out);

#endif
