#include "storage/journal.h"

#include "base/error.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/os/descriptors.h"
#include "base/planted.h"
#include "storage/dir.h"
#include "storage/repair.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <string.h>
#include <unistd.h>

#define SECTOR_BYTES ((size_t)512)
#define SECTOR_DATA  ((size_t)500)
#define SECTOR_CRC   (SECTOR_DATA + 8)
/* Frames never share a block, which a disk may rewrite as a whole. */
#define BLOCK_BYTES   ((size_t)4096)
#define FRAME_HEADER  ((size_t)12)
#define RECORD_HEADER ((size_t)13)
/* The file is formatted and checked in pieces of this size. */
#define PIECE_BYTES ((size_t)64 << 10)
#define RECORDS_MAX ((size_t)16384)

struct journal {
    int fd;
    bool sync;
    bool repairs, repaired; /* salvage: flipped bits in what is read */
    bool sealed;            /* no appends in this generation */
    _Atomic uint64_t generation;
    size_t frame_max;
    _Atomic size_t offset; /* of the next frame in the file */
    uint8_t *io_memory;    /* holds `io` */
    uint8_t *io;           /* JOURNAL_FRAME_MAX bytes, aligned for direct I/O */
    uint8_t *frames;       /* JOURNAL_BYTES; the records point into it */
    size_t frames_len;
    struct entry_record *records; /* RECORDS_MAX */
    /* A scan reads the first n records. After a restart they are not
     * overwritten until it has ended. */
    _Atomic size_t n;
    _Atomic bool scanning;
};

/* ---- sectors */

static size_t size_on_disk(size_t frame_len)
{
    size_t bytes = (frame_len + SECTOR_DATA - 1) / SECTOR_DATA * SECTOR_BYTES;
    return (bytes + BLOCK_BYTES - 1) / BLOCK_BYTES * BLOCK_BYTES;
}

static uint32_t sector_crc(const uint8_t *sector, size_t offset)
{
    return hash_crc32c((uint32_t)offset, sector, SECTOR_CRC);
}

/* Fills `size` bytes of j->io with the sectors for `offset` in the file. */
static void encode_sectors(struct journal *j, struct bytes data, size_t offset,
                           size_t size)
{
    assert(size <= JOURNAL_FRAME_MAX);
    for (size_t at = 0; at < size; at += SECTOR_BYTES) {
        uint8_t *sector = j->io + at;
        size_t len = data.len < SECTOR_DATA ? data.len : SECTOR_DATA;
        memcpy(sector, data.p, len);
        memset(sector + len, 0, SECTOR_DATA - len);
        data = bytes_of(data.p + len, data.len - len);
        uint8_t *crc = bytes_put_u64(sector + SECTOR_DATA, j->generation);
        (void)bytes_put_u32(crc, sector_crc(sector, offset + at));
    }
    assert(data.len == 0);
}

/* The generation of the sector at `offset`; false if its checksum is wrong. */
static bool sector_generation(const uint8_t *sector, size_t offset,
                              uint64_t *generation)
{
    struct reader r =
        reader_of(bytes_of(sector + SECTOR_DATA, SECTOR_BYTES - SECTOR_DATA));
    *generation = reader_u64(&r);
    return reader_u32(&r) == sector_crc(sector, offset);
}

/* Copies the data of `size` bytes of sectors in j->io to `out`. ERR_NOTFOUND:
 * one is of an older generation. */
static int decode_sectors(const struct journal *j, size_t size, uint8_t *out)
{
    for (size_t at = 0; at < size; at += SECTOR_BYTES, out += SECTOR_DATA) {
        const uint8_t *sector = j->io + at;
        uint64_t generation = 0;
        if (!sector_generation(sector, j->offset + at, &generation) ||
            generation > j->generation) {
            return ERR_CORRUPT;
        }
        if (generation < j->generation) {
            return ERR_NOTFOUND;
        }
        memcpy(out, sector, SECTOR_DATA);
    }
    return 0;
}

/* ---- the file */

/* Direct I/O saves a third of an append's CPU time. A file system may refuse it
 * here, or at the first transfer. */
static void set_direct(int fd, bool direct)
{
    (void)fcntl(fd, F_SETFL, direct ? O_DIRECT : 0);
}

