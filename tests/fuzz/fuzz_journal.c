/* The journal file. The input is a series of 4 KiB blocks, each given as a flag
 * byte, a length byte and that many bytes of data. The target adds valid
 * checksums, so that the frame parser is reached. Entries that load are
 * consecutive, and a scan returns exactly those. Salvage finds at least as
 * many. */
#include "base/error.h"
#include "base/hash.h"
#include "storage/dir.h"
#include "storage/journal.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define SECTOR_BYTES 512u
#define SECTOR_DATA  500u
#define BLOCK_BYTES  4096u
#define BLOCKS_MAX   20u
#define GENERATION   2u

#define FLAG_OLDER   1u /* the generation of the selected sector */
#define FLAG_NEWER   2u
#define FLAG_DAMAGED 4u
#define FLAG_SHIFT   5u /* the bits from here on select that sector */

// NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void write_block(FILE *file, uint32_t offset, unsigned flags,
                        struct bytes data)
{
    uint8_t block[BLOCK_BYTES] = {0};
    (void)bytes_put(block, data);
    for (uint32_t at = 0; at < BLOCK_BYTES; at += SECTOR_BYTES) {
        unsigned own = at / SECTOR_BYTES == flags >> FLAG_SHIFT ? flags : 0;
        uint64_t generation =
            GENERATION - ((own & FLAG_OLDER) != 0) + ((own & FLAG_NEWER) != 0);
        uint8_t *crc = bytes_put_u64(block + at + SECTOR_DATA, generation);
        (void)bytes_put_u32(
            crc, hash_crc32c(offset + at, block + at, SECTOR_DATA + 8) ^
                     (own & FLAG_DAMAGED));
    }
    size_t written = fwrite(block, sizeof block, 1, file);
    assert(written == 1);
}

static void write_file(const char *directory, struct reader input)
{
    char path[64];
    uint32_t blocks = 0;
    (void)snprintf(path, sizeof path, "%s/" JOURNAL_FILE, directory);
    FILE *file = fopen(path, "we");
    assert(file != NULL);
    for (; blocks < BLOCKS_MAX && reader_left(&input) >= 2; blocks++) {
        unsigned flags = reader_u8(&input);
        size_t len = reader_u8(&input);
        len = len < reader_left(&input) ? len : reader_left(&input);
        write_block(file, blocks * BLOCK_BYTES, flags,
                    reader_bytes(&input, len));
    }
    write_block(file, blocks * BLOCK_BYTES, FLAG_OLDER, (struct bytes){0});
    int rc = fclose(file);
    assert(rc == 0);
}

static int check_record(void *ctx, const struct entry_record *record)
{
    const struct entry_record **expected = ctx;
    assert(record->index == (*expected)->index);
    assert(bytes_equal(record->payload, (*expected)->payload));
    ++*expected;
    return 0;
}

static void check_records(struct journal *journal)
{
    size_t n = 0;
    const struct entry_record *records = journal_records(journal, &n);
    const struct entry_record *next = records;
    for (size_t i = 1; i < n; i++) {
        assert(records[i].index == records[0].index + i);
    }
    if (n > 0) {
        int rc = journal_scan(journal, records[0].index, records[n - 1].index,
                              check_record, (void *)&next);
        assert(rc == 0 && next == records + n);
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
    struct journal *journal = NULL;
    assert(directory != NULL);
    write_file(directory, reader_of(bytes_of(data, size)));
    struct reader header = reader_of(bytes_of(data, size));
    (void)reader_bytes(&header, 2 + sizeof(uint32_t)); /* up to the index */
    size_t salvaged = 0;
    struct log_salvage salvage = {
        .visit = count_record, .ctx = &salvaged, .next = reader_u64(&header)};
    int rc = journal_open(&journal, directory, GENERATION, salvage.next, false);
    int salvage_rc = journal_salvage(directory, GENERATION, &salvage);
    assert(salvage_rc == 0);
    int removed = dir_remove(directory);
    assert(removed == 0 && (rc == 0 || rc == ERR_CORRUPT));
    if (rc == 0) {
        size_t loaded = 0;
        (void)journal_records(journal, &loaded);
        assert(salvaged >= loaded);
        check_records(journal);
    }
    journal_close(journal);
    return 0;
}
