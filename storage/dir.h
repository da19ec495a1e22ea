/* Directories as units: made, synced, removed and renamed so that a power cut
 * leaves either the old or the new. Errors: ERR_NOSPACE or ERR_IO, with errno
 * as the system set it. */
#ifndef STORAGE_DIR_H
#define STORAGE_DIR_H

#include <stdbool.h>

/* Makes `path` (mode 0700) if it is missing; its parent exists. */
int dir_create(const char *path);
bool dir_exists(const char *path);
/* For one process at a time: *fd keeps others out until it is closed. ERR_BUSY:
 * another one has it. */
int dir_lock(const char *path, int *fd);
bool dir_is_locked(const char *path);
/* Turns off copy-on-write for the directory's new files, as `chattr +C` does.
 * False on a file system without that attribute, which is any but btrfs. */
bool dir_write_in_place(int dir_fd);
/* After that has succeeded: does this file exist, and lack the attribute? */
bool dir_file_is_copied(int dir_fd, const char *name);
/* Removes `path` with the files in it (no directories in it); missing is no
 * error. */
int dir_remove(const char *path);
int dir_rename(const char *from, const char *to);

/* An empty file in the directory, as a mark that it is complete: set durably,
 * asked for, taken away. */
int dir_mark(const char *path);
bool dir_marked(const char *path);
int dir_unmark(const char *path);

/* fsync(2) of the directory, and of the one that it is in. */
int dir_sync(const char *path);
int dir_sync_parent(const char *path);

/* The code for an errno. */
int dir_error(int err);

#endif
