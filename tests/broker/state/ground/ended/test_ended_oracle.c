/* Every answer about ended names, beside the rules of the released levels.
 * Checkpoints are so frequent that most lookups read a row. Each run begins
 * with the digests of those levels, and goes on with wide ones. */
#include "base/error.h"
#include "base/hash.h"
#include "tests/broker/state/ground/ended/ended_oracle.h"

#include <assert.h>
#include <criterion/criterion.h>
#include <signal.h>

#define ROUNDS         30U
#define ROUND_PUTS     500U
#define OWNER_NAME_MAX 200U

struct workload {
    uint32_t owners;
    uint32_t names;     /* of each owner; few of them are often used again */
    uint32_t limit_max; /* each round has another limit */
    uint32_t step_ms;   /* the longest usual time between two ends */
    bool has_additional_names;
};

static struct rows *rows;
static struct ended *ended;
static struct oracle oracle;
static uint64_t now_ms;
static bool is_wide, knows_more;
static uint64_t additional; /* answers that the oracle has forgotten */

static struct {
    struct buf rows[ROUNDS * ROUND_PUTS + 1]; /* by key; empty: there is none */
    bool is_writing;
    int error;
    uint64_t reads;
} disk;

static int read_row(void *ctx, uint8_t table, uint64_t key, struct bytes *out)
{
    assert(table == ROW_ENDED && disk.rows[key].len > 0);
    *out = buf_bytes(&disk.rows[key]);
    disk.reads++;
    return disk.error;
}

static void start(void)
{
    rows = rows_create();
    ended = ended_create(rows);
    ended_set_source(ended, (struct row_source){.read = read_row});
}

static void stop(void)
{
    ended_destroy(ended);
    rows_destroy(rows);
}

/* Begins a checkpoint, or finishes the one that has begun. */
static void advance_checkpoint(void)
{
    disk.is_writing = rows_freeze(rows);
    if (!disk.is_writing) {
        (void)rows_encode_slice(rows, SIZE_MAX);
        size_t count = 0;
        const struct table_write *writes = rows_frozen_writes(rows, &count);
        for (const struct table_write *w = writes; w < writes + count; w++) {
            buf_clear(&disk.rows[w->key]);
            buf_add(&disk.rows[w->key], w->value.p, w->value.len);
        }
        rows_frozen_done(rows);
    }
    while (ended_step(ended)) {
    }
}

static void write_all(void)
{
    for (unsigned n = disk.is_writing ? 3 : 2; n > 0; n--) {
        advance_checkpoint();
    }
}

static void set_up(void)
{
    hash_init();
    start();
}

static void tear_down(void)
{
    oracle_close(&oracle);
    stop();
    for (size_t key = 0; key < sizeof disk.rows / sizeof *disk.rows; key++) {
        buf_close(&disk.rows[key]);
    }
}

TestSuite(ended_oracle, .init = set_up, .fini = tear_down);

static uint64_t draw(uint64_t below)
{
    static uint64_t state;
    return hash_u64(++state) % below;
}

static uint64_t name_of(uint32_t owner, uint64_t number)
{
    return hash_u64((uint64_t)owner << 32U | number);
}

static struct name_digest digest_of(uint64_t name)
{
    return (struct name_digest){name, is_wide ? (uint32_t)name | 1U : 0};
}

static void compare(uint64_t name)
{
    const struct name_end found = ended_get(ended, digest_of(name), now_ms);
    const struct name_end wanted = oracle_get(&oracle, name, now_ms);
    if (knows_more && wanted.state == TIMEOUT_UNKNOWN) {
        additional += found.state != TIMEOUT_UNKNOWN;
        return;
    }
    if (found.state != wanted.state || found.settled_by != wanted.settled_by ||
        found.schedule != wanted.schedule ||
        found.until_ms != wanted.until_ms) {
        cr_assert_fail("at %llu ms: state %d instead of %d, or other details",
                       (unsigned long long)now_ms, found.state, wanted.state);
    }
}

/* Half of the ends are those of the first owner. Some owners have long names.
 */
