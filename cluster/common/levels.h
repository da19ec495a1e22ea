/* The feature levels at which replication changes. The cluster's user chooses
 * the highest level that a node offers. A released level is permanent. */
#ifndef CLUSTER_COMMON_LEVELS_H
#define CLUSTER_COMMON_LEVELS_H

/* A node serves only at the previous release's level or above. Only apply and
 * the readers of stored data may name that level or a lower one. */
#define SERVING_LEVEL   9U
#define SERVING_RELEASE "0.9.0"
/* The remedy for a rolling upgrade from a lower level. */
#define SERVING_ADVICE                                                         \
    "stop all nodes and start them with this version, or "                     \
    "install " SERVING_RELEASE " on all nodes first, without "                 \
    "cluster_feature_level"

/* ---- level 2: version 0.2.0 */

/* The log has a journal file, which an older version cannot read. */
#define JOURNAL_LEVEL 2U

/* ---- level 3: version 0.3.0 */

/* The log has two journal files. */
#define PAIR_LEVEL 3U

/* ---- level 4: version 0.4.0 */

/* The log records its lineage, which tells copies of a cluster apart. */
#define LINEAGE_LEVEL 4U

/* ---- level 6: version 0.6.0 */

/* The log records the longest lease that a leader may grant. */
#define LEASE_LIMIT_LEVEL 6U

#endif
