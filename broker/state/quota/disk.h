/* The tenants' and the backlogs' shares of max_queue_disk. Where a tenant has
 * several receivers, one backlog may use the share of what the others leave it.
 * Results follow from the replicated state. Owner: the machine's thread. */
#ifndef BROKER_STATE_QUOTA_DISK_H
#define BROKER_STATE_QUOTA_DISK_H

#include "broker/state/quota/quota.h"

/* Below DISK_SHARES_LEVEL, dead letters are trimmed from this percentage on. */
#define LETTERS_DISK_SHARE 60U

struct group;
struct lane;

/* Of a session, or of a group. */
struct quota_backlog {
    const struct holder *holder;
    const struct lane *lane;   /* may be NULL */
    const struct group *group; /* may be NULL */
    uint64_t held_bytes;       /* in a bridge's further lanes */
    bool has_letters;          /* the group's dead letters count too */
};

/* The bytes of the pages of all lanes but the spare one, and whether they have
 * reached `percent` of the cluster's bound. */
uint64_t quota_disk_use(const struct quotas *q);
bool quota_disk_is_at(const struct quotas *q, unsigned percent);

/* The same for one backlog. A shared message counts in part. */
uint64_t quota_disk_use_of(const struct quotas *q, struct quota_backlog b);

/* False if no backlog can be at a bound. Cheap enough for each message. */
bool quota_disk_is_tight(const struct quotas *q);

/* Must the backlog's publishers be refused, if the cluster's bound and the
 * tenant's limit are `percent` (85 or more) of their values? A refusal by a
 * share or a limit is noted if `notes` is set. */
bool quota_disk_is_full(const struct quotas *q, struct quota_backlog backlog,
                        unsigned percent, bool notes);
/* False if that holds for no backlog, apart from the tenants' own limits. */
bool quota_disk_may_be_full(const struct quotas *q, unsigned percent);

/* The bytes of the pages of all dead letters. Linear in the number of lists. */
uint64_t quota_disk_use_of_letters(const struct quotas *q);

/* For a group that is full. Does it keep and have dead letters, which count for
 * it, or for a tenant that is at `percent` of max_disk?
 * A job that fits into memory could then add to them. A few letters do not
 * count: the tenant may need this group to consume its data. */
bool quota_disk_limits_letters(const struct quotas *q,
                               struct quota_backlog backlog, unsigned percent);

/* Are the cluster and the holder's tenant below `percent` of their bounds, and
 * well below the point from which shares can refuse a publisher? */
bool quota_disk_is_ample(const struct quotas *q, const struct holder *holder,
                         unsigned percent);
/* The same, without regard to any tenant's limit. */
bool quota_disk_is_ample_in_cluster(const struct quotas *q, unsigned percent);

/* With `more` bytes, is the backlog still smaller than the room that is left
 * below `percent` of both bounds, and below that point? */
bool quota_disk_is_within_room(const struct quotas *q,
                               struct quota_backlog backlog, uint64_t more,
                               unsigned percent);

/* Does a threshold of `percent` (below 90) apply to this backlog? The cluster
 * and its tenant must both be there. Small backlogs of that tenant are spared
 * up to 90 %, and other tenants up to 95 %. A declared limit counts like a
 * cluster of that size. */
bool quota_disk_is_short(const struct quotas *q, struct quota_backlog backlog,
                         unsigned percent, bool notes);

/* The cluster is at such a threshold. Is this holder's tenant spared? */
bool quota_disk_spares(const struct quotas *q, const struct holder *holder,
                       unsigned percent);

#endif
