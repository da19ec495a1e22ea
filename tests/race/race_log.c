/* The log thread appends and votes, the mover moves and trims, and this thread
 * scans meanwhile. Each scan sees the right entries, and so does a restart. */
#include "base/error.h"
#include "base/mem.h"
#include "base/rand.h"
#include "cluster/log/writer.h"
#include "storage/dir.h"

#include <assert.h>
#include <stdlib.h>

#define ENTRIES     4000u
#define KEPT        700u
#define SCANNED     100u
#define PAYLOAD_MAX 100000u

static uint8_t noise[PAYLOAD_MAX + ENTRIES];

static struct bytes payload_of(uint64_t index)
{
    return bytes_of(noise + index,
                    index % 400 == 0 ? PAYLOAD_MAX : index * 7919 % 9000);
}

static int check_record(void *ctx, const struct entry_record *rec)
{
    uint64_t *next = ctx;
    assert(rec->index == *next && bytes_equal(rec->payload, payload_of(*next)));
    ++*next;
    return 0;
}

static void on_done(void *ctx, struct inbox_item *item)
{
    mem_free(item);
}

static struct entry_log *open_log(const char *directory)
{
    const struct env_options opt = {
        .path = directory, .kind = "log", .version = 1, .map_bytes = 1u << 28};
    struct entry_log *log = NULL;
    char error[256];
    int rc = entry_log_open(&log, &opt, error);
    assert(rc == 0);
    return log;
}

static void write_and_scan(struct entry_log *log)
{
    struct inbox *done = inbox_create(NULL, on_done, NULL);
    struct log_writer *writer = log_writer_start(log, done);
    log_writer_level(writer, 3);
    for (uint64_t index = 1; index <= ENTRIES; index++) {
        const struct core_record rec = {
            .index = index, .term = 1, .payload = payload_of(index)};
        const struct core_write write = {
            .op = index,
            .vote_set = index % 900 == 0,
            .records = &rec,
            .n = 1,
            .trim_to = index % 1000 == 0 ? index - KEPT : 0};
        log_writer_write(writer, &write);
        log_writer_flush(writer);
        if (index > SCANNED && index % 4 == 0) {
            uint64_t next = index - SCANNED;
            int rc = entry_log_scan(log, next, index - 1, check_record, &next);
            /* A move that ends during the scan makes it stop early. */
            assert(rc == 0 ? next == index : rc == ERR_NOTFOUND);
        }
        while (!inbox_wait(done, -1)) {
        }
    }
    log_writer_stop(writer);
    inbox_destroy(done);
}

int main(void)
{
    char template[] = "/tmp/avocet-race-XXXXXX";
    const char *directory = mkdtemp(template);
    assert(directory != NULL);
    struct rand r;
    rand_seed(&r, 1);
    for (size_t i = 0; i < sizeof noise; i++) {
        noise[i] = (uint8_t)rand_below(&r, 256);
    }
    struct entry_log *log = open_log(directory);
    write_and_scan(log);
    entry_log_close(log);

    uint64_t first = 0;
    uint64_t last = 0;
    log = open_log(directory);
    entry_log_bounds(log, &first, &last);
    assert(first > 1 && first <= ENTRIES - KEPT + 1 && last == ENTRIES);
    int rc = entry_log_read(log, first, last, check_record, &first);
    assert(rc == 0 && first == ENTRIES + 1);
    entry_log_close(log);
    return dir_remove(directory) == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
