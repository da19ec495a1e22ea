/* Options that are one value, one by one: what they are, where it comes from,
 * and those that the cluster sets for all its nodes. */
#include "broker/config/parser.h"

#include "base/error.h"
#include "base/mem.h"
#include "broker/config/switch.h"

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define ERROR_SIZE 256

static bool is_listeners(const struct config_option *o)
{
    return (o->flags & (CONFIG_LISTENER | CONFIG_TLS)) != 0;
}

static enum config_change change_of(const struct config_option *o)
{
    return (o->flags & CONFIG_CLUSTER) != 0   ? CONFIG_CHANGE_CLUSTER
           : (o->flags & CONFIG_RESTART) != 0 ? CONFIG_CHANGE_START
                                              : CONFIG_CHANGE_RELOAD;
}

/* ---- showing */

/* No limit is a number below 0, as in the file. */
static void put_most(struct buf *out, uint64_t value)
{
    if (value == 0) {
        buf_add_str(out, "-1");
    } else {
        buf_printf(out, "%" PRIu64, value);
    }
}

static void put_duration(struct buf *out, uint32_t seconds)
{
    if (seconds != UINT32_MAX) { /* for ever is what is not said */
        buf_printf(out, "%" PRIu32 "s", seconds);
    }
}

static void put_text(struct buf *out, const char *text)
{
    buf_add_str(out, text == NULL ? "" : text);
}

static void put_value(struct buf *out, const struct config_option *o,
                      const void *slot)
{
    switch ((enum config_kind)o->kind) {
    case CONFIG_BOOL:
    case CONFIG_BOOL_NOT: {
        bool on = *(const bool *)slot != (o->kind == CONFIG_BOOL_NOT);
        buf_add_str(out, on ? "true" : "false");
        break;
    }
    case CONFIG_CHOICE:
        buf_add_str(out, o->words[*(const uint8_t *)slot]);
        break;
    case CONFIG_SWITCH:
        buf_add_str(out, config_switch_name(*(const uint8_t *)slot));
        break;
    case CONFIG_U8:
        buf_printf(out, "%u", *(const uint8_t *)slot);
        break;
    case CONFIG_U16:
        buf_printf(out, "%u", *(const uint16_t *)slot);
        break;
    case CONFIG_U32:
        buf_printf(out, "%" PRIu32, *(const uint32_t *)slot);
        break;
    case CONFIG_U64:
        buf_printf(out, "%" PRIu64, *(const uint64_t *)slot);
        break;
    case CONFIG_SIZE:
        buf_printf(out, "%zu", *(const size_t *)slot);
        break;
    case CONFIG_MOST32:
        put_most(out, *(const uint32_t *)slot);
        break;
    case CONFIG_MOST64:
        put_most(out, *(const uint64_t *)slot);
        break;
    case CONFIG_DURATION:
        put_duration(out, *(const uint32_t *)slot);
        break;
    case CONFIG_LEVELS:
        config_put_levels(out, *(const unsigned *)slot);
        break;
    case CONFIG_TEXT:
    case CONFIG_FILE:
    case CONFIG_DIR:
    case CONFIG_ADDRESS:
        put_text(out, *(char *const *)slot);
        break;
    case CONFIG_TAKE:
    case CONFIG_REST:
    case CONFIG_IGNORED:
    case CONFIG_WARNED:
        break;
    }
}

static void put_setting(struct buf *out, const struct config_option *o)
{
    if (o->setting != NULL) {
        buf_add_str(out, o->setting);
    } else if ((o->flags & CONFIG_CLUSTER) != 0) {
        buf_printf(out, CONFIG_SETTING "%s", o->name);
    }
}

static void put_item(struct buf *out, const struct config_option *o,
                     const void *slot, const struct config_said *said)
{
    struct buf value = {0};
    struct buf setting = {0};
    struct buf none = {0};
    if (!said->secret) {
        put_value(&value, o, slot);
    }
    put_setting(&setting, o);
    if (o->setting != NULL) {
        put_value(&none, o, &(uint64_t){0});
    }
    buf_add_blob(out, bytes_str(o->name));
    buf_add_blob(out, buf_bytes(&value));
    buf_add_blob(out, bytes_str(said->at.file));
    buf_add_u32(out, said->at.line);
    buf_add_u8(out, (uint8_t)change_of(o));
    buf_add_u8(out, config_option_is_text(o) || o->kind == CONFIG_ADDRESS);
    buf_add_blob(out, buf_bytes(&setting));
    buf_add_blob(out, buf_bytes(&none));
    buf_close(&none);
    buf_close(&value);
    buf_close(&setting);
}

