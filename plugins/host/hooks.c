/* Hooks: every plugin that has one is called, each sees what the one before
 * left. */
#include "base/list.h"
#include "plugins/host/private.h"

#include <string.h>

#define PARTS    3u
#define PART_MAX (256u << 20) /* as large as any packet */

uint8_t host_hooks(const struct host *h, unsigned realm)
{
    return realm < h->realm_count ? h->realms[realm].hooks : 0;
}

/* The plugins to call: none while the host stops. */
static struct realm *realm_of(struct host *h, unsigned realm)
{
    static struct realm none;
    bool stopping = atomic_load_explicit(&h->stopping, memory_order_relaxed);
    return stopping || realm >= h->realm_count ? &none : &h->realms[realm];
}

static struct avocet_client client_for(const struct instance *i,
                                       const struct avocet_client *client)
{
    struct avocet_client c = *client;
    c.grant = grant_of(i, client->grant);
    return c;
}

/* ---- changes */
struct change {
    struct avocet_change public;
    struct instance *instance;
    struct avocet_text *views[PARTS]; /* NULL: cannot be changed */
    struct buf *parts;
};

static void set_part(const struct avocet_change *public, uint32_t part,
                     const void *data, size_t size)
{
    struct change *c = container_of((struct avocet_change *)(uintptr_t) public,
                                    struct change, public);
    if (part >= PARTS || c->views[part] == NULL || size > PART_MAX) {
        host_complain(c->instance, "tried to change a part of the message that "
                                   "this hook cannot change");
        return;
    }
    struct buf fresh = {0}; /* data may be of the old one */
    buf_add(&fresh, data, size);
    buf_close(&c->parts[part]);
    c->parts[part] = fresh;
    *c->views[part] = (struct avocet_text){
        .data = size > 0 ? (const char *)fresh.data : "", .size = size};
}

bool host_publish(struct host *h, unsigned realm,
                  const struct avocet_client *client,
                  struct avocet_message *message, struct buf *parts)
{
    struct realm *r = realm_of(h, realm);
    for (size_t n = 0; n < r->count; n++) {
        struct instance *i = &r->v[n];
        if (i->load.plugin.publish == NULL) {
            continue;
        }
        struct avocet_client c = client_for(i, client);
        struct change change = {
            .public = {.struct_size = sizeof change.public, .set = set_part},
            .instance = i,
            .views = {&message->topic, &message->payload, &message->properties},
            .parts = parts};
        int answer =
            i->load.plugin.publish(i->state, &c, message, &change.public);
        if (answer != AVOCET_IGNORE && answer != AVOCET_DENY) {
            host_complain(
                i, "returned an invalid result code from a message hook");
        }
        if (answer != AVOCET_IGNORE) {
            return false;
        }
    }
    return true;
}

void host_published(struct host *h, unsigned realm,
                    const struct avocet_client *client,
                    const struct avocet_message *message)
{
    struct realm *r = realm_of(h, realm);
    for (size_t n = 0; n < r->count; n++) {
        struct instance *i = &r->v[n];
        if (i->load.plugin.published != NULL) {
            struct avocet_client c = client_for(i, client);
            i->load.plugin.published(i->state, &c, message);
        }
    }
}

bool host_deliver(struct host *h, unsigned realm,
                  const struct avocet_client *client,
                  const struct avocet_message *message)
{
    struct realm *r = realm_of(h, realm);
    for (size_t n = 0; n < r->count; n++) {
        struct instance *i = &r->v[n];
        if (i->load.plugin.deliver != NULL) {
            struct avocet_client c = client_for(i, client);
            if (i->load.plugin.deliver(i->state, &c, message) !=
                AVOCET_IGNORE) {
                return false;
            }
        }
    }
    return true;
}

void host_filter(struct host *h, unsigned realm,
                 const struct avocet_client *client, bool remove,
                 struct avocet_text *filter, struct buf *part)
{
    struct realm *r = realm_of(h, realm);
    for (size_t n = 0; n < r->count; n++) {
        struct instance *i = &r->v[n];
        if (i->load.plugin.filter == NULL) {
            continue;
        }
        struct avocet_client c = client_for(i, client);
        struct change change = {
            .public = {.struct_size = sizeof change.public, .set = set_part},
            .instance = i,
            .views = {filter},
            .parts = part};
        i->load.plugin.filter(i->state, &c, remove ? 1 : 0, filter,
                              &change.public);
    }
}

/* ---- subscriptions that clients are given */
struct welcome {
    struct avocet_welcome public;
    struct instance *instance;
    struct buf *filters;
};

static void subscribe(const struct avocet_welcome *public, const char *filter,
                      size_t size, uint8_t options)
{
    struct welcome *w = container_of(
        (struct avocet_welcome *)(uintptr_t) public, struct welcome, public);
    if (size == 0 || size > UINT16_MAX || (options & 3u) > 2 ||
        (options & 0x30u) == 0x30u || (options & 0xC0u) != 0) {
        host_complain(w->instance, "added an invalid subscription");
        return;
    }
    buf_add_u16(w->filters, (uint16_t)size);
    buf_add(w->filters, filter, size);
    buf_add_u8(w->filters, options);
}

void host_welcome(struct host *h, unsigned realm,
                  const struct avocet_client *client, struct buf *filters)
{
    struct realm *r = realm_of(h, realm);
    for (size_t n = 0; n < r->count; n++) {
        struct instance *i = &r->v[n];
        if (i->load.plugin.welcome != NULL) {
            struct avocet_client c = client_for(i, client);
            struct welcome w = {.public = {.struct_size = sizeof w.public,
                                           .subscribe = subscribe},
                                .instance = i,
                                .filters = filters};
            i->load.plugin.welcome(i->state, &c, &w.public);
        }
    }
}
