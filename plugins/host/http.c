/* Routes of plugins in the HTTP API. */
#include "base/error.h"
#include "base/list.h"
#include "base/mem.h"
#include "plugins/host/private.h"

#define ANSWER_MAX    (16u << 20)
#define SERVER_ERROR  500
#define NOT_AVAILABLE 503

struct call {
    struct avocet_http_answer public;
    struct instance *instance;
    const struct avocet_http_request *request;
    host_http_done *done;
    void *ctx;
    struct buf json;
    bool too_large;
};

static void add(const struct avocet_http_answer *public, const char *json,
                size_t size)
{
    struct call *c = container_of(
        (struct avocet_http_answer *)(uintptr_t) public, struct call, public);
    if (c->too_large || size > ANSWER_MAX - c->json.len) {
        c->too_large = true;
        return;
    }
    buf_add(&c->json, json, size);
}

static int ask(struct call *c)
{
    struct instance *i = c->instance;
    int status = i->load.plugin.http(i->state, c->request, &c->public);
    if (c->too_large || status < 200 || status > 599) {
        host_complain(i, c->too_large
                             ? "returned an HTTP response that is too large"
                             : "returned an invalid HTTP status");
        buf_clear(&c->json);
        return SERVER_ERROR;
    }
    return status;
}

static void run(void *arg, int cancelled)
{
    struct call *c = arg;
    int status = cancelled != 0 ? NOT_AVAILABLE : ask(c);
    c->done(c->ctx, status, buf_bytes(&c->json));
    buf_close(&c->json);
    mem_free(c);
}

/* The first of that name, where several listeners have one each. */
static struct instance *find(struct host *h, struct bytes plugin)
{
    for (size_t n = 0; n < h->realm_count; n++) {
        for (size_t p = 0; p < h->realms[n].count; p++) {
            struct instance *i = &h->realms[n].v[p];
            if (i->load.plugin.http != NULL &&
                bytes_equal_str(plugin, i->load.plugin.name)) {
                return i;
            }
        }
    }
    return NULL;
}

int host_http(struct host *h, struct bytes plugin,
              const struct avocet_http_request *request, host_http_done *done,
              void *ctx)
{
    struct instance *i = find(h, plugin);
    if (i == NULL) {
        return ERR_NOTFOUND;
    }
    struct call *c = mem_zalloc(1, sizeof *c);
    *c =
        (struct call){.public = {.struct_size = sizeof c->public, .write = add},
                      .instance = i,
                      .request = request,
                      .done = done,
                      .ctx = ctx};
    if (!pool_run(h->pool, run, c)) {
        mem_free(c);
        return ERR_BUSY;
    }
    return 0;
}
