#include "admin/avocetctl/walk.h"

#include "base/mem.h"

#define PAGE_ROWS_MAX 500U

/* The API has page numbers instead of offsets. Returns the page size with which
 * a page begins closest before this position. */
static size_t limit_for(size_t position)
{
    size_t best = PAGE_ROWS_MAX;
    for (size_t limit = best - 1; limit > PAGE_ROWS_MAX / 2; limit--) {
        best = position % limit < position % best ? limit : best;
    }
    return best;
}

static const char *name_of(const json_t *page, size_t index, const char *key)
{
    return json_string_value(json_object_get(json_array_get(page, index), key));
}

int walk_list(const struct control *c, const char *list, const char *query,
              const char *key, json_t *rows)
{
    int rc = DONE;
    size_t position = 0; /* of the last row that was read */
    size_t back = 1;
    for (bool more = true; rc == DONE && more;) {
        size_t limit = limit_for(position);
        size_t first = position - position % limit;
        char *path = mem_printf("%s?page=%zu&limit=%zu%s", list,
                                first / limit + 1, limit, query);
        struct api_reply r;
        rc = control_call(c, "GET", path, NULL, &r);
        const json_t *page = json_object_get(r.body, "data");
        if (first == 0 ||
            json_object_get(rows, name_of(page, 0, key)) != NULL) {
            for (size_t i = 0; i < json_array_size(page); i++) {
                (void)json_object_set(rows, name_of(page, i, key),
                                      json_array_get(page, i));
            }
            more = json_is_true(
                json_object_get(json_object_get(r.body, "meta"), "hasnext"));
            position = first + limit - 1;
            back = 1;
        } else {
            position = first > back ? first - back : 0;
            back *= 2;
        }
        api_reply_close(&r);
        mem_free(path);
    }
    return rc;
}
