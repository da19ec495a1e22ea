/* How the name of a delayed message has ended, as clients are told. Pure. */
#ifndef BROKER_MQTT_TIMEOUT_STATE_H
#define BROKER_MQTT_TIMEOUT_STATE_H

#define TIMEOUT_STATE_PROPERTY   "timeout-state"
#define TIMEOUT_PENDING_PROPERTY "timeout-pending"
/* Replaces timeout-state in the answer to a duplicate schedule, a success. */
#define SCHEDULE_STATE_PROPERTY "schedule-state"

/* The values 1 to 3 are stored. */
enum timeout_state {
    TIMEOUT_NONE,    /* nothing to report */
    TIMEOUT_SETTLED, /* by a step with delayed-cancel */
    TIMEOUT_CANCELLED,
    TIMEOUT_FIRED,
    TIMEOUT_UNKNOWN,
    /* A duplicate payment has left its name's next time-out pending. This has a
     * property of its own, because clients take any state for a refusal. */
    TIMEOUT_PENDING,
    TIMEOUT_SCHEDULED, /* the time-out of a duplicate schedule is pending */
};

static inline const char *timeout_state_name(enum timeout_state state)
{
    static const char *const names[] = {"unknown", "settled", "cancelled",
                                        "fired",   "unknown", "pending",
                                        "pending"};
    return names[state];
}

#endif
