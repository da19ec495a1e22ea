#include "admin/http/operations/listener_spec.h"

#include "admin/http/core/records.h"
#include "admin/http/validate/validate_common.h"
#include "base/address.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

/* "1884", ":1884", "192.0.2.1:1884", "[::1]:1884" */
static bool take_bind(struct listener_spec *a, struct bytes bind)
{
    uint8_t binary[sizeof(struct in6_addr)];
    struct host_port at = {0};
    uint64_t port = 0;
    if (!text_number(bind, &port) && address_parse(bind, &at)) {
        port = at.port;
    }
    if (port == 0 || port > UINT16_MAX ||
        strlen(at.host) >= sizeof a->address ||
        (at.host[0] != '\0' && inet_pton(AF_INET, at.host, binary) != 1 &&
         inet_pton(AF_INET6, at.host, binary) != 1)) {
        return false;
    }
    memcpy(a->address, at.host, strlen(at.host) + 1);
    a->port = (uint16_t)port;
    return true;
}

/* The first listener of the file with a port, and with TLS or without: what is
 * not said of the new one is as there. */
static bool take_like(const struct config *cfg, struct listener_spec *a,
                      bool tls)
{
    for (a->like = 0; a->like < cfg->listener_count; a->like++) {
        const struct listener_options *l = &cfg->listeners[a->like];
        if (l->address[0] != '/' && l->tls.enabled == tls) {
            a->connections_max = l->connections_max;
            return true;
        }
    }
    return false;
}

/* Clients of a listener that only this machine reaches need no name: would they
 * come from elsewhere now? */
static bool opens_door(const struct config *cfg, const struct listener_spec *a)
{
    const struct listener_options *like = &cfg->listeners[a->like];
    struct listener_options own = {.port = a->port, .proxy = like->proxy};
    memcpy(own.address, a->address, sizeof a->address);
    return like->policy.anonymous && config_listener_is_local(like) &&
           !config_listener_is_local(&own);
}

static bool take_max(struct listener_spec *a, const json_t *max)
{
    json_int_t n = json_integer_value(max);
    if (max == NULL) {
        return true;
    }
    if (json_is_string(max) &&
        strcmp(json_string_value(max), "infinity") == 0) {
        a->connections_max = 0;
        return true;
    }
    if (json_is_string(max) &&
        !parse_integer(bytes_str(json_string_value(max)), &n)) {
        return false;
    }
    a->connections_max = (uint32_t)n;
    return n > 0 && n <= UINT32_MAX;
}

const char *listener_spec_take(struct listener_spec *a,
                               const struct config *cfg, const json_t *body)
{
    static const char *const types[] = {"tcp", "ws", "ssl", "wss"};
    struct bytes type = json_get_bytes(body, "type");
    struct bytes name = json_get_bytes(body, "name");
    const json_t *bind = json_object_get(body, "bind");
    struct buf port = {0};
    size_t kind = 0;
    *a = (struct listener_spec){0};
    while (kind < 4 && !bytes_equal_str(type, types[kind])) {
        kind++;
    }
    if (kind == 4 || !record_name_valid(name, 24)) {
        return "type must be tcp, ssl, ws or wss, and name must be 1 to 24 "
               "letters, digits, -, _, . or @";
    }
    a->protocol = kind % 2 == 1 ? LISTENER_WEBSOCKETS : LISTENER_MQTT;
    (void)snprintf(a->name, sizeof a->name, "%s:%.*s", types[kind],
                   (int)name.len, (const char *)name.p);
    buf_printf(&port, "%lld", (long long)json_integer_value(bind));
    bool bound =
        take_bind(a, json_is_integer(bind) ? buf_bytes(&port)
                                           : json_get_bytes(body, "bind"));
    buf_close(&port);
    if (!bound) {
        return "bind must be a port, or ADDRESS:PORT with a numeric IP address";
    }
    if (!take_like(cfg, a, kind >= 2)) {
        return "no listener to inherit settings from: the configuration file "
               "needs a listener with TLS for ssl and wss, or one without TLS "
               "for tcp and ws";
    }
    if (opens_door(cfg, a)) {
        return "the new listener would inherit anonymous access from a "
               "loopback listener; bind it to a loopback address, or set "
               "allow_anonymous false in the configuration file";
    }
    return take_max(a, json_object_get(body, "max_connections"))
               ? NULL
               : "max_connections must be a positive integer or infinity";
}
