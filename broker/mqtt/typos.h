/* Detects misspelt topics and properties, to refuse or report them. Every
 * function accepts any bytes. Pure. */
#ifndef BROKER_MQTT_TYPOS_H
#define BROKER_MQTT_TYPOS_H

#include "broker/mqtt/topic.h"

/* Is `text` the lower-case `name`, apart from case, '-' and '_'? */
bool typo_matches(struct bytes text, const char *name);
/* Does an ordinary topic look like $delayed/DELAY/TOPIC with a wrong prefix?
 * That includes an empty prefix, which is what a shell makes of "$delayed". */
bool typo_resembles_delayed(struct bytes topic);

#endif
