/* Who changed what, when and from where: a line in the log, and the last ones
 * of each node for GET /audit. Each kind of entry has its own ring, so that a
 * frequent kind cannot push out the others. Of a request's body, only the
 * target, and the ids of a bulk deletion, are recorded. */
#include "admin/http/auth/audit.h"

#include "admin/http/auth/audit_target.h"
#include "admin/http/auth/handlers.h"
#include "admin/http/core/definition.h"
#include "admin/http/core/forwarded.h"
#include "admin/http/core/list_reply.h"
#include "admin/http/core/node_names.h"
#include "admin/http/core/peers.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"

#define KEPT       500u
#define PATH_SHOWN 256u
#define SELECTION_SHOWN 4096U

struct ring {
    json_t *rows[KEPT];
    size_t count; /* ever noted */
};

/* These numbers are stored. */
enum ring_kind {
    RING_CHANGES,
    RING_WRONG_PASSWORDS,
    RING_ROUTINE, /* logins, logouts and refused requests */
    RING_ACCESS,  /* changes of API users, keys, tenants and bans */
    RINGS
};

struct audit {
    struct ring rings[RINGS];
};

struct audit *audit_create(void)
{
    return mem_zalloc(1, sizeof(struct audit));
}

void audit_destroy(struct audit *a)
{
    for (size_t kind = 0; kind < RINGS; kind++) {
        for (size_t i = 0; i < KEPT; i++) {
            json_decref(a->rings[kind].rows[i]);
        }
    }
    mem_free(a);
}

/* Takes the row. */
static void ring_add(struct ring *r, json_t *row)
{
    json_t **slot = &r->rows[r->count++ % KEPT];
    json_decref(*slot);
    *slot = row;
}

/* The query, and the ids in the body. Empty if it deletes everything. */
static void describe_selection(struct buf *out, const struct request *q)
{
    const json_t *ids = json_object_get(q->body, "ids");
    buf_add(out, q->query_text.data, q->query_text.len);
    if (ids != NULL) {
        buf_add_str(out, out->len > 0 ? "&ids=" : "ids=");
    }
    for (size_t i = 0; i < json_array_size(ids); i++) {
        const char *id = json_string_value(json_array_get(ids, i));
        buf_printf(out, "%s%s", i > 0 ? "," : "", id != NULL ? id : "");
    }
    if (out->len > SELECTION_SHOWN) {
        out->len = SELECTION_SHOWN;
        buf_add_str(out, "...");
    }
}

static void note_deletion(const struct request *q, struct bytes path,
                          json_t *row)
{
    struct buf selection = {0};
    describe_selection(&selection, q);
    json_object_set_new(row, "deleted", json_uint(q->deleted));
    json_object_set_new(row, "selection", json_bytes(buf_bytes(&selection)));
    log_info("audit", "%s deleted=%llu selection=\"%s\"", BYTES_TEXT(path),
             (unsigned long long)q->deleted, BYTES_TEXT(buf_bytes(&selection)));
    buf_close(&selection);
}

static json_t *row_json(const struct request *q, int status, struct bytes path)
{
    json_t *o = json_object();
    json_object_set_new(o, "created_at", json_time(clock_wall_ms()));
    json_object_set_new(o, "node", node_name_json(q->http, http_self(q->http)));
    json_object_set_new(o, "from",
                        json_string(q->by_key ? "rest_api" : "dashboard"));
    json_object_set_new(o, "source", json_bytes(buf_bytes(&q->who)));
    json_object_set_new(o, "source_ip", json_bytes(request_address(q)));
    json_object_set_new(o, "http_method",
                        json_string(http_method_name(q->method)));
    json_object_set_new(o, "http_request",
                        json_pack("{s:o}", "path", json_bytes(path)));
    json_object_set_new(o, "http_status_code", json_integer(status));
    json_object_set_new(o, "operation_result",
                        json_string(status < 400 ? "success" : "failure"));
    return o;
}

/* Publishing changes nothing of the node. Neither do strangers, who could fill
 * the log and push out what others did. */
static bool is_change(const struct request *q)
{
    return q->method != HTTP_GET && q->route != NULL && q->who.len > 0 &&
           ((q->route->flags & (ROUTE_LARGE | ROUTE_UNAUDITED)) == 0 ||
            (q->role == ROLE_ADMINISTRATOR && query_has(&q->query, "owner"))) &&
           !definition_is_dry_run(q);
}

static bool is_login_or_logout(const struct request *q)
{
    return q->route->handler == api_login_post ||
           q->route->handler == api_logout_post;
}

static enum ring_kind ring_of(const struct request *q, int status)
{
    if (q->wrong_password) {
        return RING_WRONG_PASSWORDS;
    }
    if (q->deletes) {
        return RING_CHANGES;
    }
    if (is_login_or_logout(q) || (status >= 400 && status < 500)) {
        return RING_ROUTINE;
    }
    const char *pattern = q->route->pattern;
    bool access = (q->route->flags & ROUTE_USER_ONLY) != 0 ||
                  strstr(pattern, "/banned") == pattern ||
                  strstr(pattern, "/tenants") == pattern;
    return access ? RING_ACCESS : RING_CHANGES;
}

