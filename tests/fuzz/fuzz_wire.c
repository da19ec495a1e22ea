/* What nodes send one another: frames, both sides of the hello, the bodies of
 * frames alone and at a running core, and snapshot streams, as backups are.
 * And the records in which they keep it.
 *
 * Input: a byte that chooses among these; see each for the rest. */
#include "base/error.h"
#include "base/hash.h"
#include "cluster/cluster.h"
#include "cluster/core/entry.h"
#include "cluster/net/hello.h"
#include "cluster/net/wire.h"
#include "cluster/raft/internal.h"
#include "storage/snapshot.h"
#include "tests/fuzz/damage.h"
#include "tests/fuzz/peers.h"
#include "tests/fuzz/records.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void frames(struct bytes in)
{
    while (in.len > 0) {
        struct wire_frame f;
        long used = wire_decode(&f, in, WIRE_FRAME_MAX);
        if (used <= 0) {
            assert(used < 0 || wire_missing(in) > 0);
            return;
        }
        assert((size_t)used <= in.len);
        assert(f.body.len + WIRE_HEADER_LEN == (size_t)used);
        struct buf again = {0};
        wire_encode(&again, (enum wire_kind)f.kind, f.body);
        assert(bytes_equal(buf_bytes(&again), bytes_of(in.p, (size_t)used)));
        buf_close(&again);
        in = bytes_of(in.p + used, in.len - (size_t)used);
    }
}

/* The bytes in two pieces, cut where the first byte says. */
static void dialer(const struct hello_self *self, struct bytes in, size_t cut)
{
    struct hello_intro intro = {.from = 1, .to = 2, .purpose = HELLO_CONTROL};
    struct cluster_hello *h = hello_dial(self, &intro);
    struct buf input = {0};
    struct buf out = {0};
    int rc = cluster_hello_step(h, &input, &out);
    assert(rc == 0);
    buf_add(&input, in.p, cut);
    rc = cluster_hello_step(h, &input, &out);
    if (rc == 0) {
        buf_add(&input, in.p + cut, in.len - cut);
        rc = cluster_hello_step(h, &input, &out);
    }
    /* nobody guesses the proof */
    assert(rc <= 0 || self->secrets.primary[0] == 0);
    cluster_hello_end(h);
    buf_close(&input);
    buf_close(&out);
}

static void guest(const struct hello_self *self, struct bytes in, size_t cut)
{
    struct hello_guest *g = hello_guest_create(self, 1, UINT64_MAX);
    struct hello_intro seen = {0};
    struct buf input = {0};
    struct buf out = {0};
    buf_add(&input, in.p, cut);
    int rc = hello_guest_step(g, &input, &out, &seen);
    if (rc == 0) {
        buf_add(&input, in.p + cut, in.len - cut);
        rc = hello_guest_step(g, &input, &out, &seen);
    }
    assert(rc <= 0 || self->secrets.primary[0] == 0);
    assert(rc != 1 || (seen.from >= 1 && seen.from <= CLUSTER_NODES_MAX));
    hello_guest_destroy(g);
    buf_close(&input);
    buf_close(&out);
}

static void hellos(struct reader *r)
{
    size_t share = reader_u8(r);
    struct bytes in = reader_bytes(r, reader_left(r));
    size_t cut = in.len * share / 256;
    struct hello_self open = {.id = 2, .name_hash = 7};
    struct hello_self closed = {
        .id = 2, .name_hash = 7, .secrets = {"secret", "secondary"}};
    frames(in);
    dialer(&open, in, cut);
    dialer(&closed, in, cut);
    guest(&open, in, cut);
    guest(&closed, in, cut);
}

/* ---- bodies: what is accepted is encoded to the same */

static void raft_body(struct reader *in)
{
    const uint8_t *start = in->p;
    struct consensus_message m;
    if (consensus_message_decode(in, &m) != 0) {
        return;
    }
    struct buf again = {0};
    consensus_message_encode(&again, &m);
    for (uint32_t i = 0; i < m.count; i++) {
        struct consensus_record r = consensus_record_decode(in);
        consensus_record_encode(&again, &r);
    }
    assert(in->failed || bytes_equal(buf_bytes(&again),
                                     bytes_of(start, (size_t)(in->p - start))));
    buf_close(&again);
    if (m.type != CONSENSUS_APPEND) {
        struct raft_message theirs;
        struct consensus_message back;
        consensus_message_to(&m, 1, &theirs);
        consensus_message_of(&theirs, &back);
        assert(back.type == m.type && back.term == m.term);
        assert(back.index == m.index || m.type == CONSENSUS_VOTE_RESULT);
    }
}

static void entry_body(struct reader *in)
{
    struct bytes all = reader_bytes(in, reader_left(in));
    struct entry e;
    if (entry_decode(all, &e) == 0) {
        uint8_t *again = mem_alloc(all.len);
        entry_encode(&e, again);
        assert(e.node <= CLUSTER_NODES_MAX);
        assert(bytes_equal(all, bytes_of(again, all.len)));
        mem_free(again);
    }
}

