/* Dead letters: messages that a group accepted and that no consumer
 * acknowledged. Each group's are kept in a lane named after its subscription
 * (`$share/NAME/FILTER` or `$queue/FILTER`), which outlives the group. Delayed
 * messages and results of steps that no subscriber got are kept under
 * LETTERS_UNMATCHED, and messages whose publisher could not be sent an error
 * under LETTERS_MISADDRESSED. A replay publishes those again; see
 * refused_letters.h for the exceptions.
 *
 * The group's policy bounds their age and bytes; the oldest go first. A queue
 * with admission_group_keeps_letters() loses none for space, but an
 * undeclared one gives up the old ones as it nears its share. The other lists
 * are trimmed while all lanes together exceed letters_trim_percent() of
 * queue_disk_max: those of leftover groups first, and then the largest. They
 * keep letters_floor_percent() together. In a shared cluster, the tenants that
 * are small, or well within their share, keep LETTERS_DISK_SPARED besides.
 * COMMAND_LETTERS records a request to replay or delete some, and the leader
 * carries it out with REFILL commands. From level 3 on, a replay ends at the
 * first letter for which its group has no room. That letter and the rest keep
 * their ids and ages. Owner: the machine's thread. */
#ifndef BROKER_STATE_ROUTING_LETTERS_H
#define BROKER_STATE_ROUTING_LETTERS_H

#include "broker/state/ground/groups/groups.h"
#include "broker/state/model/backlog.h"
#include "broker/state/quota/disk.h"

#define LETTERS_UNMATCHED       "$delayed"
#define LETTERS_UNMATCHED_AGE_S 604800u /* see letters_ageing() */
#define LETTERS_UNMATCHED_BYTES (UINT64_C(256) << 20)
#define LETTERS_DISK_FLOOR      10u
#define LETTERS_DISK_SPARED     20u

#define LETTERS_MISADDRESSED            "$misaddressed"
#define LETTERS_MISADDRESSED_BYTES      (UINT64_C(64) << 20)
#define LETTERS_MISADDRESSED_DISK_SHARE 5u /* percent, if that is less */

/* The error of LETTER_NO_CONSUMER after group_had_only_observers(). */
#define LETTER_ONLY_OBSERVED "the queue had subscribers only at QoS 0"
/* Its error when a group has ended that was durable only by default. */
#define LETTER_LEFT_BEHIND "the group's consumers did not return"

/* Is it one of the two lists that belong to no group? */
static inline bool letters_are_groupless(struct bytes name)
{
    return bytes_equal_str(name, LETTERS_UNMATCHED) ||
           bytes_equal_str(name, LETTERS_MISADDRESSED);
}

/* The client that a replay must authorize; none if client_id is empty. */
struct letter_publisher {
    struct bytes client_id, username, listener;
    bool external_login;
    struct bytes peer; /* its network address, for LETTER_NOT_AUTHORIZED */
};

struct letter {
    uint64_t id;      /* for COMMAND_LETTERS */
    uint64_t dead_ms; /* cluster time */
    enum letter_reason reason;
    uint32_t deliveries;
    struct bytes consumer; /* client id of the last one; may be empty */
    struct bytes error;    /* of a sink's destination; may be empty */
    struct group_origin origin;
    uint64_t body; /* for letters_keep(): its number, or 0 if it had none */
    struct message_parts message;
    /* The rest needs machine level 4. */
    bool streamed;   /* the streams have it, so a replay leaves them out */
    uint32_t tenant; /* without a group: a hash of its tenant; 0: unknown */
    struct letter_publisher publisher;
    struct bytes address; /* with a publisher: the topic as sent, or empty */
    bool is_final; /* it must never be replayed; from REFUSED_MESSAGES_LEVEL */
};

/* Such as "max_deliveries". These names are public. */
const char *letter_reason_name(enum letter_reason reason);
/* Decodes a record of the named lane with this number. The views point into
 * the item. False if it is malformed. */
bool letter_decode(struct letter *out, uint32_t lane,
                   const struct lane_item *item);
unsigned letters_trim_percent(const struct machine *m);
unsigned letters_floor_percent(const struct machine *m);
/* Can this named lane lose letters because queue_disk_max is short? */
bool letters_may_be_trimmed(const struct machine *m, const struct lane *lane);
/* Bytes of dead letters that could be deleted if this were queue_disk_max.
 * Linear in the number of lists. */
uint64_t letters_bytes_at_risk(const struct machine *m, uint64_t disk_max);
/* For how long a named lane keeps its letters. From NO_AGE_LIMIT_LEVEL on, only
 * LETTERS_MISADDRESSED and letters with LETTER_LEFT_BEHIND age by default. A
 * letter that does not age also keeps those after it. */
struct letter_ageing {
    uint64_t max_ms; /* 0: for ever */
    bool only_left_behind;
};
struct letter_ageing letters_ageing(const struct machine *m,
                                    const struct lane *lane);
bool letter_is_left_behind(const struct lane_record *record);
/* From what letters_used_bytes() on it may delete letters; 0: never. */
uint64_t letters_max_bytes(const struct machine *m, const struct lane *lane);
uint64_t letters_used_bytes(const struct machine *m, const struct lane *lane);
/* Does letters_max_bytes() apply to each login's letters by themselves? See
 * backlog/letter_shares.h. */
bool letters_are_bounded_by_login(const struct machine *m,
                                  const struct lane *lane);
/* For such a list, the limit of all logins together. */
uint64_t letters_total_max_bytes(const struct machine *m);

#endif
