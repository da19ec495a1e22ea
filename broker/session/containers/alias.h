/* Inbound topic aliases of one connection (MQTT 5.0 §3.3.2.3.4).
 * Private to broker/session. Owner: the session's worker. Memory is bounded by
 * the announced maximum times the longest topic. */
#ifndef BROKER_SESSION_CONTAINERS_ALIAS_H
#define BROKER_SESSION_CONTAINERS_ALIAS_H

#include "base/bytes.h"

#include <stdint.h>

struct alias_table;

/* Sets `alias` (1..max) to a copy of `topic`; *table is made on first use. */
void alias_set(struct alias_table **table, uint16_t max, uint16_t alias,
               struct bytes topic);
/* The topic, or an empty view when the alias is not known. Valid until it is
 * set again. */
struct bytes alias_get(const struct alias_table *table, uint16_t alias);
void alias_close(struct alias_table *table); /* accepts NULL */

#endif
