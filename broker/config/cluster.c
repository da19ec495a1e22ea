/* Options of the cluster and its messages that are not one plain value. */
#include "broker/config/parser.h"

#include "base/address.h"

#include <string.h>

void config_take_cluster_node(struct config_parser *p, char **words, size_t n)
{
    struct config *c = p->config;
    uint64_t id;
    if (n < 2) {
        config_complain(p, "cluster_node requires ID HOST:PORT");
        return;
    }
    if (!config_parse_number(p, words[0], 1, CLUSTER_NODES_MAX, &id) ||
        !config_address_fits(p, words[1])) {
        return;
    }
    if (!config_address_ok(words[1])) {
        config_complain(p, "cluster_node requires ID HOST:PORT, not '%s'",
                        config_show(p, words[1]));
        return;
    }
    if (c->member_count == CLUSTER_NODES_MAX) {
        config_complain(p, "too many cluster_node lines; the limit is %u",
                        CLUSTER_NODES_MAX);
        return;
    }
    /* No errors: a node with data does not depend on this line, and a wildcard
     * reaches the nodes on this host. */
    enum address_class kind = address_classify(bytes_str(words[1]));
    if (kind == ADDRESS_MALFORMED) {
        config_warn(p, "has an invalid host, with which an empty node cannot "
                       "found or join a cluster");
    } else if (kind == ADDRESS_WILDCARD) {
        config_warn(p, "has a wildcard address, at which other hosts cannot "
                       "reach that node");
    }
    struct cluster_member *m = &c->members[c->member_count++];
    *m = (struct cluster_member){.id = id, .voter = true};
    memcpy(m->address, words[1], strlen(words[1]) + 1);
}

void config_take_delayed_expiry(struct config_parser *p, char **words, size_t n)
{
    bool publish = strcmp(words[0], "publish") == 0;
    if (!publish && strcmp(words[0], "fire") != 0) {
        config_complain(p, "delayed_expiry must be publish or fire, not '%s'",
                        config_show(p, words[0]));
        return;
    }
    p->config->limits.delayed_expiry_from_publish = publish;
}
