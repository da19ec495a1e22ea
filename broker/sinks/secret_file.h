/* Watches the files from which sinks take secrets. A thread of its own reads
 * each file once a second, by its path, so a rename or a changed symbolic link
 * is seen. No function here touches the file system, so a file that hangs
 * blocks only that thread. All users of a file share it.
 *
 * Every `error` is a buffer of SINK_ERROR_SIZE bytes, and gets nothing of a
 * file's content. Owner: any thread; a watch has one owner. */
#ifndef BROKER_SINKS_SECRET_FILE_H
#define BROKER_SINKS_SECRET_FILE_H

#include <stdbool.h>
#include <stdint.h>

#define SECRET_NAME_MAX  128U  /* bytes */
#define SECRET_VALUE_MAX 4096U /* bytes */
#define SECRET_POLL_MS   1000U
#define SECRET_HUNG_MS   3000U /* a read that takes longer has failed */
#define SECRET_FILES_MAX 1024U /* of a node, including those that hang */

/* Zero-initialized is closed. */
struct secret_watch {
    struct secret_file *file;
    uint64_t first_read; /* the number of the first read that counts */
};

enum secret_state { SECRET_PENDING, SECRET_READY, SECRET_FAILED };

/* Copies the directory that holds all such files. NULL: no file may be read. */
void secret_files_set_directory(const char *directory);
/* A relative path of letters, digits, '_', '-' and '.', in which no part starts
 * with '.', so it cannot leave the directory. Pure. */
bool secret_name_valid(const char *name);

/* `name` must be valid. Returns 0, or -1 with an error. */
int secret_watch_open(struct secret_watch *w, const char *name, char *error);
/* SECRET_PENDING until a read has ended that began after the watch was opened.
 * With SECRET_READY, `value` (SECRET_VALUE_MAX + 1 bytes) has the content
 * without its line ends: UTF-8 without NUL, and not empty. */
enum secret_state secret_watch_get(const struct secret_watch *w, char *value,
                                   char *error);
void secret_watch_close(struct secret_watch *w); /* idempotent */

#endif
