/* Rules for topics: the input's first line is a topic, the others are rules. */
#include "base/mem.h"
#include "broker/mqtt/topic.h"
#include "plugins/rewrite/rules.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct rules_names names = {.client_id = bytes_str("c"),
                                      .username = bytes_str("a/b")};
    char error[256];
    struct buf out = {0};
    char *text = mem_strndup((const char *)data, size);
    char *rest = text;
    const char *topic = strsep(&rest, "\n");
    struct rules *rules = rules_create();
    for (char *line; (line = strsep(&rest, "\n")) != NULL;) {
        if (rules_add(rules, line, error, sizeof error) != 0) {
            assert(strncmp(error, "rewrite: ", 9) == 0);
            break;
        }
    }
    if (utf8_valid(bytes_str(topic))) {
        (void)rules_apply(rules, RULES_PUBLISH, bytes_str(topic), &names, &out);
        (void)rules_apply(rules, RULES_SUBSCRIBE, bytes_str(topic), &names,
                          &out);
    }
    rules_destroy(rules);
    buf_close(&out);
    mem_free(text);
    return 0;
}
