/* The stored form of a page of ended names: a header, and then its entries in
 * the order in which they were added. Private to this folder. Pure. */
#ifndef BROKER_STATE_GROUND_ENDED_ENDED_ROW_H
#define BROKER_STATE_GROUND_ENDED_ENDED_ROW_H

#include "broker/state/ground/ended/ended.h"

#define ENDED_ENTRY_BYTES_MAX 29U

/* These bits are stored, from level 10 on. */
enum ended_loss {
    ENDED_LOSS_ANY = 2, /* some name has been forgotten */
    ENDED_LOSS_OWN = 4, /* the limit has cost this owner a name */
};

struct ended_header {
    uint64_t first_ms;
    struct delayed_owner owner; /* points into the row */
    uint8_t losses;             /* enum ended_loss */
};

struct ended_entry {
    struct name_digest name;
    struct name_end end; /* without until_ms */
};

/* An entry within its row. */
struct ended_place {
    size_t offset, length; /* in bytes */
    struct ended_entry entry;
};

enum ended_match {
    ENDED_MATCH_NONE,
    ENDED_MATCH_PARTIAL, /* only other names with the same `low` */
    ENDED_MATCH_FOUND,
};

void ended_row_begin(struct buf *row, struct ended_header header);
void ended_row_add_loss(struct buf *row, enum ended_loss loss);
void ended_row_append(struct buf *row, const struct ended_entry *entry);
void ended_row_replace(struct buf *row, const struct ended_place *place,
                       const struct ended_entry *entry);

/* These set r->failed if the row is malformed. */
struct ended_header ended_row_header(struct reader *r);
struct ended_entry ended_row_entry(struct reader *r);

/* The row is well-formed. Sets `out` for ENDED_MATCH_FOUND. */
enum ended_match ended_row_find(struct bytes row, struct name_digest name,
                                struct ended_place *out);

#endif
