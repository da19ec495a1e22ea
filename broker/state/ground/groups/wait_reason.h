/* Why a group's jobs wait. It reads the gate, the keys and the windows by which
 * groups_serve() assigns jobs. Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_GROUPS_WAIT_REASON_H
#define BROKER_STATE_GROUND_GROUPS_WAIT_REASON_H

#include <stdbool.h>

struct group;
struct groups;

enum wait_reason {
    WAIT_NONE,
    WAIT_NO_CONSUMER, /* none is online, or none may receive the oldest job */
    WAIT_CONSUMERS_BUSY,
    WAIT_PAUSED,
    WAIT_RATE_LIMIT,
    WAIT_MAX_INFLIGHT,
    WAIT_BLOCKED_KEYS,
    WAIT_RETRY_DELAY,
    WAIT_DISK_SPACE,     /* for further dead letters; see model/moves.h */
    WAIT_QOS0_CONSUMERS, /* all that are online have QoS 0, and are barred */
    WAIT_REASONS
};

/* A job that is reserved for a member waits too. WAIT_NONE also for a group
 * that is ending, and for a sink, which has its own status. Linear in the
 * members. */
enum wait_reason group_wait_reason(const struct group *g);
/* Whether the disk budget allows no more dead letters. Not replicated. */
void groups_set_disks_full(struct groups *gs, bool full);
/* Are they, while most of the group's recent jobs have become dead letters? */
bool group_awaits_disk(const struct group *g);

#endif