static void put(const struct workload *w)
{
    static const enum timeout_state states[] = {TIMEOUT_FIRED, TIMEOUT_SETTLED,
                                                TIMEOUT_CANCELLED};
    uint32_t number = draw(2) == 0 ? 0 : (uint32_t)draw(w->owners);
    const uint8_t text[OWNER_NAME_MAX] = {(uint8_t)(number / 2)};
    const struct delayed_owner owner = {
        number % 2 == 1, bytes_of(text, number % 7 == 6 ? sizeof text : 1)};
    const struct oracle_entry entry = {
        .name = name_of(number, draw(w->names)),
        .end = {.state = states[draw(3)],
                .settled_by = draw(2) * draw(ENDED_KEY_MASK),
                .schedule = draw(2) * draw(UINT64_MAX)}};
    now_ms += draw(2000) == 0 ? ORACLE_KEEP_MS / 2 : draw(w->step_ms);
    compare(entry.name);
    ended_put(ended, owner, digest_of(entry.name), entry.end, now_ms);
    oracle_put(&oracle, number, owner.name.len, entry, now_ms);
    if (draw(4) == 0) {
        advance_checkpoint();
    }
    compare(entry.name);
}

static void restart(void)
{
    uint64_t hash = ended_hash(ended);
    write_all();
    cr_assert_eq(ended_hash(ended), hash);
    stop();
    start();
    for (size_t key = 0; key < sizeof disk.rows / sizeof *disk.rows; key++) {
        if (disk.rows[key].len > 0) {
            cr_assert_eq(ended_load(ended, key, buf_bytes(&disk.rows[key])), 0);
        }
    }
    cr_assert_eq(ended_hash(ended), hash);
}

static void run(struct workload w)
{
    knows_more = w.has_additional_names;
    for (unsigned round = 0; round < ROUNDS; round++) {
        is_wide = round >= ROUNDS / 3;
        oracle.limit = knows_more ? w.limit_max : 1 + draw(w.limit_max);
        ended_set_limit(ended, oracle.limit);
        if (knows_more) {
            ended_set_disk(ended,
                           1 + draw(8) * w.limit_max * ENDED_NAME_DISK_BYTES);
            ended_trim(ended, SIZE_MAX);
        }
        for (unsigned i = 0; i < ROUND_PUTS; i++) {
            put(&w);
        }
        if (draw(2) == 0) {
            restart();
        }
        for (uint32_t i = 0; i < w.owners * w.names; i++) {
            compare(name_of(i / w.names, i % w.names));
        }
        cr_assert(knows_more ||
                  ended_usage(ended, now_ms).names == oracle_names(&oracle));
    }
    cr_assert_gt(disk.reads, 2000);
}

Test(ended_oracle, one_shop_outgrows_the_limit)
{
    run((struct workload){1, 8000, 2000, 100, false});
    cr_assert_gt(oracle.evicted, 100);
}

Test(ended_oracle, names_are_used_again)
{
    run((struct workload){3, 150, 3000, 3000, false});
    cr_assert_gt(oracle.hidden, 100);
}

Test(ended_oracle, many_small_owners_share_the_limit)
{
    run((struct workload){ORACLE_OWNERS, 30, 2500, 2000, false});
    cr_assert_gt(oracle.evicted, 100);
}

Test(ended_oracle, names_expire)
{
    run((struct workload){8, 500, 100000, 2000000, false});
    cr_assert_gt(oracle.expired, 100);
}

Test(ended_oracle, additional_names_take_nothing_from_one_shop)
{
    run((struct workload){1, 8000, 1100, 100, true});
    cr_assert_gt(additional, 10000);
}

Test(ended_oracle, additional_names_take_nothing_from_any_owner)
{
    run((struct workload){20, 2000, 2500, 500, true});
    cr_assert_gt(additional, 10000);
}

static struct name_digest written_name(void)
{
    const struct name_digest name = {1, 1};
    ended_put(ended, (struct delayed_owner){.name = bytes_str("shop")}, name,
              (struct name_end){.state = TIMEOUT_SETTLED}, 0);
    write_all();
    return name;
}

Test(ended_oracle, a_closed_store_never_answers_unknown)
{
    const struct name_digest name = written_name();
    disk.error = ERR_CLOSED;
    cr_assert_eq(ended_get(ended, name, 0).state, TIMEOUT_NONE);
    disk.error = 0;
    cr_assert_eq(ended_get(ended, name, 0).state, TIMEOUT_SETTLED);
}

Test(ended_oracle, a_missing_row_stops_the_node, .signal = SIGABRT)
{
    const struct name_digest name = written_name();
    disk.error = ERR_NOTFOUND;
    (void)ended_get(ended, name, 0);
}
