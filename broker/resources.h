/* Fits the configuration to the CPUs and the memory that the process may use.
 * Owner: the thread that opens the broker. */
#ifndef BROKER_RESOURCES_H
#define BROKER_RESOURCES_H

#include "broker/config/config.h"

/* worker_threads, or one for each usable CPU; at most EXCHANGE_WORKERS_MAX. */
unsigned resources_worker_count(const struct config *cfg);
/* Applies memory_limit, and warns if less memory is available. */
void resources_set_memory_limit(const struct config *cfg);

#endif
