#include "broker/route/awaited.h"

#include "broker/filter/index.h"
#include "broker/mqtt/property.h"

#include <assert.h>
#include <ctype.h>
#include <string.h>

#define NO_CORRELATION '-'

void awaited_key_init(struct awaited_key *key, struct bytes topic,
                      struct bytes correlation)
{
    assert(topic.len > 0 && topic.len <= AWAITED_TOPIC_MAX);
    assert(correlation.len == 0 || correlation.len == AWAITED_CORRELATION_SIZE);
    key->text[0] = AWAITED_MARK;
    memset(key->text + 1, NO_CORRELATION, AWAITED_CORRELATION_SIZE);
    (void)bytes_put(key->text + 1, correlation);
    (void)bytes_put(key->text + 1 + AWAITED_CORRELATION_SIZE, topic);
    key->len = 1 + AWAITED_CORRELATION_SIZE + topic.len;
}

bool awaited_is_correlated(struct bytes key)
{
    assert(awaited_is_key(key));
    return key.p[1] != NO_CORRELATION;
}

void awaited_set(struct awaited *table, struct bytes key, uint64_t nodes)
{
    if (table->keys == NULL) {
        table->keys = filter_index_create(sizeof nodes);
    }
    struct filter_node *entry = filter_index_add(table->keys, key);
    uint64_t *value = filter_node_value(entry);
    if (!awaited_is_correlated(key)) {
        table->uncorrelated += nodes != 0;
        table->uncorrelated -= *value != 0;
    }
    *value = nodes;
    if (nodes == 0) {
        filter_index_remove(table->keys, entry);
    }
    table->count = filter_index_count(table->keys);
}

static struct bytes correlation_of(struct bytes properties)
{
    struct reader r = reader_of(properties);
    struct property p;
    while (property_next(&r, &p)) {
        if (p.id == PROPERTY_CORRELATION_DATA) {
            return p.value;
        }
    }
    return (struct bytes){0};
}

static bool may_be_of_call(struct bytes correlation)
{
    bool valid = correlation.len == AWAITED_CORRELATION_SIZE;
    for (size_t i = 0; valid && i < correlation.len; i++) {
        valid = isxdigit(correlation.p[i]) != 0;
    }
    return valid;
}

uint64_t awaited_find(const struct awaited *table, struct bytes topic,
                      struct bytes properties, struct awaited_key *key)
{
    if (table->count == 0 || topic.len > AWAITED_TOPIC_MAX) {
        return 0;
    }
    struct bytes correlation = correlation_of(properties);
    if (correlation.len == 0 ? table->uncorrelated == 0
                             : !may_be_of_call(correlation)) {
        return 0;
    }
    awaited_key_init(key, topic, correlation);
    struct filter_node *entry =
        filter_index_get(table->keys, awaited_key_bytes(key));
    return entry == NULL ? 0 : *(const uint64_t *)filter_node_value(entry);
}

void awaited_close(struct awaited *table)
{
    if (table->keys != NULL) {
        filter_index_destroy(table->keys);
    }
    *table = (struct awaited){0};
}
