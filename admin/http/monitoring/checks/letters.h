/* The alarms about dead letters. They derive from the stored lists, so they
 * last until the letters are replayed or deleted. Owner: the cluster thread. */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_LETTERS_H
#define ADMIN_HTTP_MONITORING_CHECKS_LETTERS_H

#include "admin/http/monitoring/checks/letter_reasons.h"
#include "admin/http/monitoring/findings/finding.h"

struct overlap_cache;

/* One walk over the lists. The caller sets `overlaps` and `known`, and zeroes
 * the rest. */
struct letter_sample {
    struct overlap_cache *overlaps;
    struct letter_tallies known, tallies;
    uint64_t disk_bytes;
    uint64_t unnamed_lists;
    uint64_t leftover_lists; /* of $share groups that have ended */
    uint64_t lists_at_risk;  /* without those in a tenant's reserved places */
};

/* Call the first for each list, and then the second. */
void letter_alarms_sample_list(struct findings *out, struct letter_sample *s,
                               struct machine *m, const struct lane *lane);
void letter_alarms_sample(struct findings *out, const struct letter_sample *s,
                          struct machine *m);

/* Advises to read the list, to do `repair`, and to replay the list. */
void letter_alarms_advise(struct finding *f, struct bytes list,
                          const char *repair);

#endif
