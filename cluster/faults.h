/* What the verification has found in this node's log. Any thread. */
#ifndef CLUSTER_FAULTS_H
#define CLUSTER_FAULTS_H

#include "cluster/log/fault.h"

struct cluster;

enum log_fault cluster_log_fault(const struct cluster *c);

#endif
