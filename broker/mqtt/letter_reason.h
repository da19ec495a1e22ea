/* The reasons of dead letters; state/routing/letters.h has their names. */
#ifndef BROKER_MQTT_LETTER_REASON_H
#define BROKER_MQTT_LETTER_REASON_H

/* Why a message has become a dead letter. Stored by number. */
enum letter_reason {
    LETTER_MAX_DELIVERIES,
    LETTER_REJECTED,      /* by a negative PUBACK or PUBREC */
    LETTER_UNCONFIRMED,   /* its QoS 2 delivery began and did not complete */
    LETTER_DENIED,        /* no member may receive it */
    LETTER_NO_CONSUMER,   /* the group ended while it waited */
    LETTER_NO_SUBSCRIBER, /* a delayed message matched no subscription */
    LETTER_MAX_AGE,       /* it waited for max_age_s; from level 3 on */
    LETTER_MISADDRESSED,  /* its topic was invalid; from level 4 on */
    /* Refusals that MQTT 3 cannot report; from REFUSED_MESSAGES_LEVEL on. */
    LETTER_NOT_AUTHORIZED,
    LETTER_TOO_LARGE,     /* for message_size_limit */
    LETTER_INVALID_TOPIC, /* and no valid topic follows from it */
    LETTER_PLUGIN,        /* a plugin's `publish` hook refused it */
    LETTER_NOT_RETAINED,  /* it was delivered, but exceeded a retained limit */
    LETTER_BAD_REQUEST,   /* about a delayed message or a job */
    LETTER_REASONS
};

#endif
