/* The plugin "auto-subscribe": clients are subscribed when they come in. */
#include "base/bytes.h"
#include "base/mem.h"
#include "plugins/api/shipped.h"

#include <stdio.h>

#define TOPICS_MAX 32u

struct topic {
    const char *filter; /* the host's */
    size_t size;
    uint8_t options; /* SUBSCRIBE's */
};

struct topics {
    struct topic v[TOPICS_MAX];
    size_t count;
};

/* ---- "FILTER [qos=0|1|2] [nl=0|1] [rap=0|1] [rh=0|1|2]" */
static bool take_word(struct topic *t, struct bytes word)
{
    static const struct {
        const char *name;
        unsigned max, shift;
    } words[] = {{"qos=", 2, 0}, {"nl=", 1, 2}, {"rap=", 1, 3}, {"rh=", 2, 4}};
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        size_t size = strlen(words[i].name);
        if (word.len == size + 1 && memcmp(word.p, words[i].name, size) == 0) {
            unsigned value = (unsigned)word.p[size] - '0';
            unsigned mask = (words[i].max | 1U) << words[i].shift;
            t->options &= (uint8_t)~mask; /* the last value counts */
            t->options |= (uint8_t)(value << words[i].shift);
            return value <= words[i].max;
        }
    }
    return false;
}

static bool take_line(struct topic *t, const char *line)
{
    t->filter = line;
    t->size = strcspn(line, " \t");
    const char *c = line + t->size;
    bool good = t->size > 0;
    for (c += strspn(c, " \t"); good && *c != '\0'; c += strspn(c, " \t")) {
        struct bytes word = bytes_of(c, strcspn(c, " \t"));
        good = take_word(t, word);
        c += word.len;
    }
    for (size_t i = 0; good && i < t->size; i++) {
        good = line[i] != '%' ||
               (i + 1 < t->size && strchr("cua", line[i + 1]) != NULL);
    }
    return good;
}

static int subscribe_open(const struct avocet_host *host,
                          const struct avocet_option *options,
                          size_t option_count, void **state, char *error,
                          size_t error_size)
{
    struct topics *t = mem_zalloc(1, sizeof *t);
    for (size_t i = 0; i < option_count; i++) {
        if (strcmp(options[i].name, "topic") != 0 || t->count == TOPICS_MAX ||
            !take_line(&t->v[t->count++], options[i].value)) {
            (void)snprintf(error, error_size,
                           "auto-subscribe: expected at most %u lines of "
                           "plugin_opt_topic FILTER "
                           "[qos=0|1|2] [nl=0|1] [rap=0|1] [rh=0|1|2]; FILTER "
                           "may use %%c, %%u and %%a",
                           TOPICS_MAX);
            mem_free(t);
            return -1;
        }
    }
    *state = t;
    return 0;
}

static void subscribe_close(void *state)
{
    mem_free(state);
}

/* ---- clients */
/* False when a name that is to stand there is empty or is no single level: with
 * a "+" in it the filter would be others' too. Nor does one begin a filter with
 * a "$", which is not the client's to choose: $SYS, $share. */
static bool fill(struct buf *out, const struct topic *t,
                 const struct avocet_client *client)
{
    for (size_t i = 0; i < t->size; i++) {
        if (t->filter[i] != '%') {
            buf_add_u8(out, (uint8_t)t->filter[i]);
            continue;
        }
        char letter = t->filter[++i];
        struct avocet_text name = letter == 'c'   ? client->client_id
                                  : letter == 'u' ? client->username
                                                  : client->address;
        for (size_t n = 0; n < name.size; n++) {
            if (strchr("/+#", name.data[n]) != NULL) {
                return false;
            }
        }
        if (name.size == 0 || (out->len == 0 && name.data[0] == '$')) {
            return false;
        }
        buf_add(out, name.data, name.size);
    }
    return true;
}

static void subscribe_welcome(void *state, const struct avocet_client *client,
                              const struct avocet_welcome *welcome)
{
    const struct topics *topics = state;
    struct buf filter = {0};
    for (size_t i = 0; i < topics->count; i++) {
        buf_clear(&filter);
        if (fill(&filter, &topics->v[i], client)) {
            welcome->subscribe(welcome, (const char *)filter.data, filter.len,
                               topics->v[i].options);
        }
    }
    buf_close(&filter);
}

const struct avocet_plugin subscribe_plugin = {
    .struct_size = sizeof(struct avocet_plugin),
    .abi = AVOCET_PLUGIN_ABI,
    .name = "auto-subscribe",
    .version = "1",
    .open = subscribe_open,
    .close = subscribe_close,
    .welcome = subscribe_welcome,
};
