/* The latest refusals by tenant and bound, for reason strings, alarms and
 * metrics. Neither stored nor replicated. Owner: the machine's thread; a copy
 * of a record may go to any thread. */
#ifndef BROKER_STATE_QUOTA_REFUSALS_H
#define BROKER_STATE_QUOTA_REFUSALS_H

#include "broker/state/quota/quota.h"

#define QUOTA_REFUSALS_MAX 128U /* a new record replaces the stalest */
#define QUOTA_LABEL_SIZE   128U

struct quota_refusal {
    uint64_t tenant; /* a hash of its id */
    enum quota_bound bound;
    struct quota_gauge gauge; /* at the latest refusal */
    /* Static. Unless NULL, QUOTA_SESSIONS stands for this limit. */
    const char *connection_limit;
    uint64_t count, last_ms;
    char label[QUOTA_LABEL_SIZE];
};

/* Zero-initialised is empty and valid. */
struct quota_refusals {
    struct quota_refusal records[QUOTA_REFUSALS_MAX];
    size_t count;
    uint64_t now_ms; /* a later time than the log's, if the node knows one */
    const struct quota_refusal *latest; /* its reader resets it */
};

void quota_refusals_note(struct quota_refusals *all, struct holder_id tenant,
                         enum quota_bound bound, struct quota_gauge gauge,
                         uint64_t now_ms);
/* A user has met its share of this node's connections. */
void quota_refusals_note_connections(struct quota_refusals *all,
                                     struct bytes user, const char *limit,
                                     uint32_t bound, uint64_t now_ms);
/* Over all bounds. */
uint64_t quota_refusals_of(const struct quota_refusals *all,
                           struct holder_id tenant);

/* The tenant's name for a message: escaped, and cut to fit. Returns `out`. */
const char *quota_label(struct holder_id tenant, char out[QUOTA_LABEL_SIZE]);
/* Appends a number or a size, as the bound counts. */
void quota_put_amount(struct buf *out, enum quota_bound bound, uint64_t amount);
/* A sentence that names the tenant and the bound. The caller frees it. */
char *quota_refusal_text(const struct quota_refusal *refusal);

#endif
