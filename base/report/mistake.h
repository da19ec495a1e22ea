/* Records uses that the broker must accept, but that rarely do what their
 * author meant. The alarm usage_mistake reports them. Only one recent subject
 * of each kind is kept. Owner: any thread. */
#ifndef BASE_REPORT_MISTAKE_H
#define BASE_REPORT_MISTAKE_H

#include "base/bytes.h"

#define MISTAKE_SUBJECT_MAX 128U /* bytes; a longer subject is truncated */

/* The comments name the subject. */
enum mistake_kind {
    MISTAKE_SHORT_TIMEOUT,       /* a client id */
    MISTAKE_QOS0_UNLIMITED,      /* a group */
    MISTAKE_SCHEDULES_CANCELLED, /* their owner */
    MISTAKE_OUTDATED_ZONE,       /* the schedule's topic */
    MISTAKE_QOS2_LOOP,           /* a client id */
    MISTAKE_HANGING_MESSAGE,     /* a sink */
    MISTAKE_BLOCKED_HANDLER,     /* a client id */
    MISTAKE_EMPTY_CLIENT_ID,     /* the client's address */
    MISTAKE_EARLY_PUBCOMP,       /* a client id */
    MISTAKE_LONG_JOBS,           /* a client id */
    MISTAKE_KINDS
};

struct mistake {
    uint8_t subject[MISTAKE_SUBJECT_MAX]; /* raw bytes: escape for display */
    size_t subject_len;
};

/* Records each kind at most once a second. Other calls take no lock. */
void mistake_note(enum mistake_kind kind, struct bytes subject);
/* Records it from the `times`th call with this key on. A fixed number of keys
 * is remembered, so many others in between can restart the count. */
void mistake_note_repeated(enum mistake_kind kind, struct bytes subject,
                           uint64_t key, unsigned times);
/* False if the kind was not recorded within the last `max_age_ms`. */
bool mistake_find(enum mistake_kind kind, uint64_t max_age_ms,
                  struct mistake *out);

#endif
