/* A reload: what a running broker cannot take over, and the rest. */
#include "broker/config/parser.h"

#include "base/mem.h"

#include <assert.h>
#include <string.h>

struct comparison {
    FILE *warnings;
    size_t count;
};

/* ---- plain options */
static bool text_equal(const char *a, const char *b)
{
    return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

/* Bytes of a plain value that is no text. */
static size_t size_of(const struct config_option *o)
{
    switch ((enum config_kind)o->kind) {
    case CONFIG_BOOL:
    case CONFIG_BOOL_NOT:
        return sizeof(bool);
    case CONFIG_CHOICE:
    case CONFIG_SWITCH:
    case CONFIG_U8:
        return sizeof(uint8_t);
    case CONFIG_U16:
        return sizeof(uint16_t);
    case CONFIG_U32:
    case CONFIG_MOST32:
    case CONFIG_DURATION:
        return sizeof(uint32_t);
    case CONFIG_U64:
    case CONFIG_MOST64:
        return sizeof(uint64_t);
    case CONFIG_SIZE:
        return sizeof(size_t);
    case CONFIG_LEVELS:
        return sizeof(unsigned);
    case CONFIG_TEXT:
    case CONFIG_FILE:
    case CONFIG_DIR:
    case CONFIG_ADDRESS:
    case CONFIG_TAKE:
    case CONFIG_REST:
    case CONFIG_IGNORED:
    case CONFIG_WARNED:
        break;
    }
    return 0;
}

static bool is_fixed(const struct config_option *o)
{
    return (o->flags & CONFIG_RESTART) != 0;
}

static bool option_equal(const struct config_option *o, const struct config *a,
                         const struct config *b)
{
    const void *x = (const char *)a + o->at;
    const void *y = (const char *)b + o->at;
    size_t size = size_of(o);
    return size > 0 ? memcmp(x, y, size) == 0
                    : text_equal(*(char *const *)x, *(char *const *)y);
}

static void option_keep(const struct config_option *o, struct config *fresh,
                        const struct config *running)
{
    void *to = (char *)fresh + o->at;
    const void *from = (const char *)running + o->at;
    size_t size = size_of(o);
    if (size > 0) {
        memcpy(to, from, size);
        return;
    }
    const char *text = *(char *const *)from;
    mem_free(*(char **)to);
    *(char **)to = text == NULL ? NULL : mem_strdup(text);
}

/* ---- listeners */
#define NONE SIZE_MAX

static bool same_address(const struct listener_options *a,
                         const struct listener_options *b)
{
    return a->port == b->port && strcmp(a->address, b->address) == 0;
}

static size_t count_address(const struct config *c,
                            const struct listener_options *l)
{
    size_t count = 0;
    for (size_t i = 0; i < c->listener_count; i++) {
        count += same_address(&c->listeners[i], l);
    }
    return count;
}

/* The listener of `c` that corresponds to `l` of `from`, or NONE. Listeners
 * that share an address are told apart by family and interface. */
static size_t find_listener(const struct config *c, const struct config *from,
                            const struct listener_options *l)
{
    bool unique = count_address(c, l) == 1 && count_address(from, l) == 1;
    for (size_t i = 0; i < c->listener_count; i++) {
        const struct listener_options *other = &c->listeners[i];
        if (same_address(other, l) &&
            (unique || (other->family == l->family &&
                        text_equal(other->interface, l->interface)))) {
            return i;
        }
    }
    return NONE;
}

static void tell(struct comparison *k, const struct listener_options *l,
                 const char *option, bool same)
{
    if (same) {
        return;
    }
    fprintf(
        k->warnings,
        "listener %s: %s has changed; restart the node to apply the change\n",
        l->name, option);
    k->count++;
}

static void compare_listener(struct comparison *k,
                             const struct listener_options *a,
                             const struct listener_options *b)
{
    tell(k, a, "bind_interface", text_equal(a->interface, b->interface));
    tell(k, a, "enable_proxy_protocol",
         a->proxy == b->proxy && a->proxy_identity == b->proxy_identity);
    tell(k, a, "max_connections", a->connections_max == b->connections_max);
    tell(k, a, "mount_point",
         text_equal(a->policy.mount_point, b->policy.mount_point));
    tell(k, a, "protocol", a->protocol == b->protocol);
    tell(k, a, "proxy_protocol_v2_require_tls",
         a->proxy_requires_tls == b->proxy_requires_tls);
    tell(k, a, "socket_domain", a->family == b->family);
    tell(k, a, "the use of TLS", a->tls.enabled == b->tls.enabled);
    tell(k, a, "websockets_origin", text_equal(a->ws_origins, b->ws_origins));
    tell(k, a, "websockets_path", text_equal(a->ws_path, b->ws_path));
}

static void compare_listeners(struct comparison *k,
                              const struct config *running,
                              const struct config *fresh)
{
    for (size_t i = 0; i < running->listener_count; i++) {
        const struct listener_options *l = &running->listeners[i];
        size_t at = find_listener(fresh, running, l);
        if (at != NONE) {
            compare_listener(k, l, &fresh->listeners[at]);
            continue;
        }
        fprintf(k->warnings,
                "listener %s was removed; it stays open with its previous "
                "settings until the node restarts\n",
                l->name);
        k->count++;
    }
    for (size_t i = 0; i < fresh->listener_count; i++) {
        const struct listener_options *l = &fresh->listeners[i];
        if (find_listener(running, fresh, l) == NONE) {
            fprintf(k->warnings,
                    "listener %s was added; restart the node to open it\n",
                    l->name);
            k->count++;
        }
    }
}

static bool members_equal(const struct config *a, const struct config *b)
{
    for (size_t i = 0; i < a->member_count && i < b->member_count; i++) {
        if (a->members[i].id != b->members[i].id ||
            strcmp(a->members[i].address, b->members[i].address) != 0) {
            return false;
        }
    }
    return a->member_count == b->member_count;
}

/* ---- features whose files may change, but which cannot be switched on or off
 */
struct feature {
    const char *name;
    size_t texts[3]; /* in struct config; the first one switches it on */
    size_t count;
};
static const struct feature features[] = {
    {"TLS between nodes (cluster_certfile)",
     {offsetof(struct config, cluster_certfile),
      offsetof(struct config, cluster_keyfile),
      offsetof(struct config, cluster_cafile)},
     3},
    {"TLS for the HTTP API (admin_certfile)",
     {offsetof(struct config, admin_certfile),
      offsetof(struct config, admin_keyfile)},
     2},
    {"the cluster secret (cluster_secret_file)",
     {offsetof(struct config, cluster_secret_file),
      offsetof(struct config, cluster_secondary_secret_file)},
     2},
};
#define FEATURES (sizeof(features) / sizeof(features[0]))

static char **text_at(const struct config *c, size_t at)
{
    return (char **)((char *)(uintptr_t)c + at);
}

static bool is_switched(const struct feature *t, const struct config *a,
                        const struct config *b)
{
    return (*text_at(a, t->texts[0]) == NULL) !=
           (*text_at(b, t->texts[0]) == NULL);
}

size_t config_compare(const struct config *running, const struct config *fresh,
                      FILE *warnings)
{
    struct comparison k = {.warnings = warnings};
    for (size_t i = 0; i < config_option_count; i++) {
        const struct config_option *o = &config_options[i];
        if (is_fixed(o) && !option_equal(o, running, fresh)) {
            fprintf(warnings,
                    "%s has changed; restart the node to apply the change\n",
                    o->name);
            k.count++;
        }
    }
    if (!members_equal(running, fresh)) {
        fprintf(warnings,
                "cluster_node lines have changed; a listed node joins when it "
                "starts empty, and 'avocetctl cluster leave' removes one\n");
        k.count++;
    }
    for (size_t i = 0; i < FEATURES; i++) {
        if (is_switched(&features[i], running, fresh)) {
            fprintf(warnings,
                    "%s was enabled or disabled; restart the node to apply the "
                    "change\n",
                    features[i].name);
            k.count++;
        }
    }
    if (running->admin_password_file != NULL &&
        fresh->admin_password_file == NULL) {
        fprintf(warnings, "admin_password_file was removed; its password stays "
                          "valid on this node until it restarts\n");
        k.count++;
    }
    compare_listeners(&k, running, fresh);
    return k.count;
}

/* ---- alignment */
static void keep_feature(const struct feature *t, struct config *fresh,
                         const struct config *running)
{
    for (size_t i = 0; i < t->count; i++) {
        char **to = text_at(fresh, t->texts[i]);
        const char *text = *text_at(running, t->texts[i]);
        mem_free(*to);
        *to = text == NULL ? NULL : mem_strdup(text);
    }
}

static void move_text(const char **to, const char *text)
{
    mem_free((char *)*to);
    *to = text == NULL ? NULL : mem_strdup(text);
}

/* `l` is what the running listener `is` shall be: keeps what cannot change. */
static void keep_fixed(struct listener_options *l,
                       const struct listener_options *is)
{
    memcpy(l->name, is->name, sizeof(l->name));
    l->fd = is->fd;
    l->connections_max = is->connections_max;
    l->connections = is->connections;
    l->protocol = is->protocol;
    l->family = is->family;
    l->proxy = is->proxy;
    l->proxy_requires_tls = is->proxy_requires_tls;
    l->proxy_identity = is->proxy_identity;
    move_text(&l->interface, is->interface);
    move_text(&l->ws_path, is->ws_path);
    move_text(&l->ws_origins, is->ws_origins);
    move_text(&l->policy.mount_point, is->policy.mount_point);
    if (l->tls.enabled != is->tls.enabled) {
        struct session_listener policy = l->policy;
        policy.mount_point = NULL;
        config_listener_close(l);
        config_listener_copy(l, is);
        const char *mount_point = l->policy.mount_point;
        l->policy = policy;
        l->policy.mount_point = mount_point;
    }
}

/* Somebody decides about the clients of listener i; the bridges do not count:
 * without their lines nobody bridges any more. */
static bool is_guarded(const struct config *c, size_t i)
{
    const struct plugin_realm *r = &c->realms[c->listeners[i].policy.realm];
    return r->plugin_count > 0 && strcmp(r->plugins[0].plugin, "bridge") != 0;
}

/* One of `running` that `fresh` has no longer, but which has to stay guarded.
 */
static bool leaves_guards(const struct config *fresh,
                          const struct config *running)
{
    for (size_t i = 0; i < running->listener_count; i++) {
        if (is_guarded(running, i) &&
            find_listener(fresh, running, &running->listeners[i]) == NONE) {
            return true;
        }
    }
    return false;
}

/* The realm that listener i gets: the one of `fresh`, or that of the listener
 * that is gone there. */
static void align_realm(struct plugin_realm *out, const struct config *fresh,
                        size_t at, const struct config *running, size_t i)
{
    if (at == NONE ? !is_guarded(running, i) : fresh->listeners[at].dormant) {
        return;
    }
    const struct config *from = at == NONE ? running : fresh;
    size_t listener = at == NONE ? i : at;
    unsigned realm = from->listeners[listener].policy.realm;
    assert(realm < from->realm_count);
    config_realm_copy(out, &from->realms[realm]);
}

static void align_listeners(struct config *fresh, const struct config *running)
{
    struct listener_options listeners[CONFIG_LISTENERS_MAX] = {0};
    struct plugin_realm realms[CONFIG_LISTENERS_MAX] = {0};
    size_t n = running->listener_count;
    /* But for the bridges' listener. */
    bool one = !fresh->realms_apart && !leaves_guards(fresh, running);
    unsigned realm_count = one ? 1 : (unsigned)n;
    for (size_t i = 0; i < n; i++) {
        const struct listener_options *is = &running->listeners[i];
        size_t at = find_listener(fresh, running, is);
        config_listener_copy(&listeners[i],
                             at == NONE ? is : &fresh->listeners[at]);
        keep_fixed(&listeners[i], is);
        unsigned realm = (unsigned)i;
        if (!one) {
            align_realm(&realms[i], fresh, at, running, i);
        } else {
            realm = at == NONE ? 0 : fresh->listeners[at].policy.realm;
        }
        listeners[i].policy.realm = realm;
        realm_count = realm < realm_count ? realm_count : realm + 1;
    }
    for (size_t i = 0; i < CONFIG_LISTENERS_MAX; i++) {
        config_listener_close(&fresh->listeners[i]);
        if (!one) {
            config_realm_close(&fresh->realms[i]);
            fresh->realms[i] = realms[i];
        }
    }
    memcpy(fresh->listeners, listeners, sizeof(listeners));
    fresh->listener_count = n;
    fresh->realm_count = realm_count;
    fresh->realms_apart = !one;
}

void config_align(struct config *fresh, const struct config *running)
{
    for (size_t i = 0; i < config_option_count; i++) {
        if (is_fixed(&config_options[i])) {
            option_keep(&config_options[i], fresh, running);
        }
    }
    for (size_t i = 0; i < FEATURES; i++) {
        if (is_switched(&features[i], running, fresh)) {
            keep_feature(&features[i], fresh, running);
        }
    }
    memcpy(fresh->members, running->members, sizeof(fresh->members));
    fresh->member_count = running->member_count;
    align_listeners(fresh, running);
}
