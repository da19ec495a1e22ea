#include "admin/http/operations/config_text.h"

#include "admin/http/assets/embed.h"
#include "admin/json/reply.h"

EMBED(example, EXAMPLE);

static struct bytes take_line(struct bytes *text)
{
    const uint8_t *end = memchr(text->p, '\n', text->len);
    size_t len = end == NULL ? text->len : (size_t)(end - text->p);
    struct bytes line = bytes_of(text->p, len);
    len += end != NULL;
    *text = bytes_of(text->p + len, text->len - len);
    return line;
}

/* "#name value": an option that is switched off; "# words" is a comment. */
static bool is_option(struct bytes line, struct bytes option)
{
    size_t skip = line.len > 0 && line.p[0] == '#';
    return line.len > skip + option.len &&
           memcmp(line.p + skip, option.p, option.len) == 0 &&
           line.p[skip + option.len] == ' ';
}

json_t *config_text(struct bytes option)
{
    struct bytes text = EMBEDDED(example);
    struct buf comment = {0};
    bool found = false;
    while (text.len > 0 && !found) {
        struct bytes line = take_line(&text);
        found = is_option(line, option);
        if (line.len == 0) {
            buf_clear(&comment);
        } else if (!found && line.len > 2 && line.p[0] == '#' &&
                   line.p[1] == ' ') {
            buf_add(&comment, line.p + 1 + (comment.len == 0), /* one blank */
                    line.len - 1 - (comment.len == 0));
        }
    }
    json_t *out = json_bytes(found ? buf_bytes(&comment) : (struct bytes){0});
    buf_close(&comment);
    return out;
}
