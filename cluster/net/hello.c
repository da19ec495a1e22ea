#include "cluster/net/hello.h"

#include "base/error.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/sched/locked_copy.h"
#include "cluster/common/types.h"
#include "cluster/net/wire.h"

#include <assert.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <string.h>

#define HELLO_MAGIC UINT64_C(0x41564f434554434c) /* "AVOCETCL" */

/* Different for each direction, so that neither side's proof can be played
 * back to it as the other's. */
#define LABEL_DIALER   "avocet dialer"
#define LABEL_ACCEPTOR "avocet acceptor"

struct cluster_hello {
    struct hello_self self;
    uint8_t body[HELLO_BODY_LEN];
    uint8_t challenge[HELLO_NONCE_LEN];
    enum { DIAL_START, DIAL_SENT, DIAL_PROVED, DIAL_DONE } state;
    enum hello_refusal refusal;
};

struct hello_guest {
    struct hello_self self;
    const char *secret; /* the one that the dialer has proved, or NULL */
    uint64_t incarnation;
    uint64_t nodes; /* bits: whom its certificate names */
    uint8_t body[HELLO_BODY_LEN];
    uint8_t challenge[HELLO_NONCE_LEN];
    struct hello_intro intro;
    enum { GUEST_START, GUEST_CHALLENGED, GUEST_DONE } state;
    enum hello_refusal refusal;
};

const char *hello_refusal_text(enum hello_refusal reason)
{
    switch (reason) {
    case HELLO_OK:
        return "no reason";
    case HELLO_BAD_FORM:
        return "the handshake is malformed";
    case HELLO_BAD_VERSION:
        return "the protocol versions are incompatible: stop all nodes and "
               "start them with the same version";
    case HELLO_BAD_CLUSTER:
        return "the cluster name differs";
    case HELLO_BAD_NODE:
        return "the peer has an unexpected node id";
    case HELLO_SECRET_WANTED:
        return "a cluster secret is required";
    case HELLO_SECRET_UNKNOWN:
        return "the peer has no cluster secret";
    case HELLO_BAD_PROOF:
        return "the cluster secret differs";
    case HELLO_OTHER_CERTIFICATE:
        return "the certificate is for another node";
    case HELLO_REFUSAL_MAX:
        break;
    }
    return "unknown reason";
}

void hello_set_secrets(struct hello_self *self,
                       const struct hello_secrets *secrets)
{
    locked_copy(&self->secrets, secrets, sizeof *secrets);
}

static bool uses_secret(const struct hello_self *self)
{
    return self->secrets.primary[0] != '\0';
}

/* mac = HMAC-SHA-256(secret, label | hello | challenge | incarnation) */
static void mac_of(uint8_t mac[HELLO_MAC_LEN], const char *secret,
                   const char *label, const uint8_t *body,
                   const uint8_t *challenge, uint64_t incarnation)
{
    struct buf said = {0};
    buf_add_blob(&said, bytes_str(label));
    buf_add(&said, body, HELLO_BODY_LEN);
    buf_add(&said, challenge, HELLO_NONCE_LEN);
    buf_add_u64(&said, incarnation);
    unsigned len = 0;
    if (HMAC(EVP_sha256(), secret, (int)strlen(secret), said.data, said.len,
             mac, &len) == NULL ||
        len != HELLO_MAC_LEN) {
        fatal("cluster", "HMAC-SHA-256 is not available");
    }
    buf_close(&said);
}

static bool mac_equal(const uint8_t *mac, struct bytes given)
{
    return bytes_equal_secret(bytes_of(mac, HELLO_MAC_LEN), given);
}

/* ---- dialer */

struct cluster_hello *hello_dial(const struct hello_self *self,
                                 const struct hello_intro *intro)
{
    struct cluster_hello *h = mem_zalloc(1, sizeof *h);
    locked_copy(&h->self, self, sizeof *self);
    uint8_t nonce[HELLO_NONCE_LEN];
    rand_secret(nonce, sizeof nonce);

    struct buf b = {0};
    buf_add_u64(&b, HELLO_MAGIC);
    buf_add_u16(&b, WIRE_VERSION);
    buf_add_u64(&b, self->name_hash);
    buf_add_u64(&b, intro->from);
    buf_add_u64(&b, intro->to);
    buf_add_u64(&b, intro->incarnation);
    buf_add_u32(&b, intro->worker);
    buf_add_u8(&b, (uint8_t)intro->purpose);
    buf_add_u8(&b, uses_secret(&h->self));
    buf_add_u32(&b, 0); /* reserved */
    buf_add(&b, nonce, sizeof nonce);
    assert(b.len == HELLO_BODY_LEN);
    memcpy(h->body, b.data, b.len);
    buf_close(&b);
    return h;
}

