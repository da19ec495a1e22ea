/* Keeps histories apart: those of two clusters with the same name and member
 * list, and the branches of one cluster after its disks were rolled back.
 * Private to cluster/core. Owner: the cluster thread. */
#ifndef CLUSTER_CORE_IDENTITY_H
#define CLUSTER_CORE_IDENTITY_H

#include "cluster/core/entry.h"

struct core;

/* A node's account of its data. It is part of the greeting. */
struct data_report {
    bool present;     /* false: the peer has not greeted yet */
    bool used;        /* its history has seen a live node */
    uint8_t fault;    /* enum cluster_data_fault */
    uint64_t members; /* bit per id */
    uint64_t applied, applied_term;
    struct lineage lineage;
    char moved_to[CLUSTER_ADDRESS_SIZE]; /* see core_relocate(); else "" */
    /* Of a node that was itself restored from a backup; else 0 and "". The
     * greeting carries them apart from the rest. */
    uint64_t restored_index;
    char restored_at[CLUSTER_ADDRESS_SIZE];
};

struct identity {
    struct data_report peers[CLUSTER_NODES_MAX + 1]; /* on the current link */
    uint64_t foreign;        /* peers with another history, bit per id */
    uint64_t forked;         /* those of them with this cluster's identity */
    bool changed;            /* the peers have yet to learn of a new epoch */
    uint64_t restored_index; /* see core_start */
    uint64_t started_ms;
};

void identity_report(const struct core *c, struct data_report *out);
void data_report_encode(const struct data_report *r, struct buf *out);
/* Errors set in->failed. */
void data_report_decode(struct data_report *r, struct reader *in);

/* Adds the nonce or a random number to an entry of the leader. */
void identity_stamp(const struct core *c, struct entry *e);
void identity_apply(struct core *c, const struct entry *e, uint64_t term,
                    uint64_t index, struct bytes encoded);

/* Compares a peer's last greeting with this node's history, and updates
 * `foreign` and `forked`. `own` is from identity_report(). */
void identity_compare(struct core *c, const struct data_report *own,
                      uint64_t node);
void identity_link_down(struct core *c, uint64_t node);

/* Whether a snapshot continues this node's history. */
bool identity_admits_snapshot(const struct core *c, const struct position *p);
/* False for a Raft message that would overwrite a committed entry, or elect a
 * leader that lacks one. Raft itself excludes both only if no disk forgets. */
bool identity_admits_message(const struct core *c, struct bytes body);
/* Whether every member has greeted this node, or has had the time to. */
bool identity_has_met_members(const struct core *c);
/* A member has committed entries that this node's history lacks for good, or is
 * its successor. The node must not serve while it can reach that member. */
bool identity_halts(const struct core *c);
void identity_status(const struct core *c, struct cluster_status *out);

#endif
