/* How a shared group chooses the member for a message, and a member among its
 * groups. Pure. */
#ifndef BROKER_MQTT_SHARE_STRATEGY_H
#define BROKER_MQTT_SHARE_STRATEGY_H

/* The numbers are stored in snapshots. A member that is offline or has a full
 * window is skipped, except by SHARE_STICKY and the hash strategies, which wait
 * for it. */
enum share_strategy {
    SHARE_ROUND_ROBIN,    /* the member after the one that was served last */
    SHARE_RANDOM,         /* each member with the same probability */
    SHARE_LEAST_INFLIGHT, /* the one with the fewest unacknowledged messages */
    SHARE_STICKY,         /* the one that has been online for longest */
    SHARE_HASH_CLIENTID,  /* by publisher; when one of n members joins or
                             leaves, about 1/n of the keys move */
    SHARE_HASH_TOPIC,     /* by topic, or by the user property `key` */
    SHARE_LOCAL,          /* round robin on the publisher's node if a member
                             there has capacity, and otherwise over all */
    SHARE_STRATEGIES
};
/* For example "round_robin"; NULL if the number is not a strategy. */
const char *share_strategy_name(unsigned strategy);

/* A group's priority is from 0 to this. */
#define SHARE_PRIORITY_MAX 2U

#endif
