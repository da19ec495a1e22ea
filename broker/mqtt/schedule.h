/* The schedule of a delayed message: its name, and whether it comes again. The
 * words behind the delay, $delayed/60;id=order-42;every=60;times=3/<topic>, and
 * the user properties delayed-id, delayed-every, delayed-times, delayed-until
 * of MQTT 5.0 say the same: struct topic_publish has what they mean. Pure.
 *
 * A name has 1 to SCHEDULE_ID_MAX bytes, none of them of "/;+#". The others are
 * whole numbers from 1: seconds, how often in all, UNIX seconds. The last two
 * need `every` or a cron schedule. That is the user property delayed-cron, with
 * an optional delayed-timezone; it excludes `every`, and the caller compiles
 * it. `once` or `once=true`, which is delayed-once, needs a name.
 * `once=false` asks to reuse a name that has been settled. */
#ifndef BROKER_MQTT_SCHEDULE_H
#define BROKER_MQTT_SCHEDULE_H

#include "broker/mqtt/property.h"
#include "broker/mqtt/topic.h"

#define SCHEDULE_ID_MAX 64u
bool schedule_id_valid(struct bytes id);

/* Words of a topic, "id=order-42;every=60": each once, in any order. False when
 * they are malformed. */
bool schedule_take_words(struct topic_publish *out, struct bytes words);
/* The user properties among `p`; others are not looked at. False when one is
 * malformed or differs from what is known already. */
bool schedule_take_properties(struct topic_publish *out,
                              const struct properties *p);
/* A message without payload takes back the one of its name. */
static inline bool schedule_cancels(const struct topic_publish *t,
                                    struct bytes payload)
{
    return t->id.len > 0 && payload.len == 0;
}
/* Is this absolute due time (UNIX ms) so old that it must be a mistake, such as
 * a delay in seconds that reads as a date? That is more than SCHEDULE_PAST_MS
 * before `now_ms`. A schedule that `repeats` may be anchored at an older time,
 * unless that could be a delay of up to TOPIC_DELAY_MAX_MS. */
#define SCHEDULE_PAST_MS (UINT64_C(366) * 24 * 3600 * 1000)
bool schedule_is_too_old(uint64_t due_ms, bool repeats, uint64_t now_ms);
/* NULL, or why the DELAY of this $delayed topic is too old. A cancellation may
 * have any DELAY. Call it after schedule_take_properties(). */
const char *schedule_check_time(const struct topic_publish *t,
                                struct bytes payload, uint64_t now_ms);
/* Takes them out of a valid list: they are for the broker. */
void schedule_strip_properties(struct buf *list);

/* Parses seconds ("900"), or numbers with the units w, d, h, m, s and ms,
 * also spelled out, largest first ("1h30m", "15min"). A number has 1 to 10
 * digits, or up to 12 for ms. It is stricter than units_parse_duration(): a
 * topic has no spaces, fractions or capitals here. */
bool schedule_parse_duration(struct bytes text, uint64_t *out_ms);

#endif
