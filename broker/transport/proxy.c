#include "broker/transport/proxy.h"

#include "base/error.h"
#include "base/hash.h"

#include <arpa/inet.h>
#include <assert.h>
#include <netinet/in.h>
#include <stdio.h>

/* ---- addresses */

/* As the socket's own would be shown. */
static void show(char *out, int family, const void *address)
{
    const struct in6_addr *v6 = address;
    if (family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(v6)) {
        family = AF_INET;
        address = &v6->s6_addr[12];
    }
    const char *shown = inet_ntop(family, address, out, PROXY_TEXT_SIZE);
    assert(shown != NULL);
}

/* ---- version 1: "PROXY TCP4 10.0.0.1 10.0.0.2 5000 1883\r\n" */

static bool next_word(struct bytes *rest, char *out, size_t size)
{
    const uint8_t *blank =
        rest->len == 0 ? NULL : memchr(rest->p, ' ', rest->len);
    size_t len = blank == NULL ? rest->len : (size_t)(blank - rest->p);
    if (len == 0 || len >= size || memchr(rest->p, '\0', len) != NULL) {
        return false;
    }
    memcpy(out, rest->p, len);
    out[len] = '\0';
    size_t gone = blank == NULL ? len : len + 1;
    *rest = bytes_of(rest->p + gone, rest->len - gone);
    return true;
}

static bool next_port(struct bytes *rest, uint16_t *out)
{
    char word[6];
    if (!next_word(rest, word, sizeof word) ||
        (word[0] == '0' && word[1] != '\0')) {
        return false;
    }
    unsigned value = 0;
    for (const char *c = word; *c != '\0'; c++) {
        if (*c < '0' || *c > '9') {
            return false;
        }
        value = value * 10 + (unsigned)(*c - '0');
    }
    *out = (uint16_t)value;
    return value <= 65535;
}

static bool next_address(struct bytes *rest, int family, uint8_t *out)
{
    char word[INET6_ADDRSTRLEN];
    return next_word(rest, word, sizeof word) &&
           inet_pton(family, word, out) == 1;
}

static bool take_line(struct proxy_header *h, struct bytes line)
{
    char family[8];
    uint8_t from[16];
    uint8_t to[16];
    uint16_t to_port = 0;
    if (!next_word(&line, family, sizeof family)) {
        return false;
    }
    if (strcmp(family, "UNKNOWN") == 0) {
        return true; /* whatever follows */
    }
    int af = strcmp(family, "TCP4") == 0   ? AF_INET
             : strcmp(family, "TCP6") == 0 ? AF_INET6
                                           : AF_UNSPEC;
    if (af == AF_UNSPEC || !next_address(&line, af, from) ||
        !next_address(&line, af, to) || !next_port(&line, &h->port) ||
        line.len == 0 || !next_port(&line, &to_port) || line.len > 0 ||
        line.p[-1] == ' ') {
        return false;
    }
    show(h->address, af, from);
    return true;
}

static const char v1_begin[] = "PROXY ";
#define V1_BEGIN (sizeof v1_begin - 1)

static ssize_t parse_v1(struct proxy_header *h, const uint8_t *p, size_t len)
{
    if (memcmp(p, v1_begin, len < V1_BEGIN ? len : V1_BEGIN) != 0) {
        return ERR_SYNTAX;
    }
    size_t look = len < PROXY_V1_MAX ? len : PROXY_V1_MAX;
    const uint8_t *lf = memchr(p, '\n', look);
    if (lf == NULL) {
        return look == PROXY_V1_MAX ? ERR_TOOBIG : 0;
    }
    size_t size = (size_t)(lf - p) + 1;
    if (size < V1_BEGIN + 2 || lf[-1] != '\r' ||
        !take_line(h, bytes_of(p + V1_BEGIN, size - V1_BEGIN - 2))) {
        return ERR_SYNTAX;
    }
    return (ssize_t)size;
}

/* ---- version 2 */

static const uint8_t v2_signature[12] = {0x0D, 0x0A, 0x0D, 0x0A, 0x00, 0x0D,
                                         0x0A, 0x51, 0x55, 0x49, 0x54, 0x0A};
#define V2_LENGTH_AT (sizeof v2_signature + 2)

enum { COMMAND_LOCAL = 0x20, COMMAND_PROXY = 0x21 };
enum { FAMILY_UNSPEC, FAMILY_INET, FAMILY_INET6, FAMILY_UNIX };
enum { TLV_CRC32C = 0x03, TLV_SSL = 0x20, TLV_SSL_CN = 0x22 };
enum { SSL_CLIENT = 0x01, SSL_CERT_CONN = 0x02, SSL_CERT_SESSION = 0x04 };

