/* What a configuration owns: copies of it, and its end. */
#include "broker/config/parser.h"

#include "base/mem.h"

/* The texts of a listener that are one option each. */
static const size_t listener_texts[] = {
    offsetof(struct listener_options, interface),
    offsetof(struct listener_options, ws_path),
    offsetof(struct listener_options, ws_origins),
    offsetof(struct listener_options, tls.cafile),
    offsetof(struct listener_options, tls.capath),
    offsetof(struct listener_options, tls.certfile),
    offsetof(struct listener_options, tls.keyfile),
    offsetof(struct listener_options, tls.crlfile),
    offsetof(struct listener_options, tls.dhparamfile),
    offsetof(struct listener_options, tls.ciphers),
    offsetof(struct listener_options, tls.ciphersuites),
    offsetof(struct listener_options, tls.psk_hint),
    offsetof(struct listener_options, policy.mount_point),
};
#define LISTENER_TEXTS (sizeof(listener_texts) / sizeof(listener_texts[0]))

static char **listener_text(struct listener_options *l, size_t i)
{
    return (char **)((char *)l + listener_texts[i]);
}

static void text_close(char **text)
{
    mem_free(*text);
    *text = NULL;
}

static char *text_copy(const char *text)
{
    return text == NULL ? NULL : mem_strdup(text);
}

void config_listener_close(struct listener_options *l)
{
    for (size_t i = 0; i < LISTENER_TEXTS; i++) {
        text_close(listener_text(l, i));
    }
    for (size_t i = 0; i < l->tls.name_count; i++) {
        mem_free(l->tls.names[i].name);
        mem_free(l->tls.names[i].certfile);
        mem_free(l->tls.names[i].keyfile);
    }
    mem_free(l->tls.names);
    l->tls.names = NULL;
    l->tls.name_count = 0;
}

void config_listener_copy(struct listener_options *out,
                          const struct listener_options *l)
{
    *out = *l;
    for (size_t i = 0; i < LISTENER_TEXTS; i++) {
        char **text = listener_text(out, i);
        *text = text_copy(*text);
    }
    size_t n = l->tls.name_count;
    out->tls.names = n == 0 ? NULL : mem_zalloc(n, sizeof(*out->tls.names));
    for (size_t i = 0; i < n; i++) {
        const struct tls_name *name = &l->tls.names[i];
        out->tls.names[i] =
            (struct tls_name){.name = mem_strdup(name->name),
                              .certfile = mem_strdup(name->certfile),
                              .keyfile = mem_strdup(name->keyfile)};
    }
}

/* ---- plugins */
void config_plugin_add_option(struct plugin_spec *s, const char *name,
                              const char *value)
{
    s->options =
        mem_realloc(s->options, (s->option_count + 1) * sizeof(*s->options));
    s->options[s->option_count++] = (struct plugin_option){
        .name = mem_strdup(name), .value = mem_strdup(value)};
}

void config_plugin_copy(struct plugin_spec *out, const struct plugin_spec *s)
{
    *out =
        (struct plugin_spec){.plugin = mem_strdup(s->plugin), .line = s->line};
    for (size_t i = 0; i < s->option_count; i++) {
        config_plugin_add_option(out, s->options[i].name, s->options[i].value);
    }
}

void config_plugin_close(struct plugin_spec *s)
{
    for (size_t i = 0; i < s->option_count; i++) {
        mem_free(s->options[i].name);
        mem_free(s->options[i].value);
    }
    mem_free(s->options);
    mem_free(s->plugin);
    *s = (struct plugin_spec){0};
}

void config_realm_add(struct plugin_realm *r, const struct plugin_spec *s)
{
    r->plugins =
        mem_realloc(r->plugins, (r->plugin_count + 1) * sizeof(*r->plugins));
    config_plugin_copy(&r->plugins[r->plugin_count++], s);
}

void config_realm_copy(struct plugin_realm *out, const struct plugin_realm *r)
{
    *out = (struct plugin_realm){0};
    for (size_t i = 0; i < r->plugin_count; i++) {
        config_realm_add(out, &r->plugins[i]);
    }
}

void config_realm_close(struct plugin_realm *r)
{
    for (size_t i = 0; i < r->plugin_count; i++) {
        config_plugin_close(&r->plugins[i]);
    }
    mem_free(r->plugins);
    *r = (struct plugin_realm){0};
}

/* ---- the whole */
static void files_close(struct config *c)
{
    for (size_t i = 0; i < c->file_count; i++) {
        mem_free(c->files[i].path);
        mem_free(c->files[i].shown);
    }
    mem_free(c->files);
    c->files = NULL;
    c->file_count = c->file_cap = 0;
    for (size_t i = 0; i < c->source_count; i++) {
        mem_free(c->sources[i]);
    }
    mem_free(c->sources);
    c->sources = NULL;
    c->source_count = 0;
    mem_free(c->said);
    c->said = NULL;
}

static void groups_close(struct config *c)
{
    for (size_t i = 0; i < c->group_count; i++) {
        mem_free(c->groups[i].setting);
        mem_free(c->groups[i].value);
    }
    mem_free(c->groups);
    c->groups = NULL;
    c->group_count = c->group_cap = 0;
}

void config_close(struct config *c)
{
    for (size_t i = 0; i < config_option_count; i++) {
        const struct config_option *o = &config_options[i];
        bool text = config_option_is_text(o) || o->kind == CONFIG_ADDRESS;
        if (text && (o->flags & (CONFIG_LISTENER | CONFIG_TLS)) == 0) {
            text_close(config_option_slot(o, c));
        }
    }
    text_close(&c->log_file);
    for (size_t i = 0; i < CONFIG_LISTENERS_MAX; i++) {
        config_listener_close(&c->listeners[i]);
        config_realm_close(&c->realms[i]);
    }
    c->listener_count = 0;
    groups_close(c);
    config_realm_close(&c->sinks);
    files_close(c);
}
