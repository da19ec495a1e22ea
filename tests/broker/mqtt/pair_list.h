/* Property lists for tests. */
#ifndef TESTS_BROKER_MQTT_PAIR_LIST_H
#define TESTS_BROKER_MQTT_PAIR_LIST_H

#include "broker/mqtt/property.h"

/* Appends user properties to the buffer, from names and values in turn. Returns
 * a view of the whole buffer. */
#define PAIR_LIST(out, ...)                                                    \
    pair_list_put(out, (const char *const[]){__VA_ARGS__, NULL})

static inline struct bytes pair_list_put(struct buf *out,
                                         const char *const *texts)
{
    for (; *texts != NULL; texts += 2) {
        property_put_pair(out, bytes_str(texts[0]), bytes_str(texts[1]));
    }
    return buf_bytes(out);
}

#endif