enum hello_refusal hello_dial_refusal(const struct cluster_hello *h)
{
    return h->refusal;
}

void cluster_hello_end(struct cluster_hello *h)
{
    if (h == NULL) {
        return;
    }
    OPENSSL_cleanse(h, sizeof *h);
    mem_free(h);
}

static int dial_challenge(struct cluster_hello *h, struct bytes body,
                          struct buf *out)
{
    if (h->state != DIAL_SENT || !uses_secret(&h->self) ||
        body.len != HELLO_NONCE_LEN) {
        return ERR_DENIED;
    }
    memcpy(h->challenge, body.p, body.len);
    uint8_t mac[HELLO_MAC_LEN];
    mac_of(mac, h->self.secrets.primary, LABEL_DIALER, h->body, h->challenge,
           0);
    wire_encode(out, WIRE_PROOF, bytes_of(mac, sizeof mac));
    h->state = DIAL_PROVED;
    return 0;
}

static int dial_accepted(struct cluster_hello *h, struct bytes body)
{
    struct reader r = reader_of(body);
    uint64_t incarnation = reader_u64(&r);
    struct bytes given = reader_bytes(&r, reader_left(&r));
    if (r.failed) {
        return ERR_DENIED;
    }
    if (!uses_secret(&h->self)) {
        if (h->state != DIAL_SENT || given.len != 0) {
            return ERR_DENIED;
        }
    } else {
        if (h->state != DIAL_PROVED) {
            return ERR_DENIED; /* a stranger that asks for no proof */
        }
        uint8_t mac[HELLO_MAC_LEN];
        mac_of(mac, h->self.secrets.primary, LABEL_ACCEPTOR, h->body,
               h->challenge, incarnation);
        if (!mac_equal(mac, given)) {
            return ERR_DENIED;
        }
    }
    h->state = DIAL_DONE;
    return 1;
}

static int dial_refused(struct cluster_hello *h, struct bytes body)
{
    uint8_t reason = body.len == 1 ? body.p[0] : HELLO_BAD_FORM;
    h->refusal = reason > HELLO_OK && reason < HELLO_REFUSAL_MAX
                     ? (enum hello_refusal)reason
                     : HELLO_REFUSAL_MAX;
    return ERR_DENIED;
}

static int dial_frame(struct cluster_hello *h, const struct wire_frame *f,
                      struct buf *out)
{
    switch (f->kind) {
    case WIRE_CHALLENGE:
        return dial_challenge(h, f->body, out);
    case WIRE_ACCEPT:
        return dial_accepted(h, f->body);
    case WIRE_REFUSE:
        return dial_refused(h, f->body);
    default:
        return ERR_DENIED;
    }
}

int cluster_hello_step(struct cluster_hello *h, struct buf *in, struct buf *out)
{
    assert(h->state != DIAL_DONE);
    if (h->state == DIAL_START) {
        wire_encode(out, WIRE_HELLO, bytes_of(h->body, sizeof h->body));
        h->state = DIAL_SENT;
    }
    for (;;) {
        struct wire_frame f;
        long used = wire_decode(&f, buf_bytes(in), WIRE_HELLO_MAX);
        if (used <= 0) {
            return used == 0 ? 0 : ERR_DENIED;
        }
        int rc = dial_frame(h, &f, out);
        buf_consume(in, (size_t)used);
        if (rc != 0) {
            return rc;
        }
    }
}

/* ---- acceptor */

struct hello_guest *hello_guest_create(const struct hello_self *self,
                                       uint64_t incarnation, uint64_t nodes)
{
    struct hello_guest *g = mem_zalloc(1, sizeof *g);
    g->nodes = nodes;
    locked_copy(&g->self, self, sizeof *self);
    g->incarnation = incarnation;
    return g;
}

enum hello_refusal hello_guest_refusal(const struct hello_guest *g)
{
    return g->refusal;
}

void hello_guest_destroy(struct hello_guest *g)
{
    if (g == NULL) {
        return;
    }
    OPENSSL_cleanse(g, sizeof *g);
    mem_free(g);
}

static int refuse(struct hello_guest *g, struct buf *out,
                  enum hello_refusal reason)
{
    uint8_t code = (uint8_t)reason;
    wire_encode(out, WIRE_REFUSE, bytes_of(&code, 1));
    g->refusal = reason;
    return ERR_DENIED;
}

