#include "base/hash.h"
#include "base/mem.h"
#include "base/rand.h"
#include "storage/repair.h"

#include <criterion/criterion.h>
#include <string.h>

#define LENGTH ((size_t)300)
#define PREFIX 0x1234u /* the checksum of what precedes the data */

static uint8_t original[LENGTH], data[LENGTH];
static struct rand generator;

static void set_up(void)
{
    rand_seed(&generator, 1);
    for (size_t i = 0; i < LENGTH; i++) {
        original[i] = (uint8_t)rand_below(&generator, 256);
    }
    memcpy(data, original, LENGTH);
}

TestSuite(repair, .init = set_up);

static void flip(size_t bit)
{
    data[bit / 8] ^= (uint8_t)(1u << bit % 8);
}

static bool repair(void)
{
    return repair_bit(data, LENGTH,
                      hash_crc32c(PREFIX, original, LENGTH) ^
                          hash_crc32c(PREFIX, data, LENGTH));
}

Test(repair, every_single_bit_is_found)
{
    for (size_t bit = 0; bit < LENGTH * 8; bit++) {
        flip(bit);
        cr_assert(repair() && memcmp(data, original, LENGTH) == 0);
    }
    for (unsigned bit = 0; bit < 32; bit++) {
        cr_assert(repair_bit(data, LENGTH, 1u << bit));
        cr_assert(memcmp(data, original, LENGTH) == 0);
    }
}

Test(repair, two_bits_never_pass_for_one)
{
    for (unsigned round = 0; round < 5000; round++) {
        size_t first = rand_below(&generator, LENGTH * 8 - 1);
        flip(first);
        flip(first + 1 + rand_below(&generator, LENGTH * 8 - 1 - first));
        cr_assert_not(repair());
        memcpy(data, original, LENGTH);
    }
}

Test(repair, data_beyond_the_limit_is_not_guessed)
{
    uint8_t *large = mem_zalloc(1, REPAIR_BYTES_MAX + 1);
    for (size_t len = REPAIR_BYTES_MAX; len <= REPAIR_BYTES_MAX + 1; len++) {
        uint32_t stored = hash_crc32c(0, large, len);
        large[0] = 1;
        bool repaired =
            repair_bit(large, len, stored ^ hash_crc32c(0, large, len));
        cr_assert(repaired == (len == REPAIR_BYTES_MAX));
        cr_assert(repaired == (large[0] == 0));
    }
    mem_free(large);
}
