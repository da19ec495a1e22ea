/* How a shared group chooses its members and how long it keeps what: its
 * policy. Pure. */
#ifndef BROKER_MQTT_SHARE_H
#define BROKER_MQTT_SHARE_H

#include "base/bytes.h"
#include "broker/mqtt/share_strategy.h"

#include <stdbool.h>
#include <stdint.h>

/* What becomes of a message for a group that is full. */
enum share_overflow {
    SHARE_REJECT,      /* the publisher hears 0x97 */
    SHARE_DROP_OLDEST, /* of those that wait */
    SHARE_DROP_NEWEST, /* the message itself; its publisher is not told */
};

/* What becomes of a message that a member answers with an error code. */
enum share_on_reject {
    SHARE_ON_REJECT_DEAD_LETTER, /* as [MQTT-4.8.2-6] demands */
    SHARE_ON_REJECT_RETRY,
};

/* What becomes of a message that has waited for max_age_s. */
enum share_on_max_age {
    SHARE_ON_MAX_AGE_DROP,
    SHARE_ON_MAX_AGE_DEAD_LETTER,
};

/* Keywords whose built-in default applies only if no policy names them. */
enum share_keyword {
    SHARE_LINGER = 1U << 0,
    SHARE_MAX_DELIVERIES = 1U << 1,
    SHARE_RETRY_MIN = 1U << 2,
    SHARE_DURABLE = 1U << 3,
    SHARE_LETTER_AGE = 1U << 5,
    SHARE_LETTER_BYTES = 1U << 6,
    SHARE_ACK_TIMEOUT = 1U << 7,
};

/* Text: words `name=value` with one space between them, in any order; the names
 * are those of the members. Numbers: decimal; 0: no limit, or never. */
struct share_policy {
    bool declared; /* there without members: it keeps messages (durable) */
    uint8_t strategy;
    uint8_t overflow; /* reject, drop_oldest, drop_newest */
    bool ordered;     /* in a durable group: messages of
                         one key are never in two members' hands at once */
    uint32_t max_deliveries;  /* then to `dead_letter`, or dropped */
    uint32_t grace_s;         /* an offline member keeps what it has so long */
    uint32_t ack_timeout_s;   /* then a message goes to another member */
    uint32_t max_age_s;       /* a message waits no longer */
    uint64_t max_messages;    /* waiting ones */
    uint64_t max_bytes;       /* of waiting ones, message_size() */
    /* These need machine level 2. */
    uint32_t retry_min_s; /* delay before the first retry; it doubles … */
    uint32_t retry_max_s; /* … up to this; 0: SHARE_RETRY_MAX_S */
    uint32_t linger_s;    /* the group outlives its last member so long */
    uint8_t on_reject;    /* dead_letter, retry */
    bool redeliver_qos2;  /* an unconfirmed QoS 2 message goes to another member
                           */
    bool keep_dead_letters;
    uint32_t dead_letter_max_age_s; /* then a kept dead letter is deleted */
    uint64_t dead_letter_max_bytes; /* beyond it the oldest ones are */
    uint32_t prefetch;      /* each member's fixed window; 0: adaptive */
    uint32_t rate_messages; /* deliveries per period, in the whole cluster */
    uint32_t rate_period_s; /* that period; never 0 */
    uint32_t max_inflight;  /* unacknowledged messages of all members */
    uint32_t priority;      /* among one consumer's groups; the highest first */
    bool paused;            /* messages are stored, but none is assigned */
    bool job_properties;    /* add job-id, job-attempt and job-due */
    bool history;           /* record how each attempt ends */
    uint8_t on_max_age;     /* enum share_on_max_age */
    /* These need machine level 4, as does `ordered` without a hash strategy. */
    bool fair;                     /* keys take turns */
    uint32_t max_inflight_per_key; /* unacknowledged messages of one key */
    bool durable; /* the group has the defaults of a $queue */
    /* Needs QOS0_MEMBERS_LEVEL. */
    bool allow_qos0; /* members at QoS 0 get the jobs of a declared queue */
    /* Needs LATEST_ONLY_LEVEL. */
    bool latest_only; /* a job replaces the waiting one of its topic */

    /* These two: see share_acks.h. */
    bool bars_qos0;           /* members at QoS 0 get no stored job */
    bool default_ack_timeout; /* it applies; ack_timeout_s is then 0 */

    bool sink;     /* the group is a sink's; no text can set this */
    /* The same for a stream's group, and for that of a plain subscription of a
     * stream. */
    bool stream, private_reader;
    uint8_t named; /* enum share_keyword: a policy sets these */
    /* These five: see share_defaults.h. */
    bool has_defaults; /* durable_queues applies to the group */
    bool queue;        /* it has the default attempts and delays */
    bool lasting;      /* it is a $queue, or behaves as one */
    bool durable_by_default; /* a member at QoS 1 or 2 makes it durable */
    uint8_t defaults;  /* enum share_keyword: these have their default */
    uint8_t level; /* the machine level that the words so far have needed */
    struct bytes key;         /* name of a user property; views into the text */
    struct bytes dead_letter; /* a topic without spaces */
    struct bytes tenant;      /* is charged for the group; needs level 4 */
};

#define SHARE_RETRY_MAX_S       3600u
#define SHARE_DEAD_LETTER_AGE_S (14u * 86400)
#define SHARE_DEAD_LETTER_BYTES (UINT64_C(1) << 30)

#define SHARE_PREFETCH_MAX      1024U
#define SHARE_RATE_MESSAGES_MAX 1000000000U
#define SHARE_RATE_PERIOD_MAX_S 86400U

/* Round robin, reject, a rate period of 1 s, and no limits except those of the
 * dead letters. */
struct share_policy share_policy_default(void);
/* Changes what the text names, so that a group's own policy may follow a more
 * general one. 0; or ERR_INVALID and a sentence in `error` (256 bytes), with
 * nothing changed. */
int share_policy_apply(struct share_policy *p, struct bytes text, char *error);

/* The machine's setting (COMMAND_SETTING) that holds a policy is named
 * SHARE_SETTING followed by what it is for, the more special one ruling word by
 * word:
 *
 *   ""               every group
 *   "/name"          the groups of this name, whatever their filters
 *   "/name/filter"   this one; "$queue" is the name of $queue/filter
 *
 * Takes "$share", "$share/name", "$share/name/filter" or "$queue/filter" and
 * appends the setting's name; ERR_INVALID if it is none of these. */
#define SHARE_SETTING "shared_group"
int share_setting_name(struct buf *out, struct bytes subscription);
/* Appends the value of that setting: the words in order of their names, one
 * space between them, so that equal policies are equal texts. `words` may have
 * more blanks; each must be right by itself. What names a filter declares its
 * group unless it says `declared=false`, or `durable=false` for $share. 0; or ERR_INVALID and a sentence in
 * `error` (256 bytes). It converts values such as 1m, 64MB and True. */
int share_setting_value(struct buf *out, struct bytes subscription,
                        struct bytes words, char *error);

#endif
