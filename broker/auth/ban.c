#include "broker/auth/ban.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/net/cidr.h"

#include <arpa/inet.h>
#include <assert.h>

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

static const char *const names[BAN_KINDS] = {
    [BAN_CLIENT_ID] = "clientid",
    [BAN_USERNAME] = "username",
    [BAN_ADDRESS] = "peerhost",
    [BAN_CLIENT_ID_PATTERN] = "clientid_re",
    [BAN_USERNAME_PATTERN] = "username_re",
    [BAN_NETWORK] = "peerhost_net",
};

const char *ban_as_name(enum ban_as as)
{
    assert(as < BAN_KINDS);
    return names[as];
}

enum ban_as ban_as_parse(struct bytes name)
{
    enum ban_as as = 0;
    while (as < BAN_KINDS && !bytes_equal_str(name, names[as])) {
        as++;
    }
    return as;
}

/* ---- settings */
void ban_add_name(struct buf *out, enum ban_as as, struct bytes who)
{
    struct cidr host;
    char text[INET6_ADDRSTRLEN];
    if (as == BAN_ADDRESS && cidr_parse_address(&host, who) && !host.ipv4) {
        (void)inet_ntop(AF_INET6, host.address, text, sizeof text);
        who = bytes_str(text);
    }
    buf_printf(out, BAN_SETTING "%s/", ban_as_name(as));
    buf_add(out, who.p, who.len);
}

void ban_add_value(struct buf *out, const struct ban *b)
{
    buf_add_uvarint(out, b->at_ms);
    buf_add_uvarint(out, b->until_ms);
    buf_add_blob(out, b->by);
    buf_add_blob(out, b->reason);
}

bool ban_read(struct bytes name, struct bytes value, struct ban *out)
{
    const size_t prefix = sizeof BAN_SETTING - 1;
    if (name.len < prefix || memcmp(name.p, BAN_SETTING, prefix) != 0) {
        return false;
    }
    const uint8_t *slash = memchr(name.p + prefix, '/', name.len - prefix);
    if (slash == NULL) {
        return false;
    }
    size_t at = (size_t)(slash - name.p);
    struct reader r = reader_of(value);
    out->as = ban_as_parse(bytes_of(name.p + prefix, at - prefix));
    out->who = bytes_of(slash + 1, name.len - at - 1);
    out->at_ms = reader_uvarint(&r);
    out->until_ms = reader_uvarint(&r);
    out->by = reader_blob(&r);
    out->reason = reader_blob(&r);
    return out->as < BAN_KINDS;
}

/* ---- patterns */
/* Patterns match characters. Versions before 0.3.0 matched bytes, and a
 * `stored` pattern that is valid only that way keeps its old meaning. */
static pcre2_code *compile(struct bytes pattern, bool stored)
{
    int error;
    size_t at;
    pcre2_code *code =
        pcre2_compile(pattern.p, pattern.len,
                      PCRE2_UTF | PCRE2_NEVER_BACKSLASH_C, &error, &at, NULL);
    return code == NULL && stored
               ? pcre2_compile(pattern.p, pattern.len, 0, &error, &at, NULL)
               : code;
}

const char *ban_wrong(const struct ban *b)
{
    struct cidr network;
    if (b->who.len == 0 || b->who.len > BAN_WHO_MAX) {
        return "who must be 1 to 1024 bytes long";
    }
    if (b->by.len > BAN_TEXT_MAX || b->reason.len > BAN_TEXT_MAX) {
        return "by and reason must be at most 256 bytes long";
    }
    if (b->as == BAN_ADDRESS && !cidr_parse_address(&network, b->who)) {
        return "who must be an address, for example 192.0.2.7";
    }
    if (b->as == BAN_NETWORK) {
        return cidr_parse_network(&network, b->who)
                   ? NULL
                   : "who must be a network, for example 192.0.2.0/24";
    }
    if (!ban_is_pattern(b->as)) {
        return NULL;
    }
    if (b->who.len > BAN_PATTERN_MAX) {
        return "a pattern must be at most 256 bytes long";
    }
    pcre2_code *code = compile(b->who, false);
    pcre2_code_free(code);
    return code == NULL ? "who is not a valid regular expression" : NULL;
}

/* ---- judging */
struct pattern {
    enum ban_as as;
    struct buf name; /* the setting's */
    uint64_t until_ms;
    pcre2_code *code; /* NULL: a network */
    struct cidr network;
};

struct bans {
    bool any; /* there has been one */
    struct pattern *patterns;
    size_t count, cap;
    pcre2_match_context *limits;
    pcre2_match_data *data;
};

