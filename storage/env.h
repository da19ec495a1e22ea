/* One LMDB environment = one directory with a format stamp and a lock. LMDB
 * appears in this room only.
 *
 * Two environments per node: `log` (raft log, term, vote; written by the log
 * thread, never read through long transactions) and `state` (rows; written by
 * the checkpoint thread, read by the snapshot stream). */
#ifndef STORAGE_ENV_H
#define STORAGE_ENV_H

#include "base/bytes.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* In the directory of an environment. */
#define ENV_DATA_FILE "data.mdb"

struct env;

struct env_options {
    const char *path;     /* directory, created 0700 if missing */
    const char *kind;     /* "log" or "state": stamped, checked at open */
    uint32_t version;     /* format version: an older one opens, a newer one is
                             refused with ERR_VERSION and a sentence … */
    uint32_t version_min; /* … and so is one older than this; 0: none is */
    uint32_t version_max; /* a newer one up to this opens and keeps its stamp */
    bool stamp_stays;     /* on an older one: for who only looks */
    size_t map_bytes;     /* address space, e.g. 256 GiB; sparse */
    bool sync;            /* false only in tests */
};

static inline uint32_t env_options_newest(const struct env_options *opt)
{
    return opt->version_max > opt->version ? opt->version_max : opt->version;
}

/* Returns 0 or ERR_IO, ERR_NOSPACE, ERR_CORRUPT, ERR_VERSION, ERR_BUSY (open
 * already, in this or another process), ERR_INVALID (other kind). `error`
 * (>= 256 bytes) gets one sentence: what, where, what to do. An older version
 * is stamped with the new one, so that the older program refuses it. A process
 * with an open environment must not fork and go on in the child. */
int env_open(struct env **out, const struct env_options *opt, char *error);
void env_close(struct env *e);
/* The map size that env_open() uses for map_bytes `wanted`: at most an eighth
 * of the process's address space, since a node maps up to three environments.
 * That is 64 GiB with 39-bit addresses. */
size_t env_fit_map(size_t wanted);
const char *env_path(const struct env *e);
/* The data file is no longer at its path, so a restart would not find what is
 * written to it. One statx(2). Any thread. */
bool env_is_deleted(const struct env *e);
/* The version that it was opened with. */
uint32_t env_version(const struct env *e);
/* The newest version that it was allowed to open. */
uint32_t env_version_max(const struct env *e);
/* The version in its stamp when env_open() returned. */
uint32_t env_stamp(const struct env *e);
/* Bytes of the data file (pages * page size); it reuses the pages of deleted
 * data but never shrinks. Any thread. */
uint64_t env_used_bytes(const struct env *e);
/* Frees the blocks beyond env_used_bytes(), such as those of a failed commit.
 * Best effort. Only for the thread that writes, between its transactions. */
void env_trim(struct env *e);
/* Returns advice for an operator on this ERR_* of a store. Any thread. */
const char *env_advice(int rc);

#endif
