/* The client ids that are looking for a node, because their own has failed or
 * has disconnected them. A node that cannot serve such a client closes the
 * connection without a CONNACK: mqtt.js and mosquitto_sub take any refusal as
 * final. Other clients get a reason code, so that one-shot programs fail.
 *
 * A client that connects without an id gets a new one each time. All such
 * clients with the same address and user name share a further entry.
 *
 * Owner: any thread; a node has one table. Times are those of clock_boot_ms().
 * Limit: two generations of REDIRECTS_GENERATION_MAX ids, 16 MiB in all. When
 * the newer one is full, the older one is forgotten early. */
#ifndef BROKER_LIMITS_REDIRECTS_H
#define BROKER_LIMITS_REDIRECTS_H

#include "base/bytes.h"

#define REDIRECTS_GENERATION_MAX 250000U
/* An id is kept for one to two such periods after its last use. Libraries wait
 * up to two minutes between attempts. */
#define REDIRECTS_GENERATION_MS (5U * 60 * 1000)
/* Longer than the usual delay before a library reconnects, up to 10 s. */
#define REDIRECT_MS 15000U
/* The largest output of redirects_encode(). */
#define REDIRECTS_ENCODED_MAX ((size_t)REDIRECTS_GENERATION_MAX * 2 * 8 + 12)

/* An assigned client id is a prefix, and this many hexadecimal digits. */
#define ASSIGNED_ID_DIGITS 32U

enum redirect_flags {
    REDIRECT_NONE = 0,
    REDIRECT_EXPECTED = 1, /* a refusal has no CONNACK */
    /* Not even accepted for QoS 0, because libraries with a list of servers try
     * the next one only if CONNECT fails. */
    REDIRECT_BLOCKED = 2,
    /* It was closed once so that it tries another node, and may now stay. */
    REDIRECT_NUDGED = 4,
};

struct redirects;

struct redirect_client {
    struct bytes id, address, username;
};

struct redirects *redirects_create(void);
void redirects_destroy(struct redirects *r);

/* These two each set one flag, and keep the other. */
void redirects_expect(struct redirects *r, struct bytes client_id);
/* The block lasts for REDIRECT_MS. */
void redirects_block(struct redirects *r, struct bytes client_id,
                     uint64_t now_ms);
/* Sets REDIRECT_NUDGED and REDIRECT_EXPECTED. */
void redirects_nudge(struct redirects *r, struct bytes client_id);
/* Returns redirect_flags. Counts as a use of an id that is found. */
unsigned redirects_find(struct redirects *r, struct bytes client_id,
                        uint64_t now_ms);
/* The same three for the entry that a client without an id shares. There is
 * none unless `c->id` has the form of an assigned id. */
void redirects_expect_unnamed(struct redirects *r,
                              const struct redirect_client *c);
void redirects_block_unnamed(struct redirects *r,
                             const struct redirect_client *c, uint64_t now_ms);
unsigned redirects_find_unnamed(struct redirects *r,
                                const struct redirect_client *c,
                                uint64_t now_ms);
/* Forgets unused ids. Call it about once a second. */
void redirects_expire(struct redirects *r, uint64_t now_ms);

/* Appends the hashes of the expected ids, for a later process. Returns their
 * number. */
size_t redirects_encode(struct redirects *r, struct buf *out);
/* Call it before any other use of the table. Returns false, and changes
 * nothing, if `encoded` is damaged. */
bool redirects_load(struct redirects *r, struct bytes encoded);

#endif
