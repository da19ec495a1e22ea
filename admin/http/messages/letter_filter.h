/* A search among dead letters. A letter must meet all conditions. */
#ifndef ADMIN_HTTP_MESSAGES_LETTER_FILTER_H
#define ADMIN_HTTP_MESSAGES_LETTER_FILTER_H

#include "admin/http/core/request.h"
#include "broker/state/routing/letters.h"

/* The strings point into the query. An empty one sets no condition. */
struct letter_filter {
    struct bytes topic; /* a topic filter */
    struct bytes reason, delayed_id;
    struct bytes name_part; /* of the delayed_id */
    bool with_steps; /* those two also select the step that settled the name */
    struct bytes error;         /* a part of it */
    const struct tenant *scope; /* only for a list that tenants share */
    uint64_t from_ms, to_ms;    /* when it became a dead letter, inclusive */
    bool has_msgid;
    uint64_t number; /* the second half of that */
};

/* Reads topic, reason, delayed_id, like_delayed_id, with_steps, like_error,
 * msgid, gte_dead_at and lte_dead_at from a validated query. Returns false
 * after answering 400. Owner: the admin thread. */
bool letter_filter_parse(struct letter_filter *out, struct request *q);
bool letter_filter_is_empty(const struct letter_filter *f);
/* Any thread. */
bool letter_filter_matches(const struct letter_filter *f,
                           const struct letter *letter);

#endif
