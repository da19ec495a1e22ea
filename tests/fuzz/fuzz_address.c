/* HOST:PORT. Where both parsers find a port, they agree on the host. */
#include "base/address.h"

#include <assert.h>

/* NOLINTNEXTLINE(readability-identifier-naming): named by libFuzzer */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes text = bytes_of(data, size);
    struct address_parts parts = address_split(text);
    assert(parts.host.len + parts.port.len <= size);
    struct host_port at;
    if (address_parse(text, &at) && parts.has_port) {
        assert(bytes_equal_str(parts.host, at.host));
    }
    return 0;
}
