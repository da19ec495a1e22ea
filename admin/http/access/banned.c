/* Who may not connect, see broker/auth/ban.h. Bans that are over are not shown;
 * the next change takes them away. */
#include "admin/http/access/handlers.h"
#include "admin/http/core/context.h"
#include "admin/http/core/list_reply.h"
#include "admin/http/core/records.h"
#include "admin/http/core/routes_barrier.h"

#include "base/clock.h"
#include "base/log.h"
#include "base/mem.h"
#include "broker/auth/ban.h"

#define GONE_MAX 1000u /* settings removed by one request at a time */

struct banned_job {
    struct job job;
    struct page page;
    uint64_t now_ms;
    uint64_t matched; /* of the filter */
    struct buf rows;  /* blobs: name, value */
    size_t count, patterns;
    struct buf gone; /* blobs: names of those that are over, or of all */
    size_t gone_count;
    bool all;
    enum ban_as as; /* of one: */
    struct bytes who;
    bool found;
};

static void banned_drop(struct job *j)
{
    struct banned_job *b = (struct banned_job *)j;
    buf_close(&b->rows);
    buf_close(&b->gone);
}

static struct banned_job *banned_create(void)
{
    struct banned_job *b = mem_zalloc(1, sizeof *b);
    b->job.drop = banned_drop;
    return b;
}

/* ---- showing */
static json_t *ban_json(const struct ban *b)
{
    json_t *o = json_object();
    json_object_set_new(o, "as", json_string(ban_as_name(b->as)));
    json_object_set_new(o, "who", json_bytes(b->who));
    json_object_set_new(o, "by", json_bytes(b->by));
    json_object_set_new(o, "reason", json_bytes(b->reason));
    json_object_set_new(o, "at", json_time(b->at_ms));
    json_object_set_new(o, "until",
                        b->until_ms == 0 ? json_string("infinity")
                                         : json_time(b->until_ms));
    return o;
}

/* The kind of ban that a parameter such as like_clientid filters by; BAN_KINDS
 * for other parameters. */
static enum ban_as filter_kind(struct bytes name, bool *like)
{
    *like = name.len > 5 && memcmp(name.p, "like_", 5) == 0;
    return ban_as_parse(*like ? bytes_of(name.p + 5, name.len - 5) : name);
}

/* True if there is no filter, or the ban matches one of them. */
static bool fits(const struct query *q, const struct ban *b)
{
    bool filtered = false;
    for (size_t i = 0; i < q->count; i++) {
        struct bytes value = q->v[i].value;
        bool like;
        enum ban_as as = filter_kind(q->v[i].name, &like);
        filtered |= as != BAN_KINDS;
        if (as == b->as &&
            (like ? value.len == 0 ||
                        memmem(b->who.p, b->who.len, value.p, value.len) != NULL
                  : bytes_equal(b->who, value))) {
            return true;
        }
    }
    return !filtered;
}

static bool list_one(void *ctx, struct bytes name, struct bytes value)
{
    struct banned_job *b = ctx;
    struct ban ban;
    if (!ban_read(name, value, &ban) || ban_is_over(&ban, b->now_ms) ||
        !fits(&b->job.request->query, &ban)) {
        return true;
    }
    if (b->matched >= b->page.skip &&
        b->matched < b->page.skip + b->page.limit) {
        buf_add_blob(&b->rows, name);
        buf_add_blob(&b->rows, value);
    }
    b->matched++;
    return true;
}

static void list_run(void *owner, struct job *j)
{
    struct banned_job *b = (struct banned_job *)j;
    b->now_ms = replica_date_ms(owner);
    machine_settings_list(replica_machine(owner), bytes_str(BAN_SETTING),
                          list_one, b);
}

static json_t *next_row(struct request *q, struct job *j, struct reader *in)
{
    struct ban ban;
    struct bytes name = reader_blob(in);
    (void)ban_read(name, reader_blob(in), &ban);
    return ban_json(&ban);
}

