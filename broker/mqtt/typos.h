/* Finds out what the publisher of a misspelt topic or property meant. Every
 * function accepts any bytes. Pure. */
#ifndef BROKER_MQTT_TYPOS_H
#define BROKER_MQTT_TYPOS_H

#include "broker/mqtt/topic.h"

/* Is `text` the lower-case `name`, apart from case, '-' and '_'? */
bool typo_matches(struct bytes text, const char *name);
/* Does an ordinary topic look like $delayed/DELAY/TOPIC with a wrong prefix?
 * That includes an empty prefix, which is what a shell makes of "$delayed". */
bool typo_resembles_delayed(struct bytes topic);
/* The readable parts of a malformed $delayed topic: `delay`, `absolute` and
 * `id`, which points into `topic`. Everything else is zero. */
struct topic_publish typo_read_schedule(struct bytes topic);

#endif