static int accept_guest(struct hello_guest *g, struct buf *out)
{
    struct buf body = {0};
    buf_add_u64(&body, g->incarnation);
    if (g->secret != NULL) {
        uint8_t mac[HELLO_MAC_LEN];
        mac_of(mac, g->secret, LABEL_ACCEPTOR, g->body, g->challenge,
               g->incarnation);
        buf_add(&body, mac, sizeof mac);
    }
    wire_encode(out, WIRE_ACCEPT, buf_bytes(&body));
    buf_close(&body);
    g->state = GUEST_DONE;
    return 1;
}

/* What is wrong with a HELLO, apart from the secret; fills intro. */
static enum hello_refusal check_intro(const struct hello_guest *g,
                                      struct bytes body,
                                      struct hello_intro *intro,
                                      bool *has_secret)
{
    struct reader r = reader_of(body);
    if (reader_u64(&r) != HELLO_MAGIC) {
        return HELLO_BAD_FORM;
    }
    /* Before the length: another version may be of another length. */
    if (reader_u16(&r) != WIRE_VERSION) {
        return r.failed ? HELLO_BAD_FORM : HELLO_BAD_VERSION;
    }
    uint64_t name_hash = reader_u64(&r);
    intro->from = reader_u64(&r);
    intro->to = reader_u64(&r);
    intro->incarnation = reader_u64(&r);
    intro->worker = reader_u32(&r);
    uint8_t purpose = reader_u8(&r);
    *has_secret = reader_u8(&r) != 0;
    (void)reader_u32(&r); /* reserved */
    (void)reader_bytes(&r, HELLO_NONCE_LEN);
    if (!reader_done(&r) || purpose < HELLO_CONTROL || purpose > HELLO_MESH) {
        return HELLO_BAD_FORM;
    }
    intro->purpose = (enum hello_purpose)purpose;
    if (name_hash != g->self.name_hash) {
        return HELLO_BAD_CLUSTER;
    }
    if (intro->to != g->self.id || intro->from == g->self.id ||
        intro->from == 0 || intro->from > CLUSTER_NODES_MAX) {
        return HELLO_BAD_NODE;
    }
    if ((g->nodes & CLUSTER_NODE_BIT(intro->from)) == 0) {
        return HELLO_OTHER_CERTIFICATE;
    }
    return HELLO_OK;
}

static int guest_hello(struct hello_guest *g, struct bytes body,
                       struct buf *out)
{
    bool has_secret = false;
    enum hello_refusal wrong = check_intro(g, body, &g->intro, &has_secret);
    if (wrong != HELLO_OK) {
        return refuse(g, out, wrong);
    }
    if (has_secret != uses_secret(&g->self)) {
        return refuse(g, out,
                      has_secret ? HELLO_SECRET_UNKNOWN : HELLO_SECRET_WANTED);
    }
    assert(body.len == HELLO_BODY_LEN);
    memcpy(g->body, body.p, body.len);
    if (!has_secret) {
        return accept_guest(g, out);
    }
    rand_secret(g->challenge, sizeof g->challenge);
    wire_encode(out, WIRE_CHALLENGE,
                bytes_of(g->challenge, sizeof g->challenge));
    g->state = GUEST_CHALLENGED;
    return 0;
}

static int guest_proof(struct hello_guest *g, struct bytes body,
                       struct buf *out)
{
    const char *const accepted[] = {g->self.secrets.primary,
                                    g->self.secrets.secondary};
    for (size_t i = 0; i < 2 && accepted[i][0] != '\0'; i++) {
        uint8_t mac[HELLO_MAC_LEN];
        mac_of(mac, accepted[i], LABEL_DIALER, g->body, g->challenge, 0);
        if (mac_equal(mac, body)) {
            g->secret = accepted[i];
            return accept_guest(g, out);
        }
    }
    return refuse(g, out, HELLO_BAD_PROOF);
}

int hello_guest_step(struct hello_guest *g, struct buf *in, struct buf *out,
                     struct hello_intro *intro)
{
    assert(g->state != GUEST_DONE);
    for (;;) {
        struct wire_frame f;
        long used = wire_decode(&f, buf_bytes(in), WIRE_HELLO_MAX);
        if (used == 0) {
            return 0;
        }
        if (used < 0) {
            return refuse(g, out, HELLO_BAD_FORM);
        }
        int rc = 0;
        if (g->state == GUEST_START && f.kind == WIRE_HELLO) {
            rc = guest_hello(g, f.body, out);
        } else if (g->state == GUEST_CHALLENGED && f.kind == WIRE_PROOF) {
            rc = guest_proof(g, f.body, out);
        } else {
            rc = refuse(g, out, HELLO_BAD_FORM);
        }
        buf_consume(in, (size_t)used);
        if (rc != 0) {
            *intro = g->intro;
            return rc;
        }
    }
}
