/* Short texts that many rows share (names of listeners): each is kept once, and
 * a row holds its number. Numbers are of this life only: rows are written with
 * the text.
 * Owner: the machine's thread. */
#ifndef BROKER_STATE_GROUND_STORE_NAMES_H
#define BROKER_STATE_GROUND_STORE_NAMES_H

#include "base/bytes.h"

/* Texts that are in use at the same time, the empty one included. One more is
 * taken for the empty one: how many there are follows from the rows alone. */
#define NAMES_MAX 65536u

/* Zero-initialised is empty and valid. */
struct names {
    struct name *v; /* by number - 1 */
    size_t count, cap;
    size_t used;
};

/* The number of a text, in use once more; 0: the empty one. */
uint16_t names_take(struct names *ns, struct bytes text);
/* Gives back what names_take() returned. */
void names_give(struct names *ns, uint16_t number);
/* A view, valid until the number is given back for the last time. */
struct bytes names_text(const struct names *ns, uint16_t number);
void names_close(struct names *ns);

#endif
