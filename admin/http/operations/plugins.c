/* Routes of plugins' own, each node's: the broker says who may, the plugin
 * answers, on a thread that may block. */
#include "admin/http/core/context.h"
#include "admin/http/core/refusal.h"
#include "admin/http/operations/handlers.h"
#include "base/error.h"
#include "base/mem.h"
#include "broker/auth/access.h"
#include "broker/broker.h"
#include "broker/net/worker.h"
#include "plugins/api/avocet_plugin.h"

struct plugin_call {
    struct job job;
    struct avocet_http_request request;
    struct buf body;
    int status; /* HTTP's */
    struct buf json;
};

static struct avocet_text text_of(struct bytes b)
{
    return (struct avocet_text){.data = b.len == 0 ? "" : (const char *)b.p,
                                .size = b.len};
}

static void answered(void *ctx, int status, struct bytes json)
{
    struct plugin_call *c = ctx;
    c->status = status;
    buf_add(&c->json, json.p, json.len);
    job_back(&c->job);
}

static void ask(void *owner, struct job *j)
{
    struct plugin_call *c = (struct plugin_call *)j;
    struct access *access = replica_access(owner);
    int rc = access == NULL
                 ? ERR_NOTFOUND
                 : access_http(access, request_parameter(j->request, 0),
                               &c->request, answered, c);
    if (rc != 0) {
        c->status = rc == ERR_NOTFOUND ? 404 : 503;
        job_back(j);
    }
}

/* What a plugin says without words. */
static void fail(struct request *q, int status)
{
    switch (status) {
    case 404:
        request_error(q, 404, "NOT_FOUND",
                      "plugin \"%s\" is not loaded, or has no such route",
                      PARAMETER_TEXT(q, 0));
        break;
    case 503:
        request_refuse(q, REASON_SERVER_BUSY,
                       "too many plugin requests are in progress; retry");
        break;
    default:
        request_error(q, status,
                      status < 500 ? "BAD_REQUEST" : "INTERNAL_ERROR",
                      "the plugin failed with status %d", status);
    }
}

/* Sessions cache decisions too. Without this, a client that keeps publishing to
 * one topic would not notice that a plugin has cleared its cache. */
static void invalidate_decisions(struct broker *broker)
{
    for (unsigned i = 0; i < broker_worker_count(broker); i++) {
        struct inbox_item *item = mem_zalloc(1, sizeof *item);
        item->type = EXCHANGE_RIGHTS;
        inbox_post(worker_inbox(broker_worker(broker, i)), item);
    }
}

static void reply(struct request *q, struct job *j)
{
    const struct plugin_call *c = (const struct plugin_call *)j;
    if (q->method == HTTP_DELETE && c->status < 300 &&
        bytes_equal_str(request_parameter(q, 1), "cache")) {
        invalidate_decisions(q->http->broker);
    }
    json_t *body = json_loadb((const char *)c->json.data, c->json.len, 0, NULL);
    if (body == NULL && c->json.len > 0) {
        fail(q, 500);
    } else if (body == NULL && c->status >= 400) {
        fail(q, c->status);
    } else {
        request_reply(q, c->status, body);
    }
}

static void drop(struct job *j)
{
    struct plugin_call *c = (struct plugin_call *)j;
    buf_close(&c->body);
    buf_close(&c->json);
}

static int add_text(const char *p, size_t len, void *out)
{
    buf_add(out, p, len);
    return 0;
}

void api_plugins_call(struct request *q)
{
    struct plugin_call *c = mem_zalloc(1, sizeof *c);
    c->job.drop = drop;
    if (q->body != NULL) {
        (void)json_dump_callback(q->body, add_text, &c->body, JSON_COMPACT);
    }
    c->request = (struct avocet_http_request){
        .struct_size = sizeof c->request,
        .method = text_of(bytes_str(http_method_name(q->method))),
        .route = text_of(request_parameter(q, 1)),
        .query = text_of(buf_bytes(&q->query_text)),
        .body = text_of(buf_bytes(&c->body)),
        .user = text_of(buf_bytes(&q->who))};
    job_cluster_on(q->http, q, &c->job, ask, reply);
}
