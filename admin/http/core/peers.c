/* Other nodes' APIs: one question to all, or this request to one. */
#include "admin/http/core/peers.h"

#include "admin/http/core/node_names.h"
#include "base/mem.h"
#include "base/percent.h"

static void peers_close(void *state)
{
    struct peers *p = state;
    for (size_t i = 0; i < p->count; i++) {
        json_decref(p->v[i].body);
    }
}

static struct peer_answer *answer_of(struct peers *p, uint64_t node)
{
    size_t i = 0;
    while (p->v[i].node != node) {
        i++;
    }
    return &p->v[i];
}

static void answered(struct request *q, struct job *j)
{
    struct peers *p = q->state;
    struct ask *a = (struct ask *)j;
    struct peer_answer *v = answer_of(p, a->node);
    v->ok = a->ok && a->status == 200;
    v->status = a->status;
    v->body = json_incref(a->body);
    if (--p->waiting == 0) {
        p->then(q, p);
    }
}

uint64_t peers_live(const struct http *h)
{
    uint64_t live = 0;
    for (size_t i = 0; i < h->status.member_count; i++) {
        if (h->status.members[i].live) {
            live |= CLUSTER_NODE_BIT(h->status.members[i].id);
        }
    }
    return live & ~CLUSTER_NODE_BIT(http_self(h));
}

void peers_tell(struct request *q, uint64_t nodes, enum http_method method,
                const char *path,
                void (*then)(struct request *q, struct peers *p))
{
    struct peers *p = request_state(q, sizeof *p, peers_close);
    p->then = then;
    for (uint64_t id = 1; id <= CLUSTER_NODES_MAX; id++) {
        if ((nodes & CLUSTER_NODE_BIT(id)) != 0) {
            p->v[p->count++].node = id;
        }
    }
    p->waiting = p->count;
    if (p->count == 0) {
        then(q, p);
        return;
    }
    for (size_t i = 0; i < p->count; i++) {
        struct ask_what what = {
            .node = p->v[i].node, .method = method, .path = bytes_str(path)};
        job_ask(q->http, q, &what, answered);
    }
}

void peers_ask(struct request *q, uint64_t nodes, const char *path,
               void (*then)(struct request *q, struct peers *p))
{
    peers_tell(q, nodes, HTTP_GET, path, then);
}

/* ---- passing on */

static void forwarded(struct request *q, struct job *j)
{
    struct ask *a = (struct ask *)j;
    char scratch[32];
    for (size_t i = 0; i < json_array_size(a->warnings); i++) {
        const char *text = json_string_value(json_array_get(a->warnings, i));
        request_warn(q, "%s", text != NULL ? text : "");
    }
    if (!a->ok || a->status < 200) {
        request_error(
            q, 503, "SERVICE_UNAVAILABLE", "node %s did not respond; %s",
            node_name(q->http, a->node, scratch),
            q->method == HTTP_GET
                ? "retry"
                : "the outcome is unknown, check it before you retry");
    } else if (json_is_string(a->body)) { /* see request_text() */
        request_text(
            q, a->status, "text/plain; charset=utf-8",
            bytes_of(json_string_value(a->body), json_string_length(a->body)));
    } else {
        request_reply(q, a->status, json_incref(a->body));
    }
}

/* Bytes that should have been encoded are: JSON has no place for what is no
 * UTF-8, and another name must not become of it. */
static void add_part(struct buf *out, struct bytes part)
{
    percent_encode(out, part, PERCENT_KEEP_TARGET);
}

void peers_forward(struct request *q, uint64_t node)
{
    peers_forward_within(q, node, ASK_TIMEOUT_MS);
}

void peers_forward_within(struct request *q, uint64_t node, unsigned timeout_ms)
{
    struct buf path = {0};
    add_part(&path, request_path(q));
    if (q->query_text.len > 0) {
        buf_add_u8(&path, '?');
        add_part(&path, buf_bytes(&q->query_text));
    }
    struct ask_what what = {.node = node,
                            .method = q->method,
                            .path = buf_bytes(&path),
                            .body = json_incref(q->body),
                            .timeout_ms = timeout_ms};
    job_ask(q->http, q, &what, forwarded);
    buf_close(&path);
}
