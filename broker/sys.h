/* $SYS: what the node says of itself, every sys_interval seconds: Mosquitto's
 * tree below $SYS/broker, and EMQX's below $SYS/brokers/<node name>. Only
 * values that changed are published; all of them wait for those who subscribe
 * later. Below $SYS/broker a client sees the node that it is connected to;
 * below $SYS/brokers all nodes. */
#ifndef BROKER_SYS_H
#define BROKER_SYS_H

#include "broker/replica/replica.h"

struct sys;

struct sys_options {
    const char *node_name; /* copied */
    unsigned interval_s;   /* 0: silent */
    struct replica *replica;
    struct worker *const *workers; /* started; outlive it */
    unsigned worker_count;
};

/* Starts a thread of its own. */
struct sys *sys_start(const struct sys_options *opt);
/* Any thread. */
void sys_set_interval(struct sys *s, unsigned interval_s);
/* Before the workers and the replica stop. Accepts NULL. */
void sys_stop(struct sys *s);

#endif