static int write_blocks(struct journal *j, size_t offset, size_t size)
{
    ssize_t n = pwrite(j->fd, j->io, size, (off_t)offset);
    if (n < 0 && errno == EINVAL) {
        set_direct(j->fd, false);
        n = pwrite(j->fd, j->io, size, (off_t)offset);
    }
    if (n < 0) {
        return errno == EFBIG ? ERR_NOSPACE : dir_error(errno);
    }
    return (size_t)n == size ? 0 : ERR_NOSPACE;
}

/* Does nothing outside a salvage. */
static void repair_sector(struct journal *j, uint8_t *sector, size_t offset)
{
    struct reader r = reader_of(bytes_of(sector + SECTOR_CRC, 4));
    uint32_t difference =
        j->repairs ? reader_u32(&r) ^ sector_crc(sector, offset) : 0;
    if (difference != 0 && repair_bit(sector, SECTOR_CRC, difference)) {
        (void)bytes_put_u32(sector + SECTOR_CRC, sector_crc(sector, offset));
        j->repaired = true;
    }
}

static int read_blocks(struct journal *j, size_t size)
{
    ssize_t n = pread(j->fd, j->io, size, (off_t)j->offset);
    if (n < 0) {
        return dir_error(errno);
    }
    if ((size_t)n != size) {
        return ERR_CORRUPT;
    }
    for (size_t at = 0; at < size; at += SECTOR_BYTES) {
        repair_sector(j, j->io + at, j->offset + at);
    }
    return 0;
}

static int sync_file(const struct journal *j)
{
    if (!j->sync || PLANTED(skip_journal_sync)) {
        return 0;
    }
    return fdatasync(j->fd) == 0 ? 0 : dir_error(errno);
}

static char *path_of(const struct journal_file *file)
{
    return mem_printf("%s/%s", file->directory, file->name);
}

static struct journal *journal_new(int fd, const struct journal_file *file,
                                   uint64_t generation, bool sync)
{
    assert(file->frame_max <= JOURNAL_FRAME_MAX);
    struct journal *j = mem_alloc(sizeof *j);
    *j = (struct journal){
        .fd = fd,
        .sync = sync,
        .sealed = true,
        .generation = generation,
        .frame_max = file->frame_max,
        .io_memory = mem_alloc(JOURNAL_FRAME_MAX + BLOCK_BYTES),
        .frames = mem_alloc(JOURNAL_BYTES),
        .records = mem_alloc(RECORDS_MAX * sizeof(struct entry_record)),
    };
    j->io = j->io_memory + BLOCK_BYTES - (uintptr_t)j->io_memory % BLOCK_BYTES;
    return j;
}

void journal_close(struct journal *j)
{
    if (j == NULL) {
        return;
    }
    (void)close(j->fd); /* every write was synced */
    mem_free(j->io_memory);
    mem_free(j->frames);
    mem_free(j->records);
    mem_free(j);
}

/* Every block is written once, so that an append changes no metadata. */
static int format(struct journal *j, const char *directory)
{
    int rc = 0;
    for (size_t at = 0; rc == 0 && at < JOURNAL_BYTES; at += PIECE_BYTES) {
        encode_sectors(j, bytes_of(j->frames, 0), at, PIECE_BYTES);
        rc = write_blocks(j, at, PIECE_BYTES);
    }
    rc = rc != 0 ? rc : sync_file(j);
    return rc != 0 || !j->sync ? rc : dir_sync(directory);
}

int journal_create(struct journal **out, const struct journal_file *file,
                   bool sync)
{
    char *path = path_of(file);
    int fd = descriptors_open(path, O_RDWR | O_CREAT | O_TRUNC);
    int rc = fd < 0 ? dir_error(errno) : 0;
    struct journal *j = NULL;
    if (rc == 0) {
        j = journal_new(fd, file, 0, sync);
        rc = format(j, file->directory);
    }
    if (rc == 0) {
        set_direct(fd, true);
    } else {
        journal_close(j);
        j = NULL;
        (void)unlink(path);
    }
    mem_free(path);
    *out = j;
    return rc;
}

bool journal_exists(const struct journal_file *file)
{
    char *path = path_of(file);
    bool exists = access(path, F_OK) == 0;
    mem_free(path);
    return exists;
}

/* ---- frames */

