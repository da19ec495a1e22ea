/* A file that holds disk space for an emergency. When another program fills the
 * disk, shrinking it frees the space that deleting from LMDB needs.
 * Owner: one thread. The file system is changed on a helper thread. */
#ifndef STORAGE_BALLAST_H
#define STORAGE_BALLAST_H

#include <stdint.h>

/* In the data directory. It holds no data, and may be deleted at any time. */
#define BALLAST_FILE "ballast"

struct ballast;

/* Adopts an existing file, and creates none. */
struct ballast *ballast_open(const char *directory);
/* Waits for a resize, and keeps the file. NULL is allowed. */
void ballast_close(struct ballast *b);
/* Bytes that the file held after the last resize. */
uint64_t ballast_size(const struct ballast *b);
/* Starts to resize the file; 0 removes it. Does nothing while a resize runs.
 * Best effort: after a failure, or on a file system without fallocate(2), there
 * is no file, and growth is not tried again for a minute. */
void ballast_resize(struct ballast *b, uint64_t bytes);
/* As a resize to 0, but allocates most of the space to the ends of the state
 * and the log at once, before the program that fills the disk gets it. */
void ballast_spend(struct ballast *b);

#endif
