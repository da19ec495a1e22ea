/* What deploy/avocet.conf, which documents every option, says of one. */
#ifndef ADMIN_HTTP_CONFIG_TEXT_H
#define ADMIN_HTTP_CONFIG_TEXT_H

#include "base/bytes.h"

#include <jansson.h>

/* The comment above its line, on one line; empty: there is none. */
json_t *config_text(struct bytes option);

#endif
