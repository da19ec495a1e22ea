/* Text search for the filters of lists. Pure. */
#ifndef ADMIN_HTTP_WALK_SEARCH_H
#define ADMIN_HTTP_WALK_SEARCH_H

#include "base/bytes.h"

#define SEARCH_TEXT_MAX 2048U /* bytes of a text that are searched */

/* Ignores the case of ASCII letters. Every text contains the empty string. */
bool search_finds(struct bytes part, struct bytes text);

#endif