/* Adds the records of the frame of `len` bytes at the end of j->frames. */
static int accept_frame(struct journal *j, size_t len)
{
    struct reader r = reader_of(bytes_of(j->frames + j->frames_len, len));
    (void)reader_u32(&r);
    uint64_t index = reader_u64(&r);
    size_t n = j->n;
    if (n == RECORDS_MAX || index > INT64_MAX ||
        (n > 0 && index != j->records[n - 1].index + 1)) {
        return ERR_CORRUPT;
    }
    do {
        struct entry_record rec = {.index = index++};
        rec.term = reader_u64(&r);
        rec.type = reader_u8(&r);
        rec.payload = reader_bytes(&r, reader_u32(&r));
        j->records[n++] = rec;
    } while (!r.failed && reader_left(&r) > 0 && n < RECORDS_MAX);
    j->n = n;
    j->frames_len += len;
    j->offset += size_on_disk(len);
    return reader_done(&r) ? 0 : ERR_CORRUPT;
}

static bool fits(const struct journal *j, size_t size)
{
    return size <= j->frame_max && size <= JOURNAL_BYTES - j->offset;
}

/* ERR_NOTFOUND: no whole frame follows. */
static int load_frame(struct journal *j)
{
    uint8_t *frame = j->frames + j->frames_len;
    int rc = read_blocks(j, BLOCK_BYTES);
    rc = rc != 0 ? rc : decode_sectors(j, SECTOR_BYTES, frame);
    if (rc != 0) {
        return rc;
    }
    struct reader r = reader_of(bytes_of(frame, SECTOR_DATA));
    size_t len = reader_u32(&r);
    if (len < FRAME_HEADER || len > j->frame_max ||
        !fits(j, size_on_disk(len))) {
        return ERR_CORRUPT;
    }
    rc = read_blocks(j, size_on_disk(len));
    rc = rc != 0 ? rc : decode_sectors(j, size_on_disk(len), frame);
    return rc != 0 ? rc : accept_frame(j, len);
}

/* Whether `sector` looks like the start of a frame that lies `distance` bytes
 * after the frame whose first entry is `index`. */
static bool resembles_frame(const struct journal *j, const uint8_t *sector,
                            size_t distance, uint64_t index)
{
    struct reader r = reader_of(bytes_of(sector, SECTOR_DATA));
    uint64_t len = reader_u32(&r);
    uint64_t first = reader_u64(&r);
    (void)reader_bytes(&r, RECORD_HEADER - sizeof(uint32_t));
    uint64_t payload_len = reader_u32(&r);
    return distance > 0 && distance % BLOCK_BYTES == 0 && len <= j->frame_max &&
           len >= FRAME_HEADER + RECORD_HEADER + payload_len && first > index &&
           first - index <= distance / RECORD_HEADER;
}

/* The frame at j->offset, which would start with entry `index`, is not whole.
 * ERR_CORRUPT if a sector of this generation cannot belong to it. Without its
 * first sector, its size is not known. */
static int check_last_frame(struct journal *j, uint64_t index)
{
    size_t size = j->frame_max;
    bool size_known = false;
    ssize_t n = 0;
    for (size_t at = 0; j->offset + at < JOURNAL_BYTES; at += SECTOR_BYTES) {
        size_t in_buffer = at % PIECE_BYTES;
        if (in_buffer == 0) {
            n = pread(j->fd, j->io, PIECE_BYTES, (off_t)(j->offset + at));
        }
        if (n < (ssize_t)(in_buffer + SECTOR_BYTES)) {
            return n < 0 ? dir_error(errno) : 0;
        }
        uint8_t *sector = j->io + in_buffer;
        repair_sector(j, sector, j->offset + at);
        uint64_t generation = 0;
        if (!sector_generation(sector, j->offset + at, &generation) ||
            generation < j->generation) {
            continue;
        }
        if (at == 0) {
            struct reader r = reader_of(bytes_of(sector, SECTOR_DATA));
            size = size_on_disk(reader_u32(&r));
            size_known = true;
        }
        if (generation > j->generation || at >= size ||
            (!size_known && resembles_frame(j, sector, at, index))) {
            return ERR_CORRUPT;
        }
    }
    return 0;
}

