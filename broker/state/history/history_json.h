/* Renders a record of the history as the flat JSON object that the schema
 * HistoryRecord in admin/api-docs/api.json describes. Equal input gives equal
 * bytes on every node. Pure. */
#ifndef BROKER_STATE_HISTORY_HISTORY_JSON_H
#define BROKER_STATE_HISTORY_HISTORY_JSON_H

#include "broker/state/history/history_record.h"

/* The hexadecimal digits of an id. A msgid has a time of as many before it. */
#define HISTORY_ID_DIGITS 16U

/* Appends the object. In a string, a byte that is not UTF-8 becomes U+FFFD. */
void history_json_render(struct buf *out, const struct history_record *record);

#endif
