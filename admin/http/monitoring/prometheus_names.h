/* Translates Prometheus text from the default metric names into another naming
 * scheme. Pure functions. */
#ifndef ADMIN_HTTP_MONITORING_PROMETHEUS_NAMES_H
#define ADMIN_HTTP_MONITORING_PROMETHEUS_NAMES_H

#include "base/bytes.h"

enum prometheus_names {
    PROMETHEUS_NAMES_DEFAULT,
    PROMETHEUS_NAMES_EMQX, /* the prefix is emqx_ */
    /* Counters end in _total. Gauges do not end in _count, which is reserved
     * for histograms. Values are not converted to base units. */
    PROMETHEUS_NAMES_CONVENTIONAL,
};

/* The scheme that the query parameter `names` selects; otherwise the default.
 */
enum prometheus_names prometheus_names_parse(struct bytes parameter);

/* Appends `text` with the names of the scheme. In `text`, each metric has a
 * HELP line, a TYPE line and its samples, in this order. Every name starts with
 * avocet_, and every line ends with a newline. */
void prometheus_names_translate(struct buf *out, struct bytes text,
                                enum prometheus_names names);

#endif
