/* The parsers behind the HTTP API: request validation, user imports, form
 * uploads, the API key file, rule lists, EMQX 4 messages and the numbers of
 * payloads. Each input is given to all of them. */
#include "admin/http/access/rule_set.h"
#include "admin/http/access/user_file.h"
#include "admin/http/assets/openapi.h"
#include "admin/http/auth/key_file.h"
#include "admin/http/core/multipart.h"
#include "admin/http/v4/shapes.h"
#include "admin/http/validate/payloads.h"
#include "admin/json/reply.h"
#include "base/mem.h"
#include "plugins/sinks/common/decimals.h"

#include <assert.h>

#define NOW_MS     UINT64_C(1800000000000)
#define VALUES_MAX 1000u

/* NOLINTNEXTLINE(readability-identifier-naming): named by libFuzzer */
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const char *check_user(void *ctx, const struct user_row *row)
{
    assert(row->user_id.len > 0);
    assert(row->password.len + row->password_hash.len +
               row->password_record.len >
           0);
    return NULL;
}

static void check_files(struct bytes input)
{
    char error[KEY_FILE_ERROR_SIZE] = "";
    struct validation result = {0};
    json_t *keys = key_file_parse(input, error);
    assert((keys == NULL) == (error[0] != '\0'));
    json_decref(keys);

    struct bytes part = input;
    (void)multipart_unwrap("multipart/form-data; boundary=b", &part);
    assert(part.len <= input.len);
    bool valid = user_file_read(part, check_user, NULL, &result);
    assert(valid == (result.error[0] == '\0'));
}

/* A forwarded request is validated twice, so validation must be idempotent. */
static void check_body(const json_t *spec, const json_t *operation,
                       const json_t *input)
{
    struct validation result = {.now_ms = NOW_MS};
    json_t *body = json_deep_copy(input);
    if (validate_body(spec, operation, body, &result)) {
        json_t *again = json_deep_copy(body);
        assert(validate_body(spec, operation, again, &result));
        assert(json_equal(body, again));
        json_decref(again);
    } else {
        assert(result.error[0] != '\0');
    }
    assert(strpbrk(result.ignored, "\r\n") == NULL); /* goes into a header */
    json_decref(body);
}

static void check_query(const json_t *spec, const json_t *operation,
                        struct bytes input)
{
    struct validation result = {.now_ms = NOW_MS};
    struct query query = {0};
    if (query_parse(&query, input)) {
        bool valid = validate_query(spec, operation, &query, &result);
        assert(valid == (result.error[0] == '\0'));
        assert(strpbrk(result.ignored, "\r\n") == NULL);
    }
    query_close(&query);
}

static void check_converters(const json_t *spec, json_t *body)
{
    char error[RULE_SET_ERROR_SIZE];
    struct buf packed = {0};
    json_t *messages = json_pack("[O?]", body);
    (void)rule_set_parse(&packed, DATABASE_RULES_OF_USERS, bytes_str("a"), body,
                         error);
    json_t *topics = v4_take_topics(messages);
    if (topics != NULL) {
        json_decref(v4_expand_topics(spec, messages, topics));
    }
    json_decref(topics);
    json_decref(messages);
    buf_close(&packed);
}

static void check_text_of(const json_t *value, const char *text)
{
    json_t *again = json_loads(text, JSON_ALLOW_NUL | JSON_DECODE_ANY, NULL);
    assert(json_equal(value, again));
    json_decref(again);
}

static void check_payload(const json_t *message, const json_t *rewritten)
{
    if (!json_equal(message, rewritten)) {
        check_text_of(json_object_get(message, "payload"),
                      json_string_value(json_object_get(rewritten, "payload")));
    }
}

/* Rewriting changes only the spelling of numbers. */
static void check_decimals(const json_t *body, struct bytes source)
{
    char *text = decimals_dump(body, JSON_ENCODE_ANY);
    json_t *rewritten = json_deep_copy(body);
    check_text_of(body, text);
    json_decref(payloads_keep_decimals(rewritten, source));
    for (size_t i = 0; i < json_array_size(body); i++) {
        check_payload(json_array_get(body, i), json_array_get(rewritten, i));
    }
    if (!json_is_array(body)) {
        check_payload(body, rewritten);
    }
    json_decref(rewritten);
    mem_free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static json_t *spec;
    struct bytes input = bytes_of(data, size);
    if (json_count(input) > VALUES_MAX) {
        return 0;
    }
    if (spec == NULL) {
        spec = openapi_source();
    }
    check_files(input);
    json_t *body = json_loadb((const char *)data, size,
                              JSON_ALLOW_NUL | JSON_DECODE_ANY, NULL);
    json_t *operations = json_object_get(spec, "operations");
    for (void *it = json_object_iter(operations); it != NULL;
         it = json_object_iter_next(operations, it)) {
        const json_t *operation = json_object_iter_value(it);
        if (body != NULL) {
            check_body(spec, operation, body);
        } else if (json_object_get(operation, "query") != NULL) {
            check_query(spec, operation, input);
        }
    }
    if (body != NULL) {
        check_decimals(body, input);
        check_converters(spec, body);
    }
    json_decref(body);
    return 0;
}
