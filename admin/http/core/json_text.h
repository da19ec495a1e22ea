/* Writes the JSON of responses. Jansson's own writer took a third of a list's
 * CPU time, and gives 0.1 seventeen digits. Pure. */
#ifndef ADMIN_HTTP_CORE_JSON_TEXT_H
#define ADMIN_HTTP_CORE_JSON_TEXT_H

#include <jansson.h>

struct evbuffer;

/* Appends the text that decimals_dump() gives with JSON_COMPACT. The value has
 * no cycle, and its strings are UTF-8. NULL is written as null. */
void json_text_add(struct evbuffer *out, const json_t *value);

#endif
