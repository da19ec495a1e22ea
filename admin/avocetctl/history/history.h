/* avocetctl history: what happened to timers and jobs. */
#ifndef ADMIN_AVOCETCTL_HISTORY_HISTORY_H
#define ADMIN_AVOCETCTL_HISTORY_HISTORY_H

#include "admin/avocetctl/call.h"

int ctl_history(const struct control *c);

/* ---- shared with story.c */

/* Leaves *limit as it is without --limit. False after a usage error. */
bool history_parse_limit(const struct control *c, uint64_t *limit);
/* Follows the cursor until `records` has `limit` of them. Sets *more if the
 * search has not reached the end. Each parameter in `query` begins with '&'. */
int history_fetch(const struct control *c, const char *query, uint64_t limit,
                  json_t *records, bool *more);
/* Append to a list with commas, if the record has the field. */
void history_add_detail(struct buf *details, const json_t *record,
                        const char *label, const char *name);
void history_add_reason(struct buf *details, const json_t *record);
void history_print_json(json_t *records, bool more);

#endif
