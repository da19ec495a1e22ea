/* How the state is stored in LMDB. Private to storage. */
#ifndef STORAGE_TABLE_FORMAT_H
#define STORAGE_TABLE_FORMAT_H

#include "base/error.h"
#include "base/hash.h"
#include "storage/env_lmdb.h"
#include "storage/table.h"

#include <endian.h>
#include <stdio.h>

/* Databases "t00" to "t31": key -> value, crc u32 of table, key and value.
 * Database "meta": "state" -> the meta record. No salvage is possible without
 * it, so the formats after TABLE_FORMAT_WIDE keep a copy in another page:
 * "state-copy" in FORMAT_DB. An older program would leave that outdated. */
#define ROW_CRC    4u
#define META_STATE "state"
#define META_COPY  "state-copy"

/* LMDB's layout, in bytes: a page of 4 KiB without its header, and what a row
 * needs there beside its value. Only the page fill depends on these. */
#define PAGE_PAYLOAD  4080u
#define NODE_OVERHEAD 18u

#define TABLE_NAME_SIZE 8u

MDB_txn *tables_view_txn(struct tables_view *v);
/* False if the format has no such table. */
bool tables_db(const struct tables *t, uint8_t table, MDB_dbi *out);

static inline void table_name(uint8_t table, char name[TABLE_NAME_SIZE])
{
    (void)snprintf(name, TABLE_NAME_SIZE, "t%02u", table);
}

static inline uint32_t row_crc(uint8_t table, uint64_t key, struct bytes value)
{
    uint64_t number = htobe64(key);
    uint32_t crc = hash_crc32c(0, &table, 1);
    crc = hash_crc32c(crc, &number, sizeof number);
    return hash_crc32c(crc, value.p, value.len);
}

static inline int row_decode(uint8_t table, uint64_t key, MDB_val val,
                             struct bytes *out)
{
    if (val.mv_size < ROW_CRC) {
        return ERR_CORRUPT;
    }
    struct bytes value = bytes_of(val.mv_data, val.mv_size - ROW_CRC);
    struct reader end = reader_of(bytes_of(value.p + value.len, ROW_CRC));
    if (reader_u32(&end) != row_crc(table, key, value)) {
        return ERR_CORRUPT;
    }
    *out = value;
    return 0;
}

static inline int key_decode(MDB_val key, uint64_t *out)
{
    if (key.mv_size != sizeof *out) {
        return ERR_CORRUPT;
    }
    memcpy(out, key.mv_data, sizeof *out);
    return 0;
}

#endif
