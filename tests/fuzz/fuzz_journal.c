/* The two journal files. The input is a series of 4 KiB blocks, each given as a
 * flag byte, a length byte and that many bytes of data. The target adds valid
 * checksums, so that the frame parser is reached. Entries that load are
 * consecutive, and a scan returns exactly those. Salvage finds at least as
 * many. */
#include "base/error.h"
#include "base/hash.h"
#include "storage/dir.h"
#include "storage/journal_set.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define SECTOR_BYTES 512u
#define SECTOR_DATA  500u
#define BLOCK_BYTES  4096u
#define BLOCKS_MAX   20u
#define GENERATION   3u /* of the first file */

#define FLAG_OLDER   1u /* the generation of the selected sector */
#define FLAG_NEWER   2u
#define FLAG_DAMAGED 4u
#define FLAG_LAST    8u /* the next block is in the second file */
#define FLAG_SHIFT   5u /* the bits from here on select that sector */

// NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void write_block(FILE *file, uint64_t current, uint32_t offset,
                        unsigned flags, struct bytes data)
{
    uint8_t block[BLOCK_BYTES] = {0};
    (void)bytes_put(block, data);
    for (uint32_t at = 0; at < BLOCK_BYTES; at += SECTOR_BYTES) {
        unsigned own = at / SECTOR_BYTES == flags >> FLAG_SHIFT ? flags : 0;
        uint64_t generation =
            current - ((own & FLAG_OLDER) != 0) + ((own & FLAG_NEWER) != 0);
        uint8_t *crc = bytes_put_u64(block + at + SECTOR_DATA, generation);
        (void)bytes_put_u32(
            crc, hash_crc32c(offset + at, block + at, SECTOR_DATA + 8) ^
                     (own & FLAG_DAMAGED));
    }
    size_t written = fwrite(block, sizeof block, 1, file);
    assert(written == 1);
}

static void write_file(const char *directory, const char *name,
                       uint64_t generation, struct reader *input)
{
    char path[64];
    uint32_t blocks = 0;
    unsigned flags = 0;
    (void)snprintf(path, sizeof path, "%s/%s", directory, name);
    FILE *file = fopen(path, "we");
    assert(file != NULL);
    for (;
         blocks < BLOCKS_MAX && reader_left(input) >= 2 && !(flags & FLAG_LAST);
         blocks++) {
        flags = reader_u8(input);
        size_t len = reader_u8(input);
        len = len < reader_left(input) ? len : reader_left(input);
        write_block(file, generation, blocks * BLOCK_BYTES, flags,
                    reader_bytes(input, len));
    }
    write_block(file, generation - 2, blocks * BLOCK_BYTES, 0,
                (struct bytes){0});
    int rc = fclose(file);
    assert(rc == 0);
}

struct scan {
    const struct journal_set *set;
    uint64_t first;
    size_t seen;
};

static int check_record(void *ctx, const struct entry_record *record)
{
    struct scan *scan = ctx;
    struct journal_span older = journal_set_span(scan->set, 0);
    struct journal_span newer = journal_set_span(scan->set, 1);
    size_t i = scan->seen++;
    assert(record->index == scan->first + i);
    assert(record ==
           (i < older.n ? &older.records[i] : &newer.records[i - older.n]));
    return 0;
}

static void check_records(struct journal_set *set, uint64_t first)
{
    struct scan scan = {.set = set, .first = first};
    size_t n = journal_set_length(set);
    if (n > 0) {
        int rc =
            journal_set_scan(set, first, first + n - 1, check_record, &scan);
        assert(rc == 0 && scan.seen == n);
    }
}

static int count_record(void *ctx, const struct entry_record *record)
{
    ++*(size_t *)ctx;
    return 0;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char template[] = "/tmp/avocet-fuzz-XXXXXX";
    const char *directory = mkdtemp(template);
    assert(directory != NULL);
    struct reader input = reader_of(bytes_of(data, size));
    write_file(directory, JOURNAL_FILE, GENERATION, &input);
    write_file(directory, JOURNAL_SECOND_FILE, GENERATION + 1, &input);
    struct reader header = reader_of(bytes_of(data, size));
    (void)reader_bytes(&header, 2 + sizeof(uint32_t)); /* up to the index */
    uint64_t first = reader_u64(&header);
    struct journal_set set = {0};
    int rc = journal_set_open(&set, directory, 2, GENERATION, first, false);
    size_t salvaged = 0;
    struct log_salvage salvage = {
        .visit = count_record, .ctx = &salvaged, .next = first};
    int salvage_rc = journal_set_salvage(directory, 2, GENERATION, &salvage);
    assert(salvage_rc == 0);
    if (rc == 0) {
        assert(salvaged >= journal_set_length(&set));
        check_records(&set, first);
    }
    salvage_rc = journal_set_salvage(directory, 0, 0, &salvage);
    int removed = dir_remove(directory);
    assert(salvage_rc == 0 && removed == 0 && (rc == 0 || rc == ERR_CORRUPT));
    journal_set_close(&set);
    return 0;
}
