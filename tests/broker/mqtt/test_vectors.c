/* Runs every file of tests/vectors against the decoders, as INDEX says. */
#include "tests/broker/mqtt/any_packet.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

struct vector {
    char name[128];
    int version;
    bool from_client;
    int expected; /* 0 or minus a reason code */
    uint8_t *data;
    size_t len;
};

static void vector_load(struct vector *v)
{
    char path[512];
    int len = snprintf(path, sizeof path, "%s/%s", VECTORS_DIR, v->name);
    cr_assert_lt((size_t)len, sizeof path);
    FILE *f = fopen(path, "rb");
    cr_assert_not_null(f, "%s is missing", path);
    v->data = malloc(65536);
    v->len = fread(v->data, 1, 65536, f);
    cr_assert_lt(v->len, 65536);
    cr_assert_eq(fclose(f), 0);
    /* An exact allocation lets the sanitizers see reads behind the end. */
    v->data = realloc(v->data, v->len);
    cr_assert_not_null(v->data);
}

static bool vector_next(FILE *index, struct vector *v)
{
    char direction[16];
    char expected[16];
    int n = fscanf(index, "%127s %d %15s %15s", v->name, &v->version, direction,
                   expected);
    if (n == EOF) {
        return false;
    }
    cr_assert_eq(n, 4, "INDEX has a malformed line near %s", v->name);
    v->from_client = strcmp(direction, "client") == 0;
    v->expected =
        strcmp(expected, "ok") == 0 ? 0 : -(int)strtol(expected, NULL, 16);
    vector_load(v);
    return true;
}

/* Calls fn for each vector and returns how many there were. */
static size_t for_each_vector(void (*fn)(const struct vector *v))
{
    FILE *index = fopen(VECTORS_DIR "/INDEX", "r");
    cr_assert_not_null(index);
    struct vector v;
    size_t n = 0;
    while (vector_next(index, &v)) {
        fn(&v);
        free(v.data);
        n++;
    }
    cr_assert_eq(fclose(index), 0);
    return n;
}

static void check_result(const struct vector *v)
{
    struct any_packet p;
    int rc = any_packet_decode(&p, v->version, v->from_client,
                               bytes_of(v->data, v->len));
    cr_assert_eq(rc, v->expected, "%s: %d instead of %d", v->name, rc,
                 v->expected);
    if (rc == 0) {
        cr_assert_eq(p.header.size + p.header.remaining, v->len, "%s", v->name);
    }
}

Test(vectors, each_is_judged_as_the_index_says)
{
    cr_assert_gt(for_each_vector(check_result), 250);
}

/* A copy that ends where the cut is, so that reading on is seen. */
static int decode_copy(const struct vector *v, const uint8_t *data, size_t len)
{
    uint8_t *copy = malloc(len > 0 ? len : 1);
    cr_assert_not_null(copy);
    memcpy(copy, data, len);
    struct any_packet p;
    int rc =
        any_packet_decode(&p, v->version, v->from_client, bytes_of(copy, len));
    free(copy);
    return rc;
}

static void check_cuts(const struct vector *v)
{
    for (size_t len = 0; len < v->len; len++) {
        int rc = decode_copy(v, v->data, len);
        cr_assert_neq(rc, 0, "%s: accepted with %zu of %zu bytes", v->name, len,
                      v->len);
        if (v->expected == 0) {
            cr_assert_eq(rc, ANY_PACKET_INCOMPLETE, "%s", v->name);
        }
    }
}

Test(vectors, a_packet_that_is_not_there_yet_is_incomplete)
{
    for_each_vector(check_cuts);
}

/* Writes the fixed header of `v` for a body of `len` bytes. */
static size_t put_header(uint8_t *out, const struct vector *v, size_t len)
{
    out[0] = v->data[0];
    return (size_t)(packet_varint_put(out + 1, (uint32_t)len) - out);
}

/* A packet whose length says that it is whole, but whose body is cut. Only
 * some bodies may be shorter: payloads, code lists and the 5.0 short forms. */
static bool may_be_shorter(uint8_t type)
{
    return type == PACKET_PUBLISH || type == PACKET_SUBACK ||
           type == PACKET_UNSUBACK || type == PACKET_DISCONNECT ||
           type == PACKET_AUTH ||
           (type >= PACKET_PUBACK && type <= PACKET_PUBCOMP);
}

static void check_short_bodies(const struct vector *v)
{
    if (v->expected != 0) {
        return;
    }
    struct packet_header h;
    ssize_t size = packet_header_decode(&h, v->data, v->len, NULL);
    cr_assert_gt(size, 0);
    bool list = h.type == PACKET_SUBSCRIBE || h.type == PACKET_UNSUBSCRIBE;
    for (uint32_t len = 0; len < h.remaining; len++) {
        uint8_t wire[70000];
        size_t head = put_header(wire, v, len);
        memcpy(wire + head, v->data + size, len);
        int rc = decode_copy(v, wire, head + len);
        cr_assert_leq(rc, 0, "%s", v->name);
        if (!may_be_shorter(h.type) && !list && v->version != MQTT_3_1) {
            cr_assert_lt(rc, 0, "%s: body of %u bytes accepted", v->name, len);
        }
    }
}

Test(vectors, a_body_that_is_cut_short_is_refused)
{
    for_each_vector(check_short_bodies);
}

static void check_tail(const struct vector *v)
{
    struct packet_header h;
    ssize_t size = packet_header_decode(&h, v->data, v->len, NULL);
    if (v->expected != 0 || h.type == PACKET_PUBLISH ||
        h.type == PACKET_SUBACK || h.type == PACKET_UNSUBACK) {
        return; /* a longer payload or list of codes is another packet */
    }
    uint8_t wire[70000];
    size_t head = put_header(wire, v, h.remaining + 1);
    memcpy(wire + head, v->data + size, h.remaining);
    wire[head + h.remaining] = 0xFF;
    int rc = decode_copy(v, wire, head + h.remaining + 1);
    cr_assert_lt(rc, 0, "%s: accepted with a byte too many", v->name);
}

Test(vectors, a_byte_too_many_is_refused)
{
    for_each_vector(check_tail);
}

static void check_flips(const struct vector *v)
{
    uint8_t *copy = malloc(v->len);
    cr_assert_not_null(copy);
    for (size_t bit = 0; bit < 8 * v->len; bit++) {
        memcpy(copy, v->data, v->len);
        copy[bit / 8] ^= (uint8_t)(1u << bit % 8);
        struct any_packet p;
        int rc = any_packet_decode(&p, v->version, v->from_client,
                                   bytes_of(copy, v->len));
        cr_assert(rc == ANY_PACKET_INCOMPLETE || rc == 0 ||
                      (rc <= -0x80 && rc >= -0xA2),
                  "%s: %d", v->name, rc);
    }
    free(copy);
}

Test(vectors, any_flipped_bit_gives_a_packet_or_a_reason)
{
    for_each_vector(check_flips);
}

static void check_encode(const struct vector *v)
{
    struct any_packet p;
    if (any_packet_decode(&p, v->version, v->from_client,
                          bytes_of(v->data, v->len)) != 0) {
        return;
    }
    struct buf out = {0};
    any_packet_encode(&out, &p);
    struct any_packet again;
    cr_assert_eq(
        any_packet_decode(&again, v->version, v->from_client, buf_bytes(&out)),
        0, "%s", v->name);
    cr_assert_eq(again.header.type, p.header.type, "%s", v->name);
    buf_close(&out);
}

Test(vectors, what_was_decoded_can_be_encoded_and_decoded_again)
{
    for_each_vector(check_encode);
}
