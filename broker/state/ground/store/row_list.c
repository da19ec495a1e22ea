#include "broker/state/ground/store/row_list.h"

static bool key_before(const void *element, const void *key)
{
    return ((const struct row *)element)->key < *(const uint64_t *)key;
}

void row_list_set(struct ordered *list, struct row *row, bool is_member)
{
    struct ordered_pos pos = ordered_seek(list, key_before, &row->key);
    bool was_member = ordered_at(list, pos) == row;
    if (is_member && !was_member) {
        ordered_insert(list, pos, row);
    } else if (was_member && !is_member) {
        ordered_remove(list, pos);
    }
}

struct row *row_list_pop(struct ordered *list)
{
    struct row *row = ordered_at(list, ordered_first());
    if (row != NULL) {
        ordered_remove(list, ordered_first());
    }
    return row;
}
