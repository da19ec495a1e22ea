/* What a server answers about rights, and what clients' names do to requests.
 * The input's first line is a name, the rest an answer's body. */
#include "base/mem.h"
#include "plugins/api/avocet_plugin.h"
#include "plugins/http/verdict.h"
#include "plugins/kit/template.h"

#include <assert.h>
#include <jansson.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_json(struct bytes name)
{
    struct buf b = {0};
    struct template_value v = {'u', name};
    if (template_fill(&b, "{\"name\":\"%u\"}", TEMPLATE_JSON, &v, 1)) {
        json_t *o =
            json_loadb((const char *)b.data, b.len, JSON_ALLOW_NUL, NULL);
        json_t *back = json_object_get(o, "name");
        assert(json_object_size(o) == 1);
        assert(bytes_equal(
            name, bytes_of(json_string_value(back), json_string_length(back))));
        json_decref(o);
    }
    buf_close(&b);
}

/* None of these characters has a meaning in a path, a query or a header. */
static void check_text(struct bytes name, enum template_form form)
{
    struct buf b = {0};
    struct template_value v = {'u', name};
    if (template_fill(&b, "%u", form, &v, 1)) {
        for (size_t i = 0; i < b.len; i++) {
            assert(b.data[i] > ' ' && b.data[i] < 0x7F);
            assert(form == TEMPLATE_HEADER ||
                   strchr("/?#&=+:@", b.data[i]) == NULL);
        }
    }
    buf_close(&b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *end = size > 0 ? memchr(data, '\n', size) : NULL;
    size_t line = end != NULL ? (size_t)(end - data) : size;
    struct bytes name = bytes_of(data, line);
    check_json(name);
    check_text(name, TEMPLATE_URL);
    check_text(name, TEMPLATE_FORM);
    check_text(name, TEMPLATE_HEADER);
    if (end != NULL) {
        struct web_reply r = {.status = 200,
                              .type = bytes_str("application/json"),
                              .body = bytes_of(end + 1, size - line - 1)};
        struct verdict v = verdict_of(&r);
        assert((v.answer == AVOCET_ERROR) == (v.why != NULL));
        assert(v.answer != AVOCET_ALLOW || r.body.len == 0 ||
               memmem(r.body.p, r.body.len, "allow", 5) != NULL ||
               memchr(r.body.p, '\\', r.body.len) != NULL);
    }
    return 0;
}
