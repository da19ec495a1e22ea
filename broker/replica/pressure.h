/* Admission while disk or memory is short (enum cluster_refusal). Only work
 * that adds to the stored state is refused. Whatever shrinks it goes on:
 * consumers connect and acknowledge, and operators delete. Owner: the cluster
 * thread. */
#ifndef BROKER_REPLICA_PRESSURE_H
#define BROKER_REPLICA_PRESSURE_H

#include "broker/state/ground/command.h"

struct replica;

/* Both return true if the command is to be refused with 0x97, and count it. */
bool replica_refuses_publish(const struct replica *r,
                             const struct command_publish *publish);
bool replica_refuses_open(const struct replica *r,
                          const struct command_open *open);

#endif
