/* A second decoder of what clients send in MQTT 3.1.1 and 5.0: slow, written
 * from the standards, and with nothing of broker/ in it. Pure. */
#ifndef TESTS_FUZZ_REFERENCE_H
#define TESTS_FUZZ_REFERENCE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define REFERENCE_IDS     0x2Bu
#define REFERENCE_FILTERS 16u /* kept; all are judged and counted */

/* Bytes of the input, a number, or both. All zero: it was not there. */
struct field {
    bool present;
    const uint8_t *p;
    size_t len;
    uint32_t number;
};

struct reference {
    uint32_t level, type, flags, id, reason, connect_flags, keep_alive, count;
    struct field client_id, username, password;
    struct field topic, payload; /* of a message or a will */
    struct field properties[REFERENCE_IDS], will_properties[REFERENCE_IDS];
    struct field filters[REFERENCE_FILTERS]; /* number: the options */
};

/* Does the input begin with a whole, good packet? `level` is 4 or 5; a CONNECT
 * brings its own, and if that is 3 the answer means nothing. */
bool reference_decode(struct reference *out, uint32_t level,
                      const uint8_t *data, size_t size);

#endif
