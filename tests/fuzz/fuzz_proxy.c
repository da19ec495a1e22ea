/* Headers of the PROXY protocol: the input, as one of each version. */
#include "broker/transport/identity.h"
#include "broker/transport/mismatch.h"
#include "broker/transport/proxy.h"

#include <arpa/inet.h>
#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_address(const char *address)
{
    struct in6_addr any;
    assert(memchr(address, '\0', PROXY_TEXT_SIZE) != NULL);
    assert(address[0] == '\0' || strcmp(address, "unix") == 0 ||
           inet_pton(AF_INET, address, &any) == 1 ||
           inet_pton(AF_INET6, address, &any) == 1);
}

static void check_name(const struct proxy_header *h, const uint8_t *data,
                       size_t size)
{
    if (h->name.p != NULL) {
        assert(h->name.p >= data && h->name.p + h->name.len <= data + size);
        (void)identity_usable(h->name);
    }
    assert(h->tls || !h->verified);
}

/* As a stream reads it: what is missing is never more than there will be. */
static void check_prefixes(unsigned version, const uint8_t *data, size_t size)
{
    struct proxy_header h;
    size_t len = 0;
    while (len < size) {
        assert(proxy_parse(&h, version, data, len) == 0);
        size_t missing = proxy_missing(version, data, len);
        assert(version == 1 || missing > 0);
        len += missing == 0 ? 1 : missing;
        assert(len <= size);
    }
    assert(proxy_parse(&h, version, data, size) == (ssize_t)size);
}

static void take(unsigned version, const uint8_t *data, size_t size)
{
    struct proxy_header h;
    ssize_t used = proxy_parse(&h, version, data, size);
    enum mismatch_protocol guess = mismatch_guess(bytes_of(data, size));
    if (used <= 0) {
        return;
    }
    assert(guess == (version == 1 ? MISMATCH_PROXY_V1 : MISMATCH_PROXY_V2));
    assert((size_t)used <= size && (size_t)used <= PROXY_HEADER_MAX);
    check_address(h.address);
    check_name(&h, data, (size_t)used);
    check_prefixes(version, data, (size_t)used);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    take(1, data, size);
    take(2, data, size);
    return 0;
}
