/* A list of the addresses at which a peer has its links. Accepted hints encode
 * to the same bytes, and give a numeric address. */
#include "cluster/net/link_hint.h"

#include <assert.h>
#include <string.h>

/* NOLINTNEXTLINE(readability-identifier-naming): named by libFuzzer */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct reader list = reader_of(bytes_of(data, size));
    struct buf again = {0};
    struct link_hint hint;
    while (link_hint_decode(&list, &hint)) {
        link_hint_encode(&again, &hint);
        assert(again.len <= size && memcmp(again.data, data, again.len) == 0);
        struct host_port address = {.port = 7880};
        memcpy(address.host, hint.host, sizeof hint.host);
        struct endpoint numeric;
        bool is_valid = endpoint_of_ip(&address, &numeric) == 0;
        assert(is_valid);
    }
    buf_close(&again);
    return 0;
}
