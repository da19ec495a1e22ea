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

struct typo_schedule {
    uint64_t delay;  /* milliseconds; 0 if it is negative or unreadable */
    bool absolute;   /* `delay` is a UNIX time */
    bool unreadable; /* the topic has a due time, which is unknown */
    struct bytes id; /* points into the topic; may be empty */
};
/* Reads the level after $delayed, which may follow $queue or $share/NAME. All
 * zero for other topics. Apply uses it, so a change needs a feature level. */
struct typo_schedule typo_read_schedule(struct bytes topic);

#endif
