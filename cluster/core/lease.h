/* Leases: until when a node may acknowledge without asking. A node asks the
 * leader; the grant runs from the time of the request on the node's own clock,
 * and ends at the latest D after the start of the leader's last round that a
 * majority answered "still in your term". So all grants of a leader end before
 * the election of its successor + D, and that one declares nobody down before
 * then. More exactly, they end D after a majority last heard that leader, which
 * its voters tell the successor: who is plainly gone is declared down then. The
 * same frames carry what else the leader should know of a node.
 *
 * Nodes may be configured with different values of D. The log records a limit
 * that no grant exceeds, and a successor waits for that long.
 *
 * Owner: the cluster thread. Times are CLOCK_BOOTTIME in ms; those of the node
 * and of the leader are never compared with each other. */
#ifndef CLUSTER_LEASE_H
#define CLUSTER_LEASE_H

#include "cluster/common/types.h"
#include "cluster/core/health.h"
#include "cluster/core/store_report.h"
#include "cluster/core/time.h"

/* A leader cannot take its own vote away, so it asks its successor. */
enum lease_wish {
    LEASE_WISH_NONE,
    LEASE_WISH_REMOVE,
    LEASE_WISH_DEMOTE,
    LEASE_WISH_DOWN, /* the node has stopped serving */
};

struct lease_ask {
    uint64_t boot;        /* of the node, now: echoed by the answer */
    uint64_t term;        /* the node's */
    uint64_t heard;       /* leader's clock in its last answer of this term */
    uint64_t incarnation; /* open one, or 0 */
    uint64_t wanted;      /* incarnation to be opened, or 0 */
    uint64_t sent;        /* number of the next command it would send */
    uint64_t unlinked;    /* live nodes without a link for D */
    uint64_t wall;        /* the node's wall clock */
    uint64_t time;        /* cluster time as the node knows it, or 0 */
    uint32_t level;       /* highest machine level it offers */
    uint64_t parted;      /* ms since it heard a leader of an earlier term, or
                             was that; 0 is always safe */
    struct resource_report resources;
    uint8_t wish; /* enum lease_wish */
    struct health_report health;
    struct store_report store;
};

struct lease_answer {
    uint64_t boot; /* echo of the ask; 0: unasked */
    uint64_t term;
    uint64_t clock;       /* the leader's, now */
    uint64_t incarnation; /* grant and next are for this one */
    uint64_t grant;       /* ms from `boot`; 0: none */
    uint64_t next;        /* command number wanted; 0: none taken now */
    uint64_t sent;        /* echo; UINT64_MAX: something is missing */
    uint64_t commit;
    uint64_t time;         /* cluster time, or 0 */
    uint64_t config_index; /* of the leader's committed configuration */
    bool member;           /* the node is in that configuration */
    struct resource_summary resources;
    struct health_verdict health;
    struct cluster_stores stores;
};

void lease_ask_encode(const struct lease_ask *a, struct buf *out);
void lease_answer_encode(const struct lease_answer *a, struct buf *out);
/* 0 or ERR_CORRUPT. */
int lease_ask_decode(struct lease_ask *a, struct reader *in);
int lease_answer_decode(struct lease_answer *a, struct reader *in);

/* ---- at the node */
struct lease {
    uint64_t until; /* own clock; 0: none */
    uint64_t next_ask;
    uint64_t heard; /* leader's clock, to be echoed */
    uint64_t heard_term;
};

/* Takes a grant for the open incarnation. */
void lease_granted(struct lease *l, const struct lease_answer *a, uint64_t now);
void lease_drop(struct lease *l);

/* ---- at the leader */
struct lessor {
    uint64_t d;     /* D in ms, for this leader's grants */
    uint64_t d_max; /* the same for any leader's; at least `d` */
    uint64_t since; /* elected, or woken up after a pause */
    uint64_t seen;  /* last call of lessor_awake() */
    uint64_t replicas; /* live nodes without a vote, bit per id */
    uint64_t impaired; /* nodes that lag or are degraded, bit per id */
    /* The step that the voters' wall clocks seem to demand of the calendar. */
    struct {
        bool known;
        int64_t ms;
        uint64_t since; /* 0: since their first readings in this term */
    } step;
    struct lessee {
        uint64_t heard;   /* own clock, as the node echoed it */
        uint64_t asked;   /* when it last asked; 0: not in this term */
        uint64_t granted; /* when it was last granted something */
        uint64_t parted;  /* when it heard the last of earlier leaders, or 0 */
        uint64_t renewed; /* when its incarnation opened in this term, or 0 */
        uint64_t unlinked;
        uint64_t up_proposed; /* incarnation */
        uint32_t level;
        int64_t wall_offset, time_offset; /* to the own clock */
        bool time_known;
        bool condemned; /* gets nothing more for this incarnation */
        bool returned;  /* this incarnation uses no grant any more */
    } nodes[CLUSTER_NODES_MAX + 1];
};

void lessor_init(struct lessor *s, uint64_t lease_ms, uint64_t now);
/* Adopts the limit that the log has recorded; 0: none. */
void lessor_limit(struct lessor *s, uint64_t lease_ms, uint64_t limit_ms);
/* Every turn: a leader that was stopped for long has not heard the others; it
 * counts anew. */
void lessor_awake(struct lessor *s, uint64_t now);
void lessor_asked(struct lessor *s, uint64_t node, const struct lease_ask *a,
                  uint64_t term, uint64_t now);
/* Until when anything may be granted: start of the last majority round + D. */
uint64_t lessor_horizon(const struct lessor *s, uint64_t voters, uint64_t self,
                        uint64_t now);
/* Grants up to the horizon: ms from now, 0 for none. */
uint64_t lessor_grant(struct lessor *s, uint64_t node, uint64_t horizon,
                      uint64_t now);
/* No grant to this node can still run. */
bool lessor_expired(const struct lessor *s, uint64_t node, uint64_t now);
/* Nor one of any earlier leader, to whomever. */
bool lessor_succeeded(const struct lessor *s, uint64_t voters, uint64_t now);
/* Nothing more for the node's incarnation, from now on. */
void lessor_condemn(struct lessor *s, uint64_t node);
/* The node's open incarnation has stopped for good, so its lease has expired.
 */
void lessor_returned(struct lessor *s, uint64_t node);
/* Another incarnation is open. */
void lessor_renewed(struct lessor *s, uint64_t node, uint64_t now);
/* Of a pair of live nodes that cannot reach each other, the one to go: the one
 * that is not self, a replica, with fewer links, impaired, else the larger id.
 * 0: none. What self misses is in its own `unlinked`. */
uint64_t lessor_outcast(const struct lessor *s, uint64_t live, uint64_t self,
                        uint64_t now);
/* Wall clocks of voters that asked lately, the own one included; false when
 * they are no majority. */
bool lessor_walls(const struct lessor *s, uint64_t voters, uint64_t self,
                  int64_t own_offset, uint64_t now, struct time_samples *out);

#endif
