/* LMDB's pages. The input is a series of patches to a file of empty pages, each
 * a 16-bit offset and a byte. The pages are small, so that a patch matters. No
 * row may be larger than the file. */
#include "storage/pages.h"

#include "base/hash.h"

#include <assert.h>
#include <sys/mman.h>
#include <unistd.h>

enum { PAGE_BYTES = 64, PAGES = 6, ROOT = 2, DEPTH_MAX = 3, INTEGER_KEYS = 8 };

// NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static int read_row(void *ctx, struct bytes key, struct bytes value)
{
    uint32_t *crc = ctx;
    assert(key.len < PAGE_BYTES && value.len < (size_t)PAGES * PAGE_BYTES);
    *crc = hash_crc32c(hash_crc32c(*crc, key.p, key.len), value.p, value.len);
    return 0;
}

static int go_on(void *ctx, uint64_t page, bool is_leaf)
{
    return 0;
}

/* A leaf with one row: a key of 8 bytes and a value of 8. */
static void format_page(uint8_t *page, uint64_t number)
{
    const uint16_t node = PAGE_BYTES - 24;
    const uint16_t header[] = {0, 2, 18, node, node};
    const uint16_t sizes[] = {8, 0, 0, 8};
    memcpy(page, &number, sizeof number);
    memcpy(page + sizeof number, header, sizeof header);
    memcpy(page + node, sizes, sizeof sizes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint8_t bytes[PAGES * PAGE_BYTES] = {0};
    for (uint64_t page = 0; page < PAGES; page++) {
        format_page(bytes + page * PAGE_BYTES, page);
    }
    struct reader input = reader_of(bytes_of(data, size));
    while (reader_left(&input) >= 3) {
        size_t at = reader_u16(&input) % sizeof bytes;
        bytes[at] = reader_u8(&input);
    }
    struct page_file file = {memfd_create("pages", 0), PAGE_BYTES, PAGES, NULL};
    ssize_t written = write(file.fd, bytes, sizeof bytes);
    assert(written == sizeof bytes);

    const struct page_visitor visitor = {read_row, go_on, &(uint32_t){0}};
    struct page_tree tree = {.flags = INTEGER_KEYS, .root = ROOT};
    int rc = pages_carve(&file, ROOT, true, &visitor);
    rc |= pages_scan(&file, &(uint8_t){0}, &visitor);
    for (; tree.depth <= (uint16_t)DEPTH_MAX; tree.depth++) {
        rc |= pages_walk(&file, &tree, 0, &visitor);
    }
    assert(rc == 0);
    (void)pages_open(file.fd, &file, &(struct page_roots){0});
    (void)close(file.fd);
    return 0;
}
