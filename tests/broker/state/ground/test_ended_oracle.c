/* Every answer about ended names, beside the rules of the released levels. */
#include "base/hash.h"
#include "tests/broker/state/ground/ended_oracle.h"

#include <criterion/criterion.h>

#define ROUNDS         30U
#define ROUND_PUTS     500U
#define OWNER_NAME_MAX 200U

struct workload {
    uint32_t owners;
    uint32_t names;     /* of each owner; few of them are often used again */
    uint32_t limit_max; /* each round has another limit */
    uint32_t step_ms;   /* the longest usual time between two ends */
};

static struct rows *rows;
static struct ended *ended;
static struct oracle oracle;
static uint64_t now_ms;

static void set_up(void)
{
    hash_init();
    rows = rows_create();
    ended = ended_create(rows);
}

static void tear_down(void)
{
    oracle_close(&oracle);
    ended_destroy(ended);
    rows_destroy(rows);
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

static void compare(uint64_t name)
{
    const struct name_end found = ended_get(ended, name, now_ms);
    const struct name_end wanted = oracle_get(&oracle, name, now_ms);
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
    ended_put(ended, owner, entry.name, entry.end, now_ms);
    oracle_put(&oracle, number, owner.name.len, entry, now_ms);
    compare(entry.name);
}

static void load_row(void *loaded, const struct row *row)
{
    struct buf value = {0};
    rows_encode(rows, row, &value);
    cr_assert_eq(ended_load(loaded, row->key, buf_bytes(&value)), 0);
    buf_close(&value);
}

static void restart(void)
{
    struct rows *loaded_rows = rows_create();
    struct ended *loaded = ended_create(loaded_rows);
    ended_rows(ended, load_row, loaded);
    ended_destroy(ended);
    rows_destroy(rows);
    ended = loaded;
    rows = loaded_rows;
}

static void run(struct workload w)
{
    for (unsigned round = 0; round < ROUNDS; round++) {
        oracle.limit = 1 + draw(w.limit_max);
        ended_set_limit(ended, oracle.limit);
        for (unsigned i = 0; i < ROUND_PUTS; i++) {
            put(&w);
        }
        if (draw(2) == 0) {
            restart();
        }
        for (uint32_t i = 0; i < w.owners * w.names; i++) {
            compare(name_of(i / w.names, i % w.names));
        }
        cr_assert_eq(ended_usage(ended, now_ms).names, oracle_names(&oracle));
    }
}

Test(ended_oracle, one_shop_outgrows_the_limit)
{
    run((struct workload){1, 8000, 2000, 100});
    cr_assert_gt(oracle.evicted, 100);
}

Test(ended_oracle, names_are_used_again)
{
    run((struct workload){3, 150, 3000, 3000});
    cr_assert_gt(oracle.hidden, 100);
}

Test(ended_oracle, many_small_owners_share_the_limit)
{
    run((struct workload){ORACLE_OWNERS, 30, 2500, 2000});
    cr_assert_gt(oracle.evicted, 100);
}

Test(ended_oracle, names_expire)
{
    run((struct workload){8, 500, 100000, 2000000});
    cr_assert_gt(oracle.expired, 100);
}