static void note_target(const struct request *q, struct bytes path, json_t *row)
{
    struct buf target = {0};
    audit_target_describe(&target, q->route->pattern, q->body);
    if (target.len > 0) {
        json_object_set_new(row, "target", json_bytes(buf_bytes(&target)));
        log_info("audit", "%s target=\"%s\"", BYTES_TEXT(path),
                 BYTES_TEXT(buf_bytes(&target)));
    }
    buf_close(&target);
}

void audit_note(struct request *q, int status)
{
    struct audit *a = q->http->audit;
    if (q->client == NULL || !(q->wrong_password || is_change(q))) {
        return;
    }
    struct bytes from = request_address(q);
    struct bytes path = buf_bytes(&q->path);
    if (path.len > PATH_SHOWN) {
        path.len = PATH_SHOWN;
    }
    const char *method = http_method_name(q->method);
    struct bytes who = buf_bytes(&q->who);
    if (q->by_key) {
        log_info("audit", "%s %s status=%d api_key=\"%s\" from=%s", method,
                 BYTES_TEXT(path), status, BYTES_TEXT(who), BYTES_TEXT(from));
    } else {
        log_write(q->wrong_password ? LOG_LEVEL_WARNING : LOG_LEVEL_INFO,
                  "audit", "%s%s %s status=%d user=\"%s\" from=%s",
                  q->wrong_password ? "wrong password: " : "", method,
                  BYTES_TEXT(path), status, BYTES_TEXT(who), BYTES_TEXT(from));
    }
    json_t *row = row_json(q, status, path);
    if (q->deletes) {
        note_deletion(q, path, row);
    } else if (!q->wrong_password && !is_login_or_logout(q)) {
        note_target(q, path, row);
    }
    ring_add(&a->rings[ring_of(q, status)], row);
}

/* ---- storing: for each entry, oldest first, its ring and its JSON text */

uint64_t audit_revision(const struct audit *a)
{
    uint64_t count = 0;
    for (size_t kind = 0; kind < RINGS; kind++) {
        count += a->rings[kind].count;
    }
    return count;
}

static void ring_encode(const struct ring *r, uint8_t kind, struct buf *out)
{
    for (size_t i = r->count < KEPT ? 0 : r->count - KEPT; i < r->count; i++) {
        char *text = json_dumps(r->rows[i % KEPT], JSON_COMPACT);
        buf_add_u8(out, kind);
        buf_add_blob(out, bytes_str(text));
        mem_free(text);
    }
}

void audit_encode(const struct audit *a, struct buf *out)
{
    for (size_t kind = 0; kind < RINGS; kind++) {
        ring_encode(&a->rings[kind], (uint8_t)kind, out);
    }
}

bool audit_decode(struct audit *a, struct bytes data)
{
    struct reader in = reader_of(data);
    while (reader_left(&in) > 0) {
        uint8_t kind = reader_u8(&in);
        struct bytes text = reader_blob(&in);
        json_t *row =
            json_loadb((const char *)text.p, text.len, JSON_ALLOW_NUL, NULL);
        if (!json_is_string(json_object_get(row, "created_at"))) {
            json_decref(row);
            return false;
        }
        ring_add(&a->rings[kind < RINGS ? kind : RING_ROUTINE], row);
    }
    return true;
}

/* ---- GET /audit: of all nodes, the last one first */
static void add_rows(json_t *rows, const struct ring *r)
{
    size_t kept = r->count < KEPT ? r->count : KEPT;
    for (size_t i = 1; i <= kept; i++) {
        json_array_append(rows, r->rows[(r->count - i) % KEPT]);
    }
}

static json_t *own_rows(const struct audit *a)
{
    json_t *rows = json_array();
    for (size_t kind = 0; kind < RINGS; kind++) {
        add_rows(rows, &a->rings[kind]);
    }
    return rows;
}

void api_audit_internal(struct request *q)
{
    request_reply(q, 200, own_rows(q->http->audit));
}

static void told(struct request *q, struct peers *p)
{
    struct page page;
    json_t *all = own_rows(q->http->audit);
    size_t answered = 1;
    for (size_t i = 0; i < p->count; i++) {
        if (p->v[i].ok && json_is_array(p->v[i].body)) {
            (void)json_array_extend(all, p->v[i].body);
            answered++;
        }
    }
    if (answered < q->http->status.member_count) {
        request_warn(q,
                     "this list has the entries of only %zu of %zu nodes; "
                     "read the logs of the nodes that are down",
                     answered, q->http->status.member_count);
    }
    if (request_page(q, &page)) {
        list_reply_json(q, page_latest_first(&page, all, "created_at"));
    } else {
        json_decref(all);
    }
}

void api_audit_list(struct request *q)
{
    forwarded_warn(q);
    peers_ask(q, peers_live(q->http), "/internal/audit", told);
}
