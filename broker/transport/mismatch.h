/* Recognizes a peer that speaks another protocol than its listener, so that the
 * log can name the option to change. Pure. */
#ifndef BROKER_TRANSPORT_MISMATCH_H
#define BROKER_TRANSPORT_MISMATCH_H

#include "base/bytes.h"

/* More of a connection's first bytes make no difference. */
#define MISMATCH_BYTES 8U

enum mismatch_protocol {
    MISMATCH_UNKNOWN,
    MISMATCH_PROXY_V1,
    MISMATCH_PROXY_V2,
    MISMATCH_TLS,
    MISMATCH_HTTP,
    MISMATCH_MQTT,
};

/* A guess from as little as one byte, which a slow peer may send alone. */
enum mismatch_protocol mismatch_guess(struct bytes first);

/* The likely cause and its remedy, as a static text; NULL if `found` is unknown
 * or what was expected. */
const char *mismatch_advice(enum mismatch_protocol found,
                            enum mismatch_protocol expected);

/* Appends the advice, if there is one, to the string in `why`. */
void mismatch_explain(char *why, size_t size, enum mismatch_protocol found,
                      enum mismatch_protocol expected);

#endif
