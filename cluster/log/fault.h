/* Damage in this node's log. Unlike a cluster_data_fault, it does not change
 * the node's role, and peers do not learn of it. */
#ifndef CLUSTER_LOG_FAULT_H
#define CLUSTER_LOG_FAULT_H

/* In the data directory: where a rejoin moves the log and the state. */
#define OFFLINE_ONLY_COPY "only-copy"

enum log_fault {
    LOG_FAULT_NONE,
    LOG_FAULT_SET_ASIDE,  /* the node has rejoined, and keeps the damaged log */
    LOG_FAULT_REPAIRABLE, /* the running node stores the data again */
    LOG_FAULT_PAGE,       /* the log must be replaced */
};

#endif
