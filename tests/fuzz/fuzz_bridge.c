/* The lines that say which topics a bridge carries: the input's first line is a
 * topic, the others are lines. What is carried there and back is what it was.
 */
#include "base/mem.h"
#include "broker/bridge/topics.h"
#include "broker/mqtt/topic.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check(const struct topics *t, struct bytes topic)
{
    struct buf there = {0};
    struct buf back = {0};
    const struct topic_rule *r = topics_carry(t, SIDE_LOCAL, topic, &there);
    if (r != NULL && t->count == 1 && r->from[SIDE_REMOTE]) {
        assert(topics_carry(t, SIDE_REMOTE, buf_bytes(&there), &back) == r);
        assert(bytes_equal(buf_bytes(&back), topic));
    }
    buf_close(&there);
    buf_close(&back);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char error[256];
    char *text = mem_strndup((const char *)data, size);
    char *rest = text;
    const char *topic = strsep(&rest, "\n");
    struct topics *t = mem_zalloc(1, sizeof *t);
    for (char *line; (line = strsep(&rest, "\n")) != NULL;) {
        if (topics_add(t, line, error, sizeof error) != 0) {
            assert(strncmp(error, "invalid topic", 13) == 0);
            break;
        }
        if (topic_name_check(bytes_str(topic)) == 0) {
            check(t, bytes_str(topic));
        }
    }
    topics_close(t);
    mem_free(t);
    mem_free(text);
    return 0;
}
