/* Requests to the HTTP interface: which route they take, and what their bodies
 * say. The input's first line is "/path?query", the rest a JSON body, or a JSON
 * body alone. */
#include "admin/http/auth/audit_target.h"
#include "admin/http/auth/token_state.h"
#include "admin/http/core/context.h"
#include "admin/http/messages/group_row.h"
#include "admin/http/messages/publish_timing.h"
#include "admin/http/monitoring/traces.h"
#include "admin/http/operations/listener_spec.h"
#include "admin/http/routes.h"
#include "broker/mqtt/share_edit.h"
#include "broker/mqtt/topic.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* What was decoded of a path or a query can be written again. */
static void check_again(struct bytes text)
{
    struct buf encoded = {0};
    struct buf decoded = {0};
    text_encode(&encoded, text);
    assert(text_decode(&decoded, buf_bytes(&encoded), true));
    assert(bytes_equal(buf_bytes(&decoded), text));
    buf_close(&encoded);
    buf_close(&decoded);
}

static void check_path(struct bytes path)
{
    static const enum http_method methods[] = {HTTP_GET, HTTP_POST, HTTP_PUT,
                                               HTTP_DELETE, HTTP_PATCH};
    for (size_t i = 0; i < sizeof methods / sizeof *methods; i++) {
        struct route_parameters p = {0};
        unsigned allowed = 0;
        const struct route *r = route_find(http_routes, http_route_count,
                                           methods[i], path, &p, &allowed);
        assert(r == NULL || r->method == methods[i]);
        for (size_t k = 0; r != NULL && k < p.count; k++) {
            check_again(p.v[k]);
        }
        buf_close(&p.text);
    }
}

static void check_query(struct bytes text)
{
    struct query q = {0};
    struct page page;
    if (query_parse(&q, text)) {
        assert(page_parse(&page, &q) != NULL ||
               (page.limit > 0 && page.limit <= PAGE_LIMIT_MAX &&
                page.skip % page.limit == 0));
        for (size_t i = 0; i < q.count; i++) {
            check_again(q.v[i].value);
        }
    }
    query_close(&q);
}

/* Nothing is published that a client could not publish. */
static void check_message(const json_t *body)
{
    const struct api_limits limits = {.packet_size_max = 1 << 16,
                                      .message_size_max = 1 << 12,
                                      .topic_levels_max = 8,
                                      .retain_available = true};
    struct api_message m = {0};
    if (api_message_parse(&m, body, &limits) == NULL &&
        api_timing_parse_optional(&m, body, &limits, 1798706606000) == NULL) {
        const struct message_parts *said = &m.command.publish.message;
        assert(topic_name_valid(said->topic));
        assert(said->qos <= 2 && said->payload.len <= limits.message_size_max);
        assert(step_is_empty(&m.step.request) ||
               (said->qos > 0 && m.step.request.job == 0));
        assert(m.step.request.set.number <= JOB_SET_SIZE_MAX);
    }
    api_message_close(&m);
}

/* Any text may be an edit or a stored policy. A pause keeps a policy valid. */
static void check_edits(struct bytes words)
{
    char error[256];
    struct buf stored = {0};
    struct buf paused = {0};
    const struct bytes pause = bytes_str(SHARE_EDIT_PAUSE);
    (void)share_edit_apply(&paused, words, words, false);
    (void)share_edit_apply(&paused, pause, words, false);
    buf_clear(&paused);
    if (share_setting_value(&stored, bytes_str("$share"), words, error) == 0) {
        struct share_policy policy = share_policy_default();
        assert(share_edit_apply(&paused, pause, buf_bytes(&stored), false));
        assert(share_policy_apply(&policy, buf_bytes(&paused), error) == 0);
        assert(policy.paused);
    }
    buf_close(&paused);
    buf_close(&stored);
}

