/* The mesh's insides: mesh.c (the set of nodes, sending, time), link.c
 * (our connection to a node: sends DATA), dial.c (how it comes about),
 * peer.c (a peer worker's connection to us: receives DATA).
 * Owner: the worker. */
#ifndef BROKER_ROUTE_MESH_PRIVATE_H
#define BROKER_ROUTE_MESH_PRIVATE_H

#include "base/list.h"
#include "broker/mesh/bulk.h"
#include "broker/mesh/frame.h"
#include "broker/mesh/mesh.h"
#include "broker/mesh/wire.h"
#include "broker/route/exchange.h"

#define MESH_NODES_MAX 64u

/* Who waits for the frames of one mesh_send(). */
struct mesh_ticket {
    struct mesh_ticket *next; /* in mesh.settled */
    uint64_t ticket;
    unsigned waits; /* for so many links */
};

/* A frame for a member on a node that is gone. */
struct mesh_lost {
    struct message *message; /* a reference */
    uint64_t group, member;
    bool sent;
};

enum mesh_link_state {
    MESH_LINK_WAITING, /* for the next attempt */
    MESH_LINK_DIALING,
    MESH_LINK_STARTING, /* START is sent, no ACK yet */
    MESH_LINK_UP,
};

/* To one incarnation of one node. */
struct mesh_link {
    struct mesh *mesh;
    uint64_t node, incarnation;
    char address[64];
    enum mesh_link_state state;
    struct mesh_wire wire;
    struct dialer *dialer; /* while it is dialing */
    struct event *retry;   /* the next attempt */
    unsigned backoff_ms;
    uint64_t began_ms; /* this attempt */
    /* How long the completed steps of this attempt took; 0 once it is up. */
    uint64_t handshake_ms;
    uint64_t heard_ms; /* last sign of life, or creation */
    uint64_t told_ms;  /* unreachable was told, or creation */

    struct mesh_out *first, *last; /* unacknowledged, by number */
    struct mesh_out *next;         /* first one not yet on this connection */
    uint64_t next_seq;
    struct mesh_bulk bulk; /* frames that are not numbered yet */
    size_t bulk_bytes;     /* of those */
    uint64_t probed_ms;    /* a round trip is measured since then; 0: none */
    size_t bytes;    /* of all frames */
    uint64_t shed;   /* QoS 0 messages dropped since the last tick */
    bool was_full;   /* somebody was refused */
    bool complained; /* about this outage */
};

/* From one worker of one incarnation of a node. */
struct mesh_peer {
    struct list link; /* mesh.peers */
    struct mesh *mesh;
    uint64_t node, incarnation;
    uint32_t worker;
    uint64_t seq; /* received and handed over up to here */
    struct mesh_wire wire;
    bool started; /* START came on this connection */
    bool held;    /* `received` refused the next frame */
    bool owes;    /* an acknowledgement, at the end of the turn */
};

struct mesh {
    struct mesh_options opt;
    uint64_t incarnation;            /* own; 0: none open */
    uint64_t newest[MESH_NODES_MAX]; /* incarnation last seen live, by node */
    struct mesh_link *links[MESH_NODES_MAX];
    uint64_t linked; /* bits of links */
    struct list peers;
    struct mesh_ticket *settled; /* nobody is waited for: to be told */
    struct mesh_lost *lost;      /* to be told, in order */
    size_t lost_count, lost_cap;
    struct event *tick;
};

/* True of an incarnation that was live here and is not any more. */
bool mesh_is_closed(const struct mesh *m, uint64_t node, uint64_t incarnation);

/* ---- links */
struct mesh_link *mesh_link_create(struct mesh *m,
                                   const struct exchange_peer *to);
/* Drops the frames: nobody waits for them any more. With `left`, when the node
 * is gone, those for members of groups go to mesh.lost. */
void mesh_link_destroy(struct mesh_link *l, bool left);
bool mesh_link_has_room(const struct mesh_link *l, const struct message *msg);
void mesh_link_add(struct mesh_link *l, struct message *msg,
                   const struct mesh_data *data, struct mesh_ticket *ticket);
/* Writes what it can; a broken connection is dialled again. */
void mesh_link_flush(struct mesh_link *l);
void mesh_link_tick(struct mesh_link *l, uint64_t now_ms);
/* The hello is accepted, and the wire is open. */
void mesh_link_start(struct mesh_link *l);
void mesh_link_readable(struct mesh_link *l);

/* ---- dialling */
void mesh_dial(struct mesh_link *l);
/* Gives up the connection or attempt, and tries again after a while. */
void mesh_dial_again(struct mesh_link *l);
/* Gives up for good. */
void mesh_dial_close(struct mesh_link *l);

/* ---- peers */
void mesh_peer_accept(struct mesh *m, const struct exchange_mesh *conn);
void mesh_peer_destroy(struct mesh_peer *p);
void mesh_peer_resume(struct mesh_peer *p);
void mesh_peer_report_lag(struct mesh_peer *p, const struct lag_notice *notice);
void mesh_peer_tick(struct mesh_peer *p);
void mesh_peer_flush(struct mesh_peer *p);

/* ---- tickets */
struct mesh_ticket *mesh_ticket_create(uint64_t ticket);
/* One link less is waited for. */
void mesh_ticket_answer(struct mesh *m, struct mesh_ticket *t);
/* Tells those who wait for nobody any more. */
void mesh_tell_settled(struct mesh *m);

#endif