int journal_open(struct journal **out, const struct journal_file *file,
                 uint64_t generation, uint64_t first_index, bool sync)
{
    *out = NULL;
    char *path = path_of(file);
    int fd = descriptors_open(path, O_RDWR);
    int rc = fd >= 0 ? 0 : errno == ENOENT ? ERR_CORRUPT : dir_error(errno);
    mem_free(path);
    if (rc != 0) {
        return rc;
    }
    assert(fd >= 0); /* dir_error() never returns 0 */
    struct journal *j = journal_new(fd, file, generation, sync);
    while (rc == 0 && j->offset < JOURNAL_BYTES) {
        rc = load_frame(j);
    }
    if (rc == ERR_NOTFOUND) {
        rc = check_last_frame(j, first_index + j->n);
    }
    if (rc == 0 && j->n > 0 && j->records[0].index != first_index) {
        rc = ERR_CORRUPT;
    }
    /* The process may have ended between a write and its sync. */
    rc = rc != 0 ? rc : sync_file(j);
    if (rc != 0) {
        journal_close(j);
        return rc;
    }
    set_direct(fd, true);
    *out = j;
    return 0;
}

/* Skips the blocks after an unreadable frame, up to the next one that may start
 * a frame. `hole` is the offset of the frame that had the entry `index`. */
static void find_frame(struct journal *j, size_t hole, uint64_t index)
{
    do {
        j->offset += BLOCK_BYTES;
    } while (j->offset < JOURNAL_BYTES &&
             (read_blocks(j, BLOCK_BYTES) != 0 ||
              !resembles_frame(j, j->io, j->offset - hole, index)));
}

static int salvage_frames(struct journal *j, struct log_salvage *s)
{
    size_t hole = 0;
    int rc = 0;
    while (rc == 0 && j->offset < JOURNAL_BYTES) {
        size_t offset = j->offset;
        j->n = 0;
        j->frames_len = 0;
        j->repaired = false;
        int loaded = load_frame(j);
        if (loaded == 0) {
            for (size_t i = 0; rc == 0 && i < j->n; i++) {
                rc = s->visit(s->ctx, &j->records[i]);
            }
            s->next = j->records[j->n - 1].index + 1;
            s->repaired += j->repaired;
            s->end_lost = false;
            hole = j->offset;
        } else if (loaded == ERR_NOTFOUND && offset == hole &&
                   check_last_frame(j, s->next) == 0) {
            break;
        } else {
            s->end_lost = true;
            j->offset = offset;
            find_frame(j, hole, s->next);
        }
    }
    return rc;
}

/* *out is NULL if the file is missing. */
static int open_damaged(struct journal **out, const struct journal_file *file,
                        uint64_t generation)
{
    char *path = path_of(file);
    int fd = descriptors_open(path, O_RDONLY);
    int rc = fd >= 0 || errno == ENOENT ? 0 : dir_error(errno);
    mem_free(path);
    *out = NULL;
    if (fd >= 0) {
        *out = journal_new(fd, file, generation, false);
        (*out)->repairs = true;
    }
    return rc;
}

uint64_t journal_generation(const struct journal_file *file)
{
    struct journal *j = NULL;
    uint64_t generation = 0;
    bool known = open_damaged(&j, file, 0) == 0 && j != NULL &&
                 read_blocks(j, BLOCK_BYTES) == 0 &&
                 sector_generation(j->io, 0, &generation);
    journal_close(j);
    return known ? generation : 0;
}

int journal_salvage(const struct journal_file *file, uint64_t generation,
                    struct log_salvage *s)
{
    struct journal *j = NULL;
    int rc = open_damaged(&j, file, generation);
    if (j == NULL) {
        s->end_lost = true;
        return rc;
    }
    rc = salvage_frames(j, s);
    journal_close(j);
    return rc;
}

void journal_restart(struct journal *j, uint64_t generation, size_t frame_max)
{
    assert(generation > j->generation && frame_max <= JOURNAL_FRAME_MAX);
    j->frame_max = frame_max;
    j->n = 0;
    j->offset = 0; /* before the generation, for journal_verify() */
    j->generation = generation;
    j->sealed = false;
    j->frames_len = 0;
}

void journal_seal(struct journal *j)
{
    j->sealed = true;
}

bool journal_sealed(const struct journal *j)
{
    return j->sealed;
}

static size_t frame_length(const struct entry_record *records, size_t n)
{
    size_t len = FRAME_HEADER;
    for (size_t i = 0; i < n; i++) {
        assert(records[i].index == records[0].index + i);
        len += RECORD_HEADER + records[i].payload.len;
    }
    return len;
}

