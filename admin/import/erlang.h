/* Reads the Erlang terms that EMQX's acl.conf consists of: atoms, strings,
 * binaries with a string, unsigned integers, tuples and lists. Pure. */
#ifndef ADMIN_IMPORT_ERLANG_H
#define ADMIN_IMPORT_ERLANG_H

#include "admin/import/report.h"
#include "base/bytes.h"

#define ERLANG_DEPTH_MAX 32u

enum term_kind { TERM_ATOM, TERM_STRING, TERM_INTEGER, TERM_TUPLE, TERM_LIST };

struct term {
    enum term_kind kind;
    unsigned line;
    /* Valid UTF-8 without NUL characters. "" for a tuple or a list. */
    char *text;
    struct term *items;
    size_t count;
};

struct erlang_reader {
    struct reader in; /* UTF-8 with "\n" line ends */
    unsigned line;    /* starts at 1 */
    struct report *report;
};

/* Reads the next term and its closing full stop; the caller closes the term.
 * Returns false at the end of the input, and after reporting a syntax error. */
bool erlang_next(struct erlang_reader *r, struct term *out);
void term_close(struct term *t);

bool term_is_atom(const struct term *t, const char *name);
/* True for {tag, Value}. */
bool term_is_pair(const struct term *t, const char *tag);

#endif
