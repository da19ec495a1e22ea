/* Answers with a list of any length without holding up other requests. Its rows
 * are made, written and freed one after the other, in slices of TIME_SLICE_US.
 *
 * A list that needs more than one slice waits for the earlier ones, so that
 * only one long response is being built at a time. It passes much longer ones
 * that also wait. Its request does not time out while the lists take turns.
 * Owner: the admin thread. */
#ifndef ADMIN_HTTP_CORE_LIST_REPLY_H
#define ADMIN_HTTP_CORE_LIST_REPLY_H

#include "admin/http/core/job.h"

/* Reads one row, and returns a new reference. `in` is not at its end. */
typedef json_t *list_row_fn(struct request *q, struct job *j,
                            struct reader *in);

/* Answers 200 with {"data": [...], "meta": meta}, now or later. Takes `meta`;
 * if that is NULL, the answer is just the array.
 *
 * Call it from the `done` of the job `j`, which then lives until the answer.
 * `j` is NULL if `rows` belongs to the request's state. The request must have
 * no other job in progress. */
void list_reply(struct request *q, struct job *j, json_t *meta,
                struct bytes rows, list_row_fn *row);
/* The same for a result of page_render() or page_cut(), or for an array. Takes
 * `body`, and empties its array. */
void list_reply_json(struct request *q, json_t *body);

#endif
