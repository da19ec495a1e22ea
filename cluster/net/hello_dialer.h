/* The cluster's hello in the form that a dialer calls. Owner: any thread. */
#ifndef CLUSTER_NET_HELLO_DIALER_H
#define CLUSTER_NET_HELLO_DIALER_H

#include "base/dial/dialer.h"
#include "cluster/net/hello.h"

#include <stdatomic.h>

/* The node that dials, and what for. */
struct hello_origin {
    const struct hello_self *self;
    const _Atomic uint64_t *incarnation;
    enum hello_purpose purpose;
};

/* `origin` must outlive the result. */
struct dialer_hello hello_for_dialer(struct hello_origin *origin);

#endif
