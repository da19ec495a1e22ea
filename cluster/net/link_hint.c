#include "cluster/net/link_hint.h"

#include <arpa/inet.h>
#include <assert.h>
#include <string.h>

void link_hint_encode(struct buf *list, const struct link_hint *hint)
{
    assert(hint->node != 0 && hint->node <= CLUSTER_NODES_MAX);
    size_t len = strlen(hint->host);
    const uint8_t head[] = {(uint8_t)hint->node, (uint8_t)len};
    buf_add(list, head, sizeof head);
    buf_add(list, hint->host, len);
}

static bool is_ip_address(const char *text)
{
    struct in6_addr unused;
    return inet_pton(AF_INET, text, &unused) == 1 ||
           inet_pton(AF_INET6, text, &unused) == 1;
}

bool link_hint_decode(struct reader *list, struct link_hint *out)
{
    *out = (struct link_hint){.node = reader_u8(list)};
    struct bytes host = reader_bytes(list, reader_u8(list));
    if (list->failed || out->node == 0 || out->node > CLUSTER_NODES_MAX ||
        host.len == 0 || host.len >= sizeof out->host) {
        return false;
    }
    memcpy(out->host, host.p, host.len);
    return strlen(out->host) == host.len && is_ip_address(out->host);
}
