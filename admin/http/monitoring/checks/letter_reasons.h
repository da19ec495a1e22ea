/* Counts stored dead letters by reason. The reasons are only on disk, so a
 * background job reads the lists, a few parts a second. It reads new letters
 * once, and reads a list again after letters have left it. Owner: the admin
 * thread, except where stated. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_LETTER_REASONS_H
#define ADMIN_HTTP_MONITORING_CHECKS_LETTER_REASONS_H

#include "admin/http/core/context.h"
#include "broker/state/routing/letters.h"

#define LETTER_LISTS_MAX 60U /* of groups; further lists share one alarm */

struct letter_counts {
    uint32_t read, ended, unconfirmed;
    uint32_t observed;       /* of `ended`, with LETTER_ONLY_OBSERVED */
    bool begins_left_behind; /* the first letter has LETTER_LEFT_BEHIND */
    uint64_t ended_ms;       /* cluster time of the first of `ended` */
};

struct letter_tally {
    uint32_t lane;
    uint32_t position; /* of the next letter to read */
    uint32_t removed;  /* letters that had left the list when the pass began */
    bool unread;
    struct letter_counts counts; /* to report */
    struct letter_counts pass;   /* up to `position` */
};

/* Zero-initialised is valid. A copy may go to any thread. */
struct letter_tallies {
    struct letter_tally v[LETTER_LISTS_MAX];
    size_t count;
};

/* On the cluster thread: carries the list's tally over from `known`, and notes
 * what must be read. `out` must have room. */
struct letter_counts letter_tallies_add(struct letter_tallies *out,
                                        const struct letter_tallies *known,
                                        const struct lane *lane);

/* Zero-initialised is valid. It must outlive the server's jobs. */
struct letter_reasons {
    struct letter_tallies tallies;
    size_t turn;
    bool reading;
};

/* Replaces the tallies, and starts to read. No read may be in progress. */
void letter_reasons_update(struct letter_reasons *r, struct http *h,
                           const struct letter_tallies *tallies);

#endif
