/* Who may not connect. A ban is a setting that all nodes agree on, named
 * "ban/<as>/<who>"; its value says why, since when and until when.
 *
 * Exact ones are looked up by name, O(log bans) for a CONNECT. Patterns and
 * networks are all looked at, so they are few. A pattern is a Perl-compatible
 * regular expression; matching ends after BAN_STEPS_MAX steps, and whoever
 * drives it that far is kept out: catastrophic backtracking costs some 100 us
 * and opens no door.
 *
 * Owner of a struct bans: one thread. */
#ifndef BROKER_BAN_H
#define BROKER_BAN_H

#include "broker/state/machine/machine.h"

#define BAN_SETTING      "ban/"
#define BANS_MAX         10000u
#define BAN_PATTERNS_MAX 256u /* and networks */
#define BAN_PATTERN_MAX  256u /* bytes */
#define BAN_WHO_MAX      1024u
#define BAN_TEXT_MAX     256u
#define BAN_STEPS_MAX    10000u

enum ban_as {
    BAN_CLIENT_ID,
    BAN_USERNAME,
    BAN_ADDRESS,
    BAN_CLIENT_ID_PATTERN,
    BAN_USERNAME_PATTERN,
    BAN_NETWORK, /* address/bits */
    BAN_KINDS,
};

struct ban {
    enum ban_as as;
    struct bytes who, by, reason;
    uint64_t at_ms, until_ms; /* cluster time; until 0: for ever */
};

/* EMQX's names: "clientid" … */
const char *ban_as_name(enum ban_as as);
/* BAN_KINDS when there is no such name. */
enum ban_as ban_as_parse(struct bytes name);
static inline bool ban_is_pattern(enum ban_as as)
{
    return as >= BAN_CLIENT_ID_PATTERN;
}
/* NULL, or what is wrong with it: a sentence. */
const char *ban_wrong(const struct ban *b);

/* Appends the setting's name; its value. Addresses are written one way. */
void ban_add_name(struct buf *out, enum ban_as as, struct bytes who);
void ban_add_value(struct buf *out, const struct ban *b);
/* The texts point into the setting. False: it is none. */
bool ban_read(struct bytes name, struct bytes value, struct ban *out);
static inline bool ban_is_over(const struct ban *b, uint64_t now_ms)
{
    return b->until_ms != 0 && b->until_ms <= now_ms;
}

/* ---- what is needed beside the machine's settings to judge */
struct bans;
struct bans *bans_create(void);
void bans_destroy(struct bans *b); /* accepts NULL */
/* A setting changed (value empty: it is gone). True for a new ban. */
bool bans_note(struct bans *b, struct bytes name, struct bytes value);

/* False: there has been none, nobody need be asked about. */
bool bans_any(const struct bans *b);

struct ban_client {
    struct bytes client_id, username, address;
};
/* Is there a ban that keeps this client out? */
bool bans_hold(const struct bans *b, const struct machine *m,
               const struct ban_client *c, uint64_t now_ms);

#endif
