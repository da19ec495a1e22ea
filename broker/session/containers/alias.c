#include "broker/session/containers/alias.h"

#include "base/mem.h"

#include <assert.h>

struct alias_table {
    uint16_t max;
    struct buf topics[]; /* by alias - 1 */
};

void alias_set(struct alias_table **table, uint16_t max, uint16_t alias,
               struct bytes topic)
{
    assert(alias >= 1 && alias <= max);
    struct alias_table *t = *table;
    if (t == NULL) {
        t = mem_zalloc(1, sizeof(*t) + max * sizeof(t->topics[0]));
        t->max = max;
        *table = t;
    }
    if (alias > t->max) {
        /* The limit was raised while the client is connected: it was told the
         * old one. */
        return;
    }
    struct buf *b = &t->topics[alias - 1];
    if (!bytes_equal(buf_bytes(b), topic)) {
        buf_clear(b);
        buf_add(b, topic.p, topic.len);
    }
}

struct bytes alias_get(const struct alias_table *table, uint16_t alias)
{
    if (table == NULL || alias == 0 || alias > table->max) {
        return (struct bytes){0};
    }
    return buf_bytes(&table->topics[alias - 1]);
}

void alias_close(struct alias_table *table)
{
    if (table == NULL) {
        return;
    }
    for (uint16_t i = 0; i < table->max; i++) {
        buf_close(&table->topics[i]);
    }
    mem_free(table);
}