void config_items(const struct config *c, struct buf *out)
{
    for (size_t i = 0; i < config_option_count; i++) {
        const struct config_option *o = &config_options[i];
        const void *slot = config_option_slot(o, (void *)(uintptr_t)c);
        if (slot != NULL && !is_listeners(o)) {
            put_item(out, o, slot, &c->said[i]);
        }
    }
}

bool config_item_next(struct reader *r, struct config_item *out)
{
    if (reader_left(r) == 0) {
        return false;
    }
    out->name = reader_blob(r);
    out->value = reader_blob(r);
    out->file = reader_blob(r);
    out->line = reader_u32(r);
    out->change = (enum config_change)reader_u8(r);
    out->text = reader_u8(r) != 0;
    out->setting = reader_blob(r);
    out->none = reader_blob(r);
    return !r->failed;
}

/* ---- setting */

/* NULL, or why the cluster cannot set it. */
static const char *why_not(const struct config_option *o)
{
    if (o == NULL || o->kind == CONFIG_IGNORED || o->kind == CONFIG_WARNED) {
        return "unknown option";
    }
    if (is_listeners(o)) {
        return "this is a listener option; set it in the node's configuration "
               "file";
    }
    switch (change_of(o)) {
    case CONFIG_CHANGE_START:
        return "set this option in the node's configuration file and restart "
               "the node";
    case CONFIG_CHANGE_RELOAD:
        return "set this option in the node's configuration file and reload it "
               "(SIGHUP)";
    case CONFIG_CHANGE_CLUSTER:
        break;
    }
    return NULL;
}

/* Without the place, which is none. */
static void take_sentence(const char *text, char *error)
{
    const char *sentence = strstr(text, ": ");
    (void)snprintf(error, ERROR_SIZE, "%.*s", (int)strcspn(sentence + 2, "\n"),
                   sentence + 2);
}

static int store(struct config *c, const struct config_option *o,
                 struct bytes value, char *error)
{
    char *text = NULL;
    size_t len = 0;
    struct config_parser p = {.config = c,
                              .errors = open_memstream(&text, &len),
                              .strict = true,
                              .at = {.file = "cluster"},
                              .option = o->name};
    if (p.errors == NULL) {
        return ERR_IO;
    }
    memcpy(p.value, value.p, value.len);
    config_option_store(&p, o);
    (void)fclose(p.errors); /* is memory */
    if (p.failures > 0) {
        take_sentence(text, error);
    }
    free(text);
    return p.failures > 0 ? ERR_SYNTAX : 0;
}

void config_normalize(struct bytes name, struct bytes value, struct buf *out)
{
    char error[ERROR_SIZE];
    struct config *scratch = mem_zalloc(1, sizeof(*scratch));
    int rc = config_share(scratch, name, value, error);
    assert(rc == 0);
    char *key = mem_strndup((const char *)name.p, name.len);
    const struct config_option *o = config_option_find(key);
    put_value(out, o, config_option_slot(o, scratch));
    mem_free(key);
    mem_free(scratch);
}

int config_share(struct config *c, struct bytes name, struct bytes value,
                 char *error)
{
    char *key = mem_strndup((const char *)name.p, name.len);
    const struct config_option *o = config_option_find(key);
    const char *why = why_not(o);
    int rc = ERR_INVALID;
    if (why != NULL) {
        (void)snprintf(error, ERROR_SIZE, "%.64s: %s", key, why);
    } else if (value.len == 0 || value.len >= 64 ||
               memchr(value.p, 0, value.len) != NULL) {
        (void)snprintf(error, ERROR_SIZE, "%s needs a value of 1 to 63 bytes",
                       key);
    } else {
        rc = store(c, o, value, error);
    }
    mem_free(key);
    return rc;
}
