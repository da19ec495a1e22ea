/* The plugin "psk-file": keys of TLS-PSK, a line "IDENTITY:HEXKEY" each.
 * State: immutable. Limits: PSK_KEY_MAX bytes a key. */
#include "base/hash.h"
#include "base/hashmap.h"
#include "base/list.h"
#include "base/log.h"
#include "base/mem.h"
#include "plugins/api/shipped.h"
#include "plugins/kit/lines.h"

#include <stdio.h>

#define PSK_KEY_MAX      256u
#define PSK_IDENTITY_MAX 256u /* what OpenSSL takes from a client */

struct psk {
    struct hashmap keys;
    const struct avocet_host *host;
    const char *file; /* belongs to the host */
    bool has_keys, has_invalid_line;
};

struct key {
    struct hashmap_node by_identity;
    size_t size;
    uint8_t bytes[PSK_KEY_MAX];
    struct bytes identity; /* behind the struct */
};

static bool is_key(const struct hashmap_node *node, const void *identity)
{
    const struct key *k = container_of((struct hashmap_node *)(uintptr_t)node,
                                       struct key, by_identity);
    return bytes_equal(k->identity, *(const struct bytes *)identity);
}

static struct key *find(const struct psk *p, struct bytes identity)
{
    struct hashmap_node *n = hashmap_get(
        &p->keys, hash_bytes(identity.p, identity.len), is_key, &identity);
    return n == NULL ? NULL : container_of(n, struct key, by_identity);
}

static int digit_value(uint8_t c)
{
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    if (c >= 'a' && c <= 'f') {
        return c - 'a' + 10;
    }
    return c >= 'A' && c <= 'F' ? c - 'A' + 10 : -1;
}

/* Returns NULL or an error, which never shows the key. An odd number of digits
 * has an implied leading zero, as in Mosquitto. */
static const char *read_key(struct key *k, struct bytes hex)
{
    if (hex.len > 2 && lines_is_keyword(bytes_of(hex.p, 2), "0x")) {
        hex = bytes_of(hex.p + 2, hex.len - 2);
    }
    if (hex.len == 0 || hex.len > (size_t)2 * PSK_KEY_MAX) {
        return "has a key that is not 1 to 256 bytes in hexadecimal";
    }
    k->size = (hex.len + 1) / 2;
    for (size_t i = 0; i < hex.len; i++) {
        int digit = digit_value(hex.p[i]);
        if (digit < 0) {
            return "has a key that is not hexadecimal";
        }
        uint8_t *byte = &k->bytes[(i + hex.len % 2) / 2];
        *byte = (uint8_t)(*byte << 4 | digit);
    }
    return NULL;
}

static void free_key(struct key *k)
{
    explicit_bzero(k, sizeof *k);
    mem_free(k);
}

static int add_entry(void *ctx, struct lines *lines, struct bytes identity,
                     struct bytes hex, char *error, size_t error_size)
{
    struct psk *p = ctx;
    if (identity.len > PSK_IDENTITY_MAX) {
        return lines_error(lines, error, error_size,
                           "the identity is longer than 256 bytes");
    }
    struct key *k = mem_zalloc(1, sizeof *k + identity.len);
    const char *wrong = read_key(k, hex);
    if (wrong != NULL) {
        free_key(k);
        return lines_error(lines, error, error_size, "identity \"%.64s\" %s",
                           LOG_TEXT(identity.p, identity.len), wrong);
    }
    struct key *earlier = find(p, identity);
    if (earlier != NULL) {
        lines_warn(
            lines,
            "duplicate identity '%.64s'; this line replaces the earlier one",
            LOG_TEXT(identity.p, identity.len));
        earlier->size = k->size;
        memcpy(earlier->bytes, k->bytes, sizeof k->bytes);
        free_key(k);
        return 0;
    }
    p->has_keys = true;
    memcpy(k + 1, identity.p, identity.len);
    k->identity = bytes_of(k + 1, identity.len);
    hashmap_add(&p->keys, &k->by_identity,
                hash_bytes(identity.p, identity.len));
    return 0;
}

static void psk_close(void *state)
{
    struct psk *p = state;
    size_t cursor = 0;
    struct hashmap_node *n;
    while ((n = hashmap_next(&p->keys, &cursor)) != NULL) {
        free_key(container_of(n, struct key, by_identity));
    }
    hashmap_close(&p->keys);
    mem_free(p);
}

static int psk_open(const struct avocet_host *host,
                    const struct avocet_option *options, size_t option_count,
                    void **state, char *error, size_t error_size)
{
    struct lines lines;
    char warning[512];
    const char *file =
        lines_option(options, option_count, "psk-file", error, error_size);
    if (file == NULL || lines_open(&lines, file, error, error_size) != 0) {
        return -1;
    }
    lines.host = host;
    if (lines.world_readable) {
        snprintf(warning, sizeof warning,
                 "%s is world-readable; run chmod o-r on it, after giving it "
                 "to the user or group that runs avocetd",
                 file);
        host->log(host, AVOCET_LOG_WARNING, warning);
    }
    struct psk *p = mem_zalloc(1, sizeof *p);
    int rc = lines_read_entries(&lines, "IDENTITY:HEXKEY", add_entry, p, error,
                                error_size);
    p->host = host;
    p->file = file;
    p->has_invalid_line = lines.skipped > 0;
    lines_close(&lines);
    if (rc != 0) {
        psk_close(p);
        return rc;
    }
    *state = p;
    return 0;
}

static size_t psk_key(void *state, uint32_t listener, const char *hint,
                      const char *identity, uint8_t *key, size_t key_size)
{
    const struct key *k = find(state, bytes_str(identity));
    if (k == NULL || k->size > key_size) {
        return 0;
    }
    memcpy(key, k->bytes, k->size);
    return k->size;
}

bool psk_stamp(const void *state, const char *identity, uint64_t *stamp)
{
    const struct key *k = find(state, bytes_str(identity));
    if (k != NULL) {
        *stamp = hash_bytes(k->bytes, k->size);
    }
    return k != NULL;
}

bool psk_is_in_doubt(const void *state)
{
    const struct psk *p = state;
    return !p->has_keys || p->has_invalid_line;
}

void psk_report_doubt(const void *state)
{
    const struct psk *p = state;
    if (!psk_is_in_doubt(p)) {
        return;
    }
    char warning[512];
    (void)snprintf(warning, sizeof warning,
                   "%.256s has %s, so no client is disconnected; correct the "
                   "file and reload",
                   p->file, p->has_keys ? "an invalid line" : "no keys");
    p->host->log(p->host, AVOCET_LOG_WARNING, warning);
    p->host->count(p->host, p->host->metric(p->host, "unenforced"), 1);
}

const struct avocet_plugin psk_plugin = {
    .struct_size = sizeof(struct avocet_plugin),
    .abi = AVOCET_PLUGIN_ABI,
    .name = "psk-file",
    .version = "1",
    .open = psk_open,
    .close = psk_close,
    .psk_key = psk_key,
};