static bool take_addresses(struct proxy_header *h, uint8_t family,
                           struct reader *r)
{
    switch (family >> 4) {
    case FAMILY_INET: {
        struct bytes both = reader_bytes(r, 8);
        h->port = reader_u16(r);
        (void)reader_u16(r); /* ours */
        if (!r->failed) {
            show(h->address, AF_INET, both.p);
        }
        break;
    }
    case FAMILY_INET6: {
        struct bytes both = reader_bytes(r, 32);
        h->port = reader_u16(r);
        (void)reader_u16(r);
        struct in6_addr from;
        if (!r->failed) {
            memcpy(&from, both.p, sizeof from);
            show(h->address, AF_INET6, &from);
        }
        break;
    }
    case FAMILY_UNIX:
        (void)reader_bytes(r, 2 * (size_t)108);
        memcpy(h->address, "unix", sizeof "unix");
        break;
    case FAMILY_UNSPEC:
        break;
    default:
        return false;
    }
    return !r->failed &&
           (family & 15u) <= 2; /* unspecified, stream, datagram */
}

/* One type, length and value; false: it is cut off. */
static bool next_tlv(struct reader *r, uint8_t *type, struct bytes *value)
{
    *type = reader_u8(r);
    *value = reader_bytes(r, reader_u16(r));
    return !r->failed;
}

static bool take_ssl(struct proxy_header *h, struct bytes in)
{
    struct reader r = reader_of(in);
    uint8_t client = reader_u8(&r);
    uint32_t verify = reader_u32(&r);
    bool certificate = (client & (SSL_CERT_CONN | SSL_CERT_SESSION)) != 0;
    if (r.failed || h->tls) {
        return false; /* cut off, or the second of them */
    }
    h->tls = (client & SSL_CLIENT) != 0;
    h->verified = h->tls && certificate && verify == 0;
    while (reader_left(&r) > 0) {
        uint8_t type = 0;
        struct bytes value = {0};
        if (!next_tlv(&r, &type, &value)) {
            return false;
        }
        if (type == TLV_SSL_CN) {
            if (h->name.p != NULL) {
                return false;
            }
            h->name = value;
        }
    }
    return true;
}

/* The sum is made with zeros in its own place. */
static bool crc_matches(struct bytes header, struct bytes sum)
{
    static const uint8_t zeros[4] = {0};
    if (sum.len != sizeof zeros) {
        return false;
    }
    struct reader r = reader_of(sum);
    size_t before = (size_t)(sum.p - header.p);
    uint32_t crc = hash_crc32c(0, header.p, before);
    crc = hash_crc32c(crc, zeros, sizeof zeros);
    crc = hash_crc32c(crc, sum.p + sizeof zeros,
                      header.len - before - sizeof zeros);
    return crc == reader_u32(&r);
}

static bool take_tlvs(struct proxy_header *h, struct bytes header,
                      struct reader *r)
{
    while (reader_left(r) > 0) {
        uint8_t type = 0;
        struct bytes value = {0};
        if (!next_tlv(r, &type, &value)) {
            return false;
        }
        if ((type == TLV_SSL && !take_ssl(h, value)) ||
            (type == TLV_CRC32C && !crc_matches(header, value))) {
            return false;
        }
    }
    return true;
}

static ssize_t parse_v2(struct proxy_header *h, const uint8_t *p, size_t len)
{
    size_t known = sizeof v2_signature;
    if (memcmp(p, v2_signature, len < known ? len : known) != 0) {
        return ERR_SYNTAX;
    }
    if (len < PROXY_V2_MIN) {
        return 0;
    }
    size_t size =
        PROXY_V2_MIN + ((size_t)p[V2_LENGTH_AT] << 8 | p[V2_LENGTH_AT + 1]);
    uint8_t command = p[sizeof v2_signature];
    if (command != COMMAND_LOCAL && command != COMMAND_PROXY) {
        return ERR_SYNTAX;
    }
    if (size > PROXY_HEADER_MAX) {
        return ERR_TOOBIG;
    }
    if (len < size) {
        return 0;
    }
    h->local = command == COMMAND_LOCAL;
    if (h->local) {
        return (ssize_t)size; /* the rest is to be ignored */
    }
    struct reader r =
        reader_of(bytes_of(p + PROXY_V2_MIN, size - PROXY_V2_MIN));
    if (!take_addresses(h, p[sizeof v2_signature + 1], &r) ||
        !take_tlvs(h, bytes_of(p, size), &r)) {
        return ERR_SYNTAX;
    }
    return (ssize_t)size;
}

ssize_t proxy_parse(struct proxy_header *out, unsigned version,
                    const uint8_t *p, size_t len)
{
    assert(version == 1 || version == 2);
    *out = (struct proxy_header){0};
    if (len == 0) {
        return 0;
    }
    return version == 1 ? parse_v1(out, p, len) : parse_v2(out, p, len);
}

size_t proxy_missing(unsigned version, const uint8_t *p, size_t len)
{
    if (version == 1) {
        return 0;
    }
    if (len < PROXY_V2_MIN) {
        return PROXY_V2_MIN - len;
    }
    size_t size =
        PROXY_V2_MIN + ((size_t)p[V2_LENGTH_AT] << 8 | p[V2_LENGTH_AT + 1]);
    assert(size <= PROXY_HEADER_MAX && len < size);
    return size - len;
}
