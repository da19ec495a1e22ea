#include "broker/transport/mismatch.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

enum mismatch_protocol mismatch_guess(struct bytes first)
{
    static const struct {
        const char *start;
        enum mismatch_protocol protocol;
    } known[] = {
        {"PROXY ", MISMATCH_PROXY_V1}, {"\r\n\r\n", MISMATCH_PROXY_V2},
        {"\x16\x03", MISMATCH_TLS},    {"GET ", MISMATCH_HTTP},
        {"\x10", MISMATCH_MQTT},
    };
    for (size_t i = 0; first.len > 0 && i < sizeof known / sizeof *known; i++) {
        size_t len = strlen(known[i].start);
        assert(len <= MISMATCH_BYTES);
        if (memcmp(first.p, known[i].start,
                   first.len < len ? first.len : len) == 0) {
            return known[i].protocol;
        }
    }
    return MISMATCH_UNKNOWN;
}

const char *mismatch_advice(enum mismatch_protocol found,
                            enum mismatch_protocol expected)
{
    if (found == expected || found == MISMATCH_UNKNOWN) {
        return NULL;
    }
    if (found == MISMATCH_PROXY_V1) {
        return "this looks like a PROXY header; the listener needs "
               "enable_proxy_protocol 1";
    }
    if (found == MISMATCH_PROXY_V2) {
        return "this looks like a PROXY header; the listener needs "
               "enable_proxy_protocol 2";
    }
    if (expected == MISMATCH_PROXY_V1 || expected == MISMATCH_PROXY_V2) {
        return "a direct client needs a listener without enable_proxy_protocol";
    }
    if (found == MISMATCH_TLS) {
        return "the client seems to use TLS, which needs a listener with "
               "certfile and keyfile";
    }
    if (expected == MISMATCH_TLS) {
        return "the client seems not to use TLS, which needs a listener "
               "without certfile";
    }
    return found == MISMATCH_HTTP
               ? "this looks like HTTP; WebSocket needs a listener with "
                 "protocol websockets"
               : "the client seems not to use WebSocket, which needs a "
                 "listener with protocol mqtt";
}

void mismatch_explain(char *why, size_t size, enum mismatch_protocol found,
                      enum mismatch_protocol expected)
{
    const char *advice = mismatch_advice(found, expected);
    size_t len = strlen(why);
    assert(len < size);
    if (advice != NULL) {
        (void)snprintf(why + len, size - len, "%s%s", len > 0 ? "; " : "",
                       advice);
    }
}
