/* How a shared group chooses the member for a message, and a member among its
 * groups. Pure. */
#ifndef BROKER_MQTT_SHARE_STRATEGY_H
#define BROKER_MQTT_SHARE_STRATEGY_H

/* In snapshots and between threads by number. A member that is offline or whose
 * window is full is passed over, but for STICKY and the hash strategies, which
 * wait for theirs. */
enum share_strategy {
    SHARE_ROUND_ROBIN,    /* the next one after the last one served */
    SHARE_RANDOM,         /* each with the same probability */
    SHARE_LEAST_INFLIGHT, /* who has the fewest unacknowledged messages */
    SHARE_STICKY,        /* the one that is online for longest, until it goes */
    SHARE_HASH_CLIENTID, /* by publisher; a member that joins or leaves one of
                            n moves about 1/n of the keys */
    SHARE_HASH_TOPIC,    /* by topic, or by the user property `key` */
    SHARE_LOCAL,         /* round robin on the publisher's node, if it has one
                            with room, else over all */
    SHARE_STRATEGIES
};
/* "round_robin" …; NULL for a number that is none. */
const char *share_strategy_name(unsigned strategy);

/* A group's priority is from 0 to this. */
#define SHARE_PRIORITY_MAX 2U

#endif
