/* Disk space that is held for an emergency, because consuming messages and
 * deleting from LMDB need some too. The log and the state each get headroom:
 * blocks beyond the end of the data file, which no other file can take. The
 * ballast file holds more. It renews the headroom when the disk is full, or
 * returns to the file system.
 * Owner: one thread. The file system is changed on a helper thread. */
#ifndef STORAGE_BALLAST_H
#define STORAGE_BALLAST_H

#include <stdint.h>

/* In the data directory. It holds no data, and may be deleted at any time. */
#define BALLAST_FILE "ballast"

struct ballast;

struct ballast_plan {
    uint64_t file; /* bytes; 0 removes it */
    /* Bytes to allocate. Headroom never shrinks, so 0 leaves it as it is. */
    uint64_t log_headroom, state_headroom;
};

/* Adopts an existing file, and creates none. */
struct ballast *ballast_open(const char *directory);
/* Waits for a resize, and keeps the file. NULL is allowed. */
void ballast_close(struct ballast *b);
/* Bytes of the blocks that the file really has now. */
uint64_t ballast_size(const struct ballast *b);
/* Starts to carry out the plan, unless an earlier one still runs. Headroom is
 * renewed when a quarter of it is used. Best effort: after a failure, or on a
 * file system without fallocate(2), growth is not tried again for a while. */
void ballast_resize(struct ballast *b, struct ballast_plan plan);
/* For a stopped node: returns the file and the headroom to the file system.
 * Best effort. The node allocates them again. */
void ballast_release(const char *directory);

#endif
