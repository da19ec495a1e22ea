/* A directory of its own for a test, and the options to open stores in it. */
#ifndef TESTS_STORAGE_SCRATCH_H
#define TESTS_STORAGE_SCRATCH_H

#include "storage/env.h"

#include <criterion/criterion.h>
#include <fcntl.h>
#include <ftw.h>
#include <lmdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

static char scratch[64];
static char error_line[256] __attribute__((unused));

static void scratch_make(void)
{
    (void)snprintf(scratch, sizeof scratch, "/tmp/storage-test-XXXXXX");
    cr_assert_not_null(mkdtemp(scratch));
}

static inline int scratch_unlink(const char *path, const struct stat *st,
                                 int type, struct FTW *at)
{
    return remove(path);
}

static void scratch_remove(void)
{
    (void)nftw(scratch, scratch_unlink, 8, FTW_DEPTH | FTW_PHYS);
}

/* The path of `name` in the directory; good until the fourth call after. */
static inline const char *scratch_path(const char *name)
{
    static char paths[4][128];
    static unsigned turn;
    char *path = paths[turn++ % 4];
    (void)snprintf(path, sizeof paths[0], "%s/%s", scratch, name);
    return path;
}

static inline struct env_options scratch_options(const char *name,
                                                 const char *kind)
{
    return (struct env_options){
        .path = scratch_path(name),
        .kind = kind,
        .version = 3,
        .map_bytes = (size_t)1 << 30,
        .sync = false,
    };
}

static inline bool scratch_exists(const char *name)
{
    return access(scratch_path(name), F_OK) == 0;
}

/* A change to a data file behind the store's back; the store is closed. */
struct poke {
    MDB_env *env;
    MDB_txn *txn;
    MDB_dbi db;
};

static inline struct poke poke_begin(const char *path, const char *db,
                                     unsigned flags)
{
    struct poke p = {0};
    cr_assert_eq(mdb_env_create(&p.env), 0);
    cr_assert_eq(mdb_env_set_maxdbs(p.env, 32), 0);
    cr_assert_eq(mdb_env_set_mapsize(p.env, (size_t)1 << 30), 0);
    cr_assert_eq(mdb_env_open(p.env, path, MDB_NOSYNC, 0600), 0);
    cr_assert_eq(mdb_txn_begin(p.env, NULL, 0, &p.txn), 0);
    cr_assert_eq(mdb_dbi_open(p.txn, db, flags, &p.db), 0);
    return p;
}

static inline void poke_end(struct poke *p)
{
    cr_assert_eq(mdb_txn_commit(p->txn), 0);
    mdb_env_close(p->env);
}

static inline void poke_delete(struct poke *p, const void *key, size_t len)
{
    MDB_val k = {.mv_size = len, .mv_data = (void *)(uintptr_t)key};
    cr_assert_eq(mdb_del(p->txn, p->db, &k, NULL), 0);
}

static inline void poke_set(struct poke *p, const void *key, size_t len,
                            const char *text)
{
    MDB_val k = {.mv_size = len, .mv_data = (void *)(uintptr_t)key};
    MDB_val v = {.mv_size = strlen(text), .mv_data = (void *)(uintptr_t)text};
    cr_assert_eq(mdb_put(p->txn, p->db, &k, &v, 0), 0);
}

/* Turns one bit of a value, counted from its start; false when it has ended. */
static inline bool poke_flip(struct poke *p, const void *key, size_t len,
                             size_t bit)
{
    MDB_val k = {.mv_size = len, .mv_data = (void *)(uintptr_t)key};
    MDB_val v;
    cr_assert_eq(mdb_get(p->txn, p->db, &k, &v), 0);
    if (bit / 8 >= v.mv_size) {
        return false;
    }
    uint8_t *copy = malloc(v.mv_size);
    memcpy(copy, v.mv_data, v.mv_size);
    copy[bit / 8] ^= (uint8_t)(1u << (bit % 8));
    v.mv_data = copy;
    cr_assert_eq(mdb_put(p->txn, p->db, &k, &v, 0), 0);
    free(copy);
    return true;
}

/* Calls `fn` wherever `text` stands in the data file, which is mapped. */
static inline void poke_file(const char *path, const char *text,
                             void (*fn)(uint8_t *at))
{
    char file[256];
    (void)snprintf(file, sizeof file, "%s/data.mdb", path);
    int fd = open(file, O_RDWR);
    size_t size = (size_t)lseek(fd, 0, SEEK_END);
    uint8_t *map = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    cr_assert_neq(map, MAP_FAILED);
    for (size_t i = 0; i + strlen(text) <= size; i++) {
        if (memcmp(map + i, text, strlen(text)) == 0) {
            fn(map + i);
        }
    }
    cr_assert(munmap(map, size) == 0 && close(fd) == 0);
}

static inline void poke_misspell(uint8_t *at)
{
    at[2] ^= 0x10;
}

#endif
