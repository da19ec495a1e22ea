/* Reports a backup's age and what is overdue in it, and freezes or pauses it,
 * before the restore installs it. */
#ifndef ADMIN_AVOCETD_RESTORE_REVIEW_H
#define ADMIN_AVOCETD_RESTORE_REVIEW_H

#include "admin/avocetd/outbound.h"

struct restore_review {
    bool freeze;   /* also set if the backup is of a frozen cluster */
    bool overdue;  /* something fires or expires when the node starts */
    bool replaces; /* the backup is to replace the data of a working node */
    unsigned level_max; /* the node's cluster_feature_level */
    struct outbound outbound;
};

/* offline_options.review; `ctx` is the struct restore_review. */
int restore_review_state(void *ctx, struct tables *state);
/* After the restore: prints what the operator has to do next. */
void restore_review_advise(const struct restore_review *review,
                           const struct config *cfg);

/* For offline_options.review: only freezes the cluster. */
int restore_review_freeze(void *unused, struct tables *state);
#define RESTORE_FROZEN_TEXT                                                    \
    "the cluster is frozen: nothing fires, expires or is delivered until "     \
    "'avocetctl cluster unfreeze'"

#endif