static void listed(struct request *q, struct job *j)
{
    const struct banned_job *b = (struct banned_job *)j;
    bool more = b->matched > b->page.skip + b->page.limit;
    list_reply(q, j, page_meta(&b->page, b->matched, more), buf_bytes(&b->rows),
               next_row);
}

void api_banned_list(struct request *q)
{
    struct page page;
    if (request_page(q, &page)) {
        struct banned_job *b = banned_create();
        b->page = page;
        job_cluster(q->http, q, &b->job, list_run, listed);
    }
}

/* ---- changing: on the leader, one after the other */
static void remove_gone(struct request *q, const struct banned_job *b,
                        job_done_fn *done)
{
    struct reader r = reader_of(buf_bytes(&b->gone));
    q->deletes = b->all;
    q->deleted += b->gone_count;
    while (reader_left(&r) > 0) {
        setting_set(q, reader_blob(&r), (struct bytes){0}, done);
    }
}

/* Counts them, gathers those that are over, and looks for one. */
static bool count_one(void *ctx, struct bytes name, struct bytes value)
{
    struct banned_job *b = ctx;
    struct ban ban;
    if (!ban_read(name, value, &ban)) {
        return true;
    }
    bool over = ban_is_over(&ban, b->now_ms);
    bool same = ban.as == b->as && bytes_equal(ban.who, b->who);
    bool selected = b->all && fits(&b->job.request->query, &ban);
    if (same) {
        b->found = !over;
    } else if ((b->all ? selected : over) && b->gone_count < GONE_MAX) {
        buf_add_blob(&b->gone, name);
        b->gone_count++;
    } else {
        b->count++;
        b->patterns += ban_is_pattern(ban.as);
    }
    return true;
}

static void count_run(void *owner, struct job *j)
{
    struct banned_job *b = (struct banned_job *)j;
    struct buf name = {0};
    struct ban one;
    b->now_ms = replica_date_ms(owner);
    if (!b->all) {
        ban_add_name(&name, b->as, b->who);
        (void)ban_read(buf_bytes(&name), (struct bytes){0}, &one);
        b->who = one.who; /* as it is written there */
    }
    machine_settings_list(replica_machine(owner), bytes_str(BAN_SETTING),
                          count_one, b);
    b->who = (struct bytes){0};
    buf_close(&name);
}

/* NULL, or what is wrong. */
static const char *take_ban(const json_t *body, struct ban *b)
{
    *b = (struct ban){.as = ban_as_parse(json_get_bytes(body, "as")),
                      .who = json_get_bytes(body, "who"),
                      .by = json_get_bytes(body, "by"),
                      .reason = json_get_bytes(body, "reason"),
                      .at_ms = clock_wall_ms()};
    if (b->as == BAN_KINDS) {
        return "as must be clientid, username, peerhost, clientid_re, "
               "username_re or peerhost_net";
    }
    if (b->by.p == NULL) {
        b->by = bytes_str("mgmt_api");
    }
    if (!json_get_time(body, "at", &b->at_ms) ||
        !json_get_time(body, "until", &b->until_ms)) {
        return "at and until must be RFC 3339 times, UNIX times or infinity";
    }
    if (b->until_ms != 0 && b->until_ms <= clock_wall_ms()) {
        return "until is in the past; give a future time, or infinity";
    }
    return ban_wrong(b);
}

static void store(struct request *q, const struct ban *ban)
{
    struct buf name = {0};
    struct buf value = {0};
    record_answer(q, ban_json(ban));
    ban_add_name(&name, ban->as, ban->who);
    ban_add_value(&value, ban);
    setting_set(q, buf_bytes(&name), buf_bytes(&value), record_changed);
    buf_close(&name);
    buf_close(&value);
}