struct bans *bans_create(void)
{
    struct bans *b = mem_zalloc(1, sizeof *b);
    b->limits = pcre2_match_context_create(NULL);
    b->data = pcre2_match_data_create(1, NULL);
    if (b->limits == NULL || b->data == NULL) {
        fatal("ban", "out of memory");
    }
    (void)pcre2_set_match_limit(b->limits, BAN_STEPS_MAX);
    return b;
}

static void forget(struct bans *b, size_t i)
{
    pcre2_code_free(b->patterns[i].code);
    buf_close(&b->patterns[i].name);
    b->patterns[i] = b->patterns[--b->count];
}

void bans_destroy(struct bans *b)
{
    if (b == NULL) {
        return;
    }
    while (b->count > 0) {
        forget(b, b->count - 1);
    }
    mem_free(b->patterns);
    pcre2_match_data_free(b->data);
    pcre2_match_context_free(b->limits);
    mem_free(b);
}

static void remember(struct bans *b, struct bytes name, const struct ban *ban)
{
    struct pattern p = {.as = ban->as, .until_ms = ban->until_ms};
    if (ban->as == BAN_NETWORK) {
        if (!cidr_parse_network(&p.network, ban->who)) {
            return;
        }
    } else if ((p.code = compile(ban->who, true)) == NULL) {
        return; /* was one where it was set */
    }
    buf_add(&p.name, name.p, name.len);
    b->patterns =
        mem_grow(b->patterns, &b->cap, b->count + 1, sizeof *b->patterns);
    b->patterns[b->count++] = p;
}

bool bans_note(struct bans *b, struct bytes name, struct bytes value)
{
    struct ban ban;
    if (!ban_read(name, value, &ban)) {
        return false;
    }
    for (size_t i = 0; i < b->count; i++) {
        if (bytes_equal(buf_bytes(&b->patterns[i].name), name)) {
            forget(b, i);
            break;
        }
    }
    if (value.len > 0 && ban_is_pattern(ban.as)) {
        remember(b, name, &ban);
    }
    b->any = b->any || value.len > 0;
    return value.len > 0;
}

bool bans_any(const struct bans *b)
{
    return b->any;
}

static bool names_it(const struct machine *m, enum ban_as as, struct bytes who,
                     uint64_t now_ms)
{
    struct buf name = {0};
    struct ban ban;
    if (who.len == 0 || who.len > BAN_WHO_MAX) {
        return false;
    }
    ban_add_name(&name, as, who);
    struct bytes value = machine_setting(m, buf_bytes(&name));
    bool held = value.len > 0 && ban_read(buf_bytes(&name), value, &ban) &&
                !ban_is_over(&ban, now_ms);
    buf_close(&name);
    return held;
}

/* Beyond the limit it counts as a match. */
static bool matches(const struct bans *b, const pcre2_code *code,
                    struct bytes text)
{
    return pcre2_match(code, text.len == 0 ? (const uint8_t *)"" : text.p,
                       text.len, 0, 0, b->data,
                       b->limits) != PCRE2_ERROR_NOMATCH;
}

static bool pattern_holds(const struct bans *b, const struct pattern *p,
                          const struct ban_client *c,
                          const struct cidr *address)
{
    switch (p->as) {
    case BAN_CLIENT_ID_PATTERN:
        return matches(b, p->code, c->client_id);
    case BAN_USERNAME_PATTERN:
        return c->username.len > 0 && matches(b, p->code, c->username);
    case BAN_NETWORK:
        return address != NULL && cidr_contains(&p->network, address);
    case BAN_CLIENT_ID:
    case BAN_USERNAME:
    case BAN_ADDRESS:
    case BAN_KINDS:
        break;
    }
    return false;
}

bool bans_hold(const struct bans *b, const struct machine *m,
               const struct ban_client *c, uint64_t now_ms)
{
    struct cidr address;
    if (!b->any) {
        return false;
    }
    if (names_it(m, BAN_CLIENT_ID, c->client_id, now_ms) ||
        names_it(m, BAN_USERNAME, c->username, now_ms) ||
        names_it(m, BAN_ADDRESS, c->address, now_ms)) {
        return true;
    }
    bool has_address = cidr_parse_address(&address, c->address);
    for (size_t i = 0; i < b->count; i++) {
        const struct pattern *p = &b->patterns[i];
        if ((p->until_ms == 0 || p->until_ms > now_ms) &&
            pattern_holds(b, p, c, has_address ? &address : NULL)) {
            return true;
        }
    }
    return false;
}
