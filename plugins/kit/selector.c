#include "plugins/kit/selector.h"

#include "base/net/cidr.h"
#include "plugins/kit/pattern.h"

void selector_add(struct buf *out, enum selector_type type, struct bytes value)
{
    buf_add_u8(out, (uint8_t)type);
    buf_add_blob(out, value);
}

bool selector_next(struct reader *in, struct selector_condition *out)
{
    if (reader_left(in) == 0) {
        return false;
    }
    out->type = reader_u8(in);
    out->value = reader_blob(in);
    return !in->failed;
}

static bool name_matches(struct bytes pattern, struct bytes name, bool allows)
{
    if (name.len == 0) {
        return false;
    }
    enum pattern_result result = pattern_match(pattern, name);
    return result == PATTERN_FAILED ? !allows : result == PATTERN_MATCH;
}

static bool in_network(struct bytes text, const struct selector_client *client,
                       bool allows)
{
    struct cidr network;
    struct cidr host;
    if (!cidr_parse(&network, text)) {
        return !allows;
    }
    if (client->address_expired) {
        return allows;
    }
    return cidr_parse_address(&host, client->address) &&
           cidr_contains(&network, &host);
}

static bool name_holds(const struct selector_condition *c,
                       const struct selector_client *client, bool allows)
{
    switch (c->type) {
    case SELECTOR_USERNAME:
        return bytes_equal(c->value, client->username);
    case SELECTOR_CLIENT_ID:
        return bytes_equal(c->value, client->client_id);
    case SELECTOR_USERNAME_PATTERN:
        return name_matches(c->value, client->username, allows);
    case SELECTOR_CLIENT_ID_PATTERN:
        return name_matches(c->value, client->client_id, allows);
    default:
        return !allows;
    }
}

bool selector_applies(struct bytes selector,
                      const struct selector_client *client, bool allows)
{
    struct reader in = reader_of(selector);
    struct selector_condition c;
    bool has_networks = false;
    bool inside = false;
    while (selector_next(&in, &c)) {
        if (c.type == SELECTOR_NETWORK) {
            has_networks = true;
            inside = inside || in_network(c.value, client, allows);
        } else if (!name_holds(&c, client, allows)) {
            return false;
        }
    }
    return in.failed ? !allows : inside || !has_networks;
}
