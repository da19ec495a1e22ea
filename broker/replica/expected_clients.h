/* Carries the table of expected clients (broker/limits/redirects.h) across a
 * restart, so that a starting node without a quorum recognizes them.
 *
 * The state and the log name the clients that were connected when the node
 * stopped or crashed. They lack those that a stopping node has disconnected, so
 * a node also stores its table when it stops. A file that cannot be read or
 * written is logged; its clients then get a reason code like new ones.
 *
 * A CONNACK waits for a majority's disks, which need not include this node's.
 * So after a crash, the clients that connected during its last write are new.
 *
 * Owner: the thread that starts the replica, while the cluster thread and the
 * workers do not run. Both functions do nothing on a cluster of one. */
#ifndef BROKER_REPLICA_EXPECTED_CLIENTS_H
#define BROKER_REPLICA_EXPECTED_CLIENTS_H

struct replica;

void expected_clients_load(const struct replica *r);
void expected_clients_store(const struct replica *r);

#endif
