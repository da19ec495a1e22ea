/* An ordered set of rows by key. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_STORE_ROW_LIST_H
#define BROKER_STATE_GROUND_STORE_ROW_LIST_H

#include "broker/state/ground/store/ordered.h"
#include "broker/state/ground/store/rows.h"

/* Adds or removes the row, unless that is already done. */
void row_list_set(struct ordered *list, struct row *row, bool is_member);
/* Removes the row with the lowest key, and returns it. NULL if it is empty. */
struct row *row_list_pop(struct ordered *list);

#endif
