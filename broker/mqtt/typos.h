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

/* Has a / in the name moved `once` into the target topic? All names with the
 * same beginning would replace each other: $delayed/9;id=INV/1;once/close. */
struct topic_publish;
bool typo_splits_name(const struct topic_publish *parsed);
#define TYPO_SPLIT_NAME                                                        \
    "the target topic contains ;once/, because a name cannot contain /"

#endif