/* A policy that is taken is shown as what it is. */
static void check_policy(const json_t *body)
{
    char error[256];
    struct share_policy policy = share_policy_default();
    struct buf words = {0};
    if (group_words_of_json(&words, body) == NULL &&
        share_policy_apply(&policy, buf_bytes(&words), error) == 0) {
        json_t *shown = group_policy_json(&policy);
        struct share_policy same = share_policy_default();
        struct buf again = {0};
        assert(group_words_of_json(&again, shown) == NULL);
        assert(share_policy_apply(&same, buf_bytes(&again), error) == 0);
        assert(same.strategy == policy.strategy &&
               same.max_bytes == policy.max_bytes &&
               same.grace_s == policy.grace_s &&
               bytes_equal(same.dead_letter, policy.dead_letter));
        buf_close(&again);
        json_decref(shown);
    }
    check_edits(buf_bytes(&words));
    buf_close(&words);
}

static void check_records(const json_t *body)
{
    static struct config config;
    if (config.sources == NULL) {
        config_init(&config);
        config.listener_count = 1;
    }
    struct listener_spec spec;
    if (listener_spec_take(&spec, &config, body) == NULL) {
        assert(spec.port > 0 && strchr(spec.name, ':') != NULL);
    }
    json_t *record = json_object();
    if (trace_record_take(body, 1, record) == NULL) {
        struct trace_record trace;
        trace_record_read(record, &trace);
        assert(trace.subject.len > 0);
    }
    json_decref(record);
}

/* Any text may be an option or a header of a reverse proxy. */
static void check_proxy(struct bytes input)
{
    static struct proxies proxies;
    char error[PROXY_ERROR_SIZE];
    char address[PROXY_ADDRESS_SIZE] = "10.0.0.1";
    struct cidr host;
    struct buf copy = {0};
    buf_add(&copy, input.p, input.len);
    buf_add_u8(&copy, 0);
    const char *text = (const char *)copy.data;
    if (proxies_parse(&proxies, text, NULL, error)) {
        assert(proxies_prefix_len(&proxies, "/api/v5/nodes") == 0);
    }
    (void)proxies_parse(&proxies, NULL, text, error);
    assert(proxies_parse(&proxies, NULL, "0.0.0.0/1", error));
    proxies_find_caller(&proxies, input, address);
    assert(cidr_parse_address(&host, bytes_str(address)));
    buf_clear(&copy);
    text_encode(&copy, input);
    (void)proxy_path_matches(buf_bytes(&copy), input);
    buf_close(&copy);
}

static void check_token_and_audit(struct bytes row, json_t *body)
{
    struct token_state token = {0};
    struct buf target = {0};
    (void)token_row_decode(&token, row);
    token_state_merge(&token, 200, body);
    assert(strlen(token.login.user) <= AUTH_NAME_MAX);
    audit_target_describe(&target, "/users", body);
    assert(target.len <= AUDIT_TARGET_MAX + 3);
    buf_close(&target);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct bytes body = bytes_of(data, size);
    if (size > 0 && data[0] == '/') {
        const uint8_t *end = memchr(data, '\n', size);
        size_t line = end == NULL ? size : (size_t)(end - data);
        const uint8_t *mark = memchr(data, '?', line);
        size_t path = mark == NULL ? line : (size_t)(mark - data);
        check_path(bytes_of(data, path));
        if (mark != NULL) {
            check_query(bytes_of(mark + 1, line - path - 1));
        }
        body = bytes_of(data + line, size - line);
    }
    check_edits(body);
    check_proxy(body);
    if (json_count(body) > 1000) {
        return 0;
    }
    json_t *json = json_loadb((const char *)body.p, body.len,
                              JSON_ALLOW_NUL | JSON_DECODE_ANY, NULL);
    check_token_and_audit(body, json);
    if (json_is_object(json)) {
        check_message(json);
        check_policy(json);
        check_records(json);
    }
    json_decref(json);
    return 0;
}