/* Input: a damage. */
static void configuration(struct reader *in)
{
    struct consensus_config config = {
        .servers = {{.id = 1, .address = "a:1", .voter = true},
                    {.id = 2, .address = "b:1"},
                    {.id = 63, .address = "c:1", .leaving = true}},
        .n = 3};
    struct buf b = {0};
    struct buf again = {0};
    consensus_config_encode(&config, &b);
    damage(&b, in);
    if (consensus_config_decode(buf_bytes(&b), &config) == 0) {
        consensus_config_encode(&config, &again);
        /* The last 7 may be padding. */
        assert(again.len - 7 <= b.len &&
               memcmp(again.data, b.data, again.len - 7) == 0);
    }
    buf_close(&b);
    buf_close(&again);
}

/* Input: a damage that the checksum covers, and one that it does not. */
static void position(struct reader *in)
{
    struct position p = {.index = 9, .term = 2, .config = bytes_str("config")};
    uint64_t closed = 0;
    (void)roster_up(&p.roster, 1, 1, &closed);
    (void)roster_up(&p.roster, 3, 2, &closed);
    struct buf b = {0};
    struct buf again = {0};
    position_encode(&p, &b);
    b.len -= 4;
    damage(&b, in);
    buf_add_u32(&b, hash_crc32c(0, b.data, b.len));
    damage(&b, in);
    if (position_decode(buf_bytes(&b), &p) == 0) {
        struct position same;
        position_encode(&p, &again);
        int rc = position_decode(buf_bytes(&again), &same);
        assert(rc == 0 && same.index == p.index &&
               bytes_equal(same.config, p.config));
        assert(same.roster.live == p.roster.live);
    }
    buf_close(&b);
    buf_close(&again);
}

/* For one input in 16: it takes a hundred times as long as the others. */
static void cores(struct reader *in)
{
    if (hash_stable(0, in->p, reader_left(in)) % 16 == 0) {
        peers_run(in);
    }
}

/* ---- snapshot streams, by an encoder of our own that needs no disk */

struct stream_out {
    struct buf bytes;
    size_t hashed;
    uint64_t a, b;
};

static void record_end(struct stream_out *s)
{
    const uint8_t *p = s->bytes.data + s->hashed;
    size_t len = s->bytes.len - s->hashed;
    s->a = hash_stable(s->a, p, len);
    s->b = hash_stable(s->b ^ 0x6a09e667f3bcc908u, p, len);
    s->hashed = s->bytes.len;
}

/* False when the rows are not as they must be. */
static bool stream_encode(struct stream_out *s, struct reader *in)
{
    buf_add_str(&s->bytes, "AVSNAP\r\n\1\1\4meta");
    record_end(s);
    unsigned rows = reader_u8(in) % 16u;
    bool valid = true;
    int last = -1;
    for (unsigned i = 0; i < rows; i++) {
        uint8_t table = reader_u8(in);
        uint8_t key = reader_u8(in);
        valid = valid && table < TABLE_BASE && table * 256 + key > last;
        last = table * 256 + key;
        buf_add_u8(&s->bytes, 1);
        buf_add_u8(&s->bytes, table);
        buf_add_uvarint(&s->bytes, key < 255 ? key : UINT64_MAX);
        buf_add_blob(&s->bytes, reader_bytes(in, reader_u8(in)));
        record_end(s);
    }
    buf_add_u8(&s->bytes, 2);
    buf_add_uvarint(&s->bytes, rows);
    record_end(s);
    buf_add_u64(&s->bytes, s->a);
    buf_add_u64(&s->bytes, s->b);
    return valid;
}

static int stream_check(struct bytes stream, size_t piece)
{
    struct snapshot_writer *w = snapshot_checker_open();
    struct reader r = reader_of(stream);
    while (reader_left(&r) > 0) {
        size_t n = reader_left(&r) < piece ? reader_left(&r) : piece;
        (void)snapshot_writer_feed(w, reader_bytes(&r, n)); /* errors stay */
    }
    int rc = snapshot_writer_finish(w);
    snapshot_writer_close(w);
    return rc;
}

/* Every damage is found, however the stream is cut. Input: {size of pieces u8,
 * count u8}, rows of {table u8, key u8, length u8, value}, a damage. */
static void snapshot(struct reader *in)
{
    size_t piece = 1u + reader_u8(in);
    struct stream_out s = {0};
    bool valid = stream_encode(&s, in);
    int rc = stream_check(buf_bytes(&s.bytes), piece);
    assert(rc == (valid ? 0 : ERR_CORRUPT));
    struct buf bad = {0};
    buf_add(&bad, s.bytes.data, s.bytes.len);
    damage(&bad, in);
    rc = stream_check(buf_bytes(&bad), piece);
    assert(rc == stream_check(buf_bytes(&bad), SIZE_MAX));
    /* A fuzzer sees what hashes are compared with, and may put that there. */
    assert(rc != 0 || bytes_equal(buf_bytes(&bad), buf_bytes(&s.bytes)) ||
           memcmp(bad.data + bad.len - 16, s.bytes.data + s.hashed, 16) != 0);
    buf_close(&bad);
    buf_close(&s.bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static void (*const parts[])(struct reader *) = {
        hellos,   raft_body, entry_body, configuration,
        position, snapshot,  cores,      records_run};
    if (size < 2) {
        return 0;
    }
    struct reader in = reader_of(bytes_of(data + 1, size - 1));
    parts[data[0] % (sizeof parts / sizeof *parts)](&in);
    return 0;
}