static void create_read(struct request *q, struct job *j)
{
    const struct banned_job *b = (struct banned_job *)j;
    struct ban ban;
    (void)take_ban(q->body, &ban);
    if (b->found) {
        request_error(
            q, 400, "ALREADY_EXISTS",
            "a ban of \"%s\" already exists; delete it first to change it",
            FIELD_TEXT(q, "who"));
    } else if (b->count >= BANS_MAX ||
               (ban_is_pattern(ban.as) && b->patterns >= BAN_PATTERNS_MAX)) {
        request_error(q, 400, "EXCEED_LIMIT",
                      "limit reached: %u bans, of which at most %u may be "
                      "patterns or networks",
                      BANS_MAX, BAN_PATTERNS_MAX);
    } else {
        remove_gone(q, b, record_changed);
        store(q, &ban);
    }
}

static void create_turn(struct request *q)
{
    struct banned_job *b = banned_create();
    struct ban ban;
    (void)take_ban(q->body, &ban);
    b->as = ban.as;
    b->who = ban.who;
    job_cluster(q->http, q, &b->job, count_run, create_read);
}

void api_banned_create(struct request *q)
{
    struct ban ban;
    if (!request_wants_object(q)) {
        return;
    }
    const char *wrong = take_ban(q->body, &ban);
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST", "%s", wrong);
    } else {
        turn_take(q, create_turn);
    }
}

/* ---- DELETE /banned/{as}/{who} */
static void delete_read(struct request *q, struct job *j)
{
    const struct banned_job *b = (struct banned_job *)j;
    struct buf name = {0};
    if (!b->found) {
        request_error(q, 404, "NOT_FOUND", "ban of \"%s\" not found",
                      PARAMETER_TEXT(q, 1));
        return;
    }
    ban_add_name(&name, b->as, request_parameter(q, 1));
    setting_set(q, buf_bytes(&name), (struct bytes){0}, record_changed);
    buf_close(&name);
}

static void delete_turn(struct request *q)
{
    struct banned_job *b = banned_create();
    b->as = ban_as_parse(request_parameter(q, 0));
    b->who = request_parameter(q, 1);
    job_cluster(q->http, q, &b->job, count_run, delete_read);
}

void api_banned_delete(struct request *q)
{
    if (ban_as_parse(request_parameter(q, 0)) == BAN_KINDS) {
        request_error(q, 404, "NOT_FOUND",
                      "unknown ban type \"%s\"; use clientid, username, "
                      "peerhost, clientid_re, username_re or peerhost_net",
                      PARAMETER_TEXT(q, 0));
    } else {
        turn_take(q, delete_turn);
    }
}

/* ---- DELETE /banned */
static void clear_turn(struct request *q);

static void cleared(struct request *q, struct job *j)
{
    if (((struct submit *)j)->status != 0) {
        request_unconfirmed(q);
    } else if (q->jobs == 0) {
        clear_turn(q); /* until there is none */
    }
}

static void clear_read(struct request *q, struct job *j)
{
    const struct banned_job *b = (struct banned_job *)j;
    if (b->gone_count == 0) {
        routes_barrier_wait_briefly(q, request_no_content);
    } else {
        remove_gone(q, b, cleared);
    }
}

static void clear_turn(struct request *q)
{
    struct banned_job *b = banned_create();
    b->all = true;
    b->as = BAN_KINDS;
    job_cluster(q->http, q, &b->job, count_run, clear_read);
}

/* Not forwarded: an older leader would ignore the filters and delete all. */
void api_banned_clear(struct request *q)
{
    for (size_t i = 0; i < q->query.count; i++) {
        const struct query_parameter *p = &q->query.v[i];
        bool like;
        if (filter_kind(p->name, &like) != BAN_KINDS && p->value.len == 0) {
            request_error(q, 400, "BAD_REQUEST",
                          "query parameter %s is empty; omit all filters to "
                          "delete every ban",
                          LOG_TEXT(p->name.p, p->name.len));
            return;
        }
    }
    turn_take(q, clear_turn);
}