size_t journal_frame_bytes(const struct entry_record *records, size_t n)
{
    return size_on_disk(frame_length(records, n));
}

int journal_append(struct journal *j, const struct entry_record *records,
                   size_t n)
{
    assert(n > 0);
    size_t len = frame_length(records, n);
    size_t size = size_on_disk(len);
    if (j->sealed || !fits(j, size) || n > RECORDS_MAX - j->n ||
        (j->n == 0 && j->scanning)) {
        return ERR_FULL;
    }
    uint8_t *frame = j->frames + j->frames_len;
    uint8_t *out = bytes_put_u32(frame, (uint32_t)len);
    out = bytes_put_u64(out, records[0].index);
    for (size_t i = 0; i < n; i++) {
        out = bytes_put_u64(out, records[i].term);
        *out++ = records[i].type;
        out = bytes_put_u32(out, (uint32_t)records[i].payload.len);
        out = bytes_put(out, records[i].payload);
    }
    encode_sectors(j, bytes_of(frame, len), j->offset, size);
    for (size_t at = BLOCK_BYTES; at < size; at += BLOCK_BYTES) {
        /* Whichever earlier frames are lost with this one's first block. */
        uint64_t index = records[0].index;
        if (resembles_frame(j, j->io + at, 2 * (size_t)JOURNAL_BYTES,
                            index > RECORDS_MAX ? index - RECORDS_MAX : 0)) {
            return ERR_FULL;
        }
    }
    int rc = write_blocks(j, j->offset, size);
    rc = rc != 0 ? rc : sync_file(j);
    if (rc != 0) {
        /* Another frame in this place could mix with what was written. */
        journal_seal(j);
        return rc;
    }
    rc = accept_frame(j, len);
    assert(rc == 0);
    return 0;
}

const struct entry_record *journal_records(const struct journal *j, size_t *n)
{
    *n = j->n;
    return j->records;
}

int journal_scan(struct journal *j, uint64_t *from, uint64_t to,
                 int (*fn)(void *ctx, const struct entry_record *rec),
                 void *ctx)
{
    int rc = 0;
    bool other = atomic_exchange(&j->scanning, true);
    assert(!other);
    size_t n = j->n;
    uint64_t first = n > 0 ? j->records[0].index : 0;
    while (rc == 0 && *from <= to) {
        bool held = *from >= first && *from - first < n;
        rc = held ? fn(ctx, &j->records[(*from)++ - first]) : ERR_NOTFOUND;
    }
    j->scanning = false;
    return rc;
}

/* ---- latent damage */

int journal_verify(const struct journal *j, size_t offset, uint64_t *bytes)
{
    uint64_t generation = j->generation;
    size_t end = j->offset;
    size_t size = end > offset ? end - offset : 0;
    *bytes = size = size < PIECE_BYTES ? size : PIECE_BYTES;
    if (size == 0) {
        return 0;
    }
    uint8_t *memory = mem_alloc(size + BLOCK_BYTES);
    uint8_t *io = memory + BLOCK_BYTES - (uintptr_t)memory % BLOCK_BYTES;
    ssize_t n = pread(j->fd, io, size, (off_t)offset);
    bool refused = n < 0 && errno == EINVAL; /* see set_direct() */
    bool sound = n == (ssize_t)size;
    for (size_t at = 0; sound && at < size; at += SECTOR_BYTES) {
        uint64_t found = 0;
        sound = sector_generation(io + at, offset + at, &found) &&
                found == generation;
    }
    mem_free(memory);
    return sound || refused || generation != j->generation ? 0 : ERR_CORRUPT;
}

/* Intact sectors get the bytes that they have, so a crash does no harm. */
int journal_rewrite(struct journal *j)
{
    int rc = 0;
    for (size_t at = 0, offset = 0; rc == 0 && at < j->frames_len;) {
        struct reader r = reader_of(bytes_of(j->frames + at, FRAME_HEADER));
        size_t len = reader_u32(&r);
        size_t size = size_on_disk(len);
        encode_sectors(j, bytes_of(j->frames + at, len), offset, size);
        rc = write_blocks(j, offset, size);
        at += len;
        offset += size;
    }
    return rc != 0 ? rc : sync_file(j);
}
