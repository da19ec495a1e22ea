/* The hello that every connection between nodes begins with: who, to whom, of
 * which cluster, for what. With a shared secret both sides prove that they
 * know it, by HMAC-SHA-256 over everything said:
 *
 *   dialer                            acceptor
 *   HELLO(..., nonce d)      ->
 *                            <-       CHALLENGE(nonce a)
 *   PROOF(mac of dialer)     ->
 *                            <-       ACCEPT(incarnation, mac of acceptor)
 *
 * without one: HELLO -> ACCEPT. The dialer proves first, so that whoever only
 * reaches the port gets nothing to guess the secret from. It uses its primary
 * secret. The acceptor answers with whichever of its two secrets matches.
 *
 * A HELLO names the oldest version of the wire that its sender speaks; this
 * program knows one. A later one that speaks several says so in the reserved
 * field, which this one accepts without looking; a plain ACCEPT means the
 * oldest.
 *
 * Where the cluster has certificates all of this runs inside TLS
 * (base/tls/channel.h), and a dialer can only be a node that its certificate
 * names. Without them what follows is neither encrypted nor signed: the
 * cluster's network must be private then.
 *
 * Pure byte exchanges; any thread, one thread per object. At most
 * WIRE_HELLO_MAX bytes are looked at per frame. The time limit is the
 * caller's. */
#ifndef CLUSTER_HELLO_H
#define CLUSTER_HELLO_H

#include "base/bytes.h"

#define HELLO_TIMEOUT_MS 5000u
#define HELLO_NONCE_LEN  32u
#define HELLO_MAC_LEN    32u
#define HELLO_BODY_LEN   84u /* of a HELLO frame */

#define HELLO_SECRET_SIZE 1024U /* with the terminator */

enum hello_purpose {
    HELLO_CONTROL = 1,
    HELLO_SNAPSHOT = 2,
    HELLO_MESH = 3,
};

/* Why a hello was refused: sent in REFUSE, for the peer's log. */
enum hello_refusal {
    HELLO_OK = 0,
    HELLO_BAD_FORM,
    HELLO_BAD_VERSION,
    HELLO_BAD_CLUSTER,    /* another cluster's name */
    HELLO_BAD_NODE,       /* not for this node, or from its own id */
    HELLO_SECRET_WANTED,  /* acceptor has a secret, dialer none */
    HELLO_SECRET_UNKNOWN, /* dialer has one, acceptor none */
    HELLO_BAD_PROOF,
    HELLO_OTHER_CERTIFICATE, /* the dialer's names another node */
    HELLO_REFUSAL_MAX
};

/* A sentence part, e.g. "it belongs to another cluster"; static. */
const char *hello_refusal_text(enum hello_refusal reason);

/* Strings; empty: none. There is no secondary secret without a primary one. */
struct hello_secrets {
    char primary[HELLO_SECRET_SIZE];
    char secondary[HELLO_SECRET_SIZE]; /* only accepted, during a rotation */
};

/* What a node says of itself. In use, only hello_set_secrets() changes it. */
struct hello_self {
    uint64_t id;
    uint64_t name_hash;
    struct hello_secrets secrets;
};

/* Applies to the hellos that begin from now on, on any thread. */
void hello_set_secrets(struct hello_self *self,
                       const struct hello_secrets *secrets);

/* What a dialer says. */
struct hello_intro {
    uint64_t from;
    uint64_t to;
    uint64_t incarnation; /* of `from` */
    enum hello_purpose purpose;
    uint32_t worker; /* HELLO_MESH */
};

/* ---- dialer */
struct cluster_hello;
struct cluster_hello *hello_dial(const struct hello_self *self,
                                 const struct hello_intro *intro);
/* Feeds received bytes, appends bytes to send; the first call is made with `in`
 * empty and says the hello. Returns 1 when the peer accepted (unconsumed input
 * stays in `in`; not called again), 0 for more, ERR_DENIED when refused. The
 * time limit (5 s) is the caller's. */
int cluster_hello_step(struct cluster_hello *h, struct buf *in,
                       struct buf *out);
void cluster_hello_end(struct cluster_hello *h);
/* After cluster_hello_step() returned ERR_DENIED: the peer's reason or
 * HELLO_OK when it was this side that refused. */
enum hello_refusal hello_dial_refusal(const struct cluster_hello *h);

/* ---- acceptor */
struct hello_guest;
/* `incarnation`: of this node; `nodes`: bits of those that the dialer may be,
 * see channel_nodes(). */
struct hello_guest *hello_guest_create(const struct hello_self *self,
                                       uint64_t incarnation, uint64_t nodes);
/* Consumes from `in`, appends to `out`. Returns 1 when accepted (`intro` is
 * set; unconsumed input stays in `in`), 0 for more, ERR_DENIED when refused
 * (send `out`, then close). */
int hello_guest_step(struct hello_guest *g, struct buf *in, struct buf *out,
                     struct hello_intro *intro);
enum hello_refusal hello_guest_refusal(const struct hello_guest *g);
void hello_guest_destroy(struct hello_guest *g);

#endif
