/* What a token says, once its signature is good: rights and times. The input's
 * first line is a topic, the rest the claims. The whole input is also parsed as
 * a token and as a JWK Set. */
#include "broker/mqtt/topic.h"
#include "plugins/jwt/token.h"
#include "plugins/kit/filter.h"
#include "plugins/kit/rights_json.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* Whatever a filter is said to cover it matches too. */
static void check_cover(struct bytes topic, const json_t *filter)
{
    struct bytes f =
        bytes_of(json_string_value(filter), json_string_length(filter));
    if (json_is_string(filter) && topic_name_valid(topic) &&
        topic_filter_valid(f)) {
        assert(filter_covers(f, topic) == topic_matches(f, topic));
    }
}

static void check_claims(const json_t *claims, struct bytes topic)
{
    const struct rights_names names = {.client_id = topic,
                                       .username = bytes_str("u")};
    struct avocet_act act = {
        .action = AVOCET_PUBLISH,
        .topic = {.data = topic.len > 0 ? (const char *)topic.p : "",
                  .size = topic.len}};
    struct buf packed = {0};
    uint32_t left = 0;
    (void)token_in_time(claims, 1700000000, 5, &left);
    char error[RIGHTS_ERROR_SIZE];
    if (rights_parse(&packed, json_object_get(claims, "acl"), &names, error)) {
        for (uint32_t a = AVOCET_PUBLISH; a <= AVOCET_DELIVER; a++) {
            act.action = a;
            assert(rights_judge(buf_bytes(&packed), &act, NULL) !=
                   AVOCET_ERROR);
        }
    }
    buf_close(&packed);
}

/* Stored rules, shown as JSON and stored again, are the same bytes. */
static void check_round_trip(const json_t *acl)
{
    char error[RIGHTS_ERROR_SIZE];
    struct buf packed = {0};
    struct buf again = {0};
    if (rights_parse(&packed, acl, NULL, error)) {
        json_t *shown = rights_unpack(buf_bytes(&packed));
        assert(rights_parse(&again, shown, NULL, error));
        assert(bytes_equal(buf_bytes(&packed), buf_bytes(&again)));
        json_decref(shown);
    } else {
        assert(error[0] != '\0');
    }
    buf_close(&packed);
    buf_close(&again);
}

static void check_token_and_keys(struct bytes input)
{
    char error[256] = "";
    struct keys keys = {0};
    struct token token;
    if (token_parse(&token, input) == NULL) {
        assert(token_verify(&token, &keys) == TOKEN_UNKNOWN_KEY);
    }
    token_close(&token);
    bool usable = keys_parse_set(&keys, input, error, sizeof error) == KEYS_OK;
    assert(usable == (keys.count > 0) && (usable || error[0] != '\0'));
    keys_close(&keys);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    check_token_and_keys(bytes_of(data, size));
    const uint8_t *end = size > 0 ? memchr(data, '\n', size) : NULL;
    if (end == NULL) {
        (void)rights_judge(bytes_of(data, size),
                           &(struct avocet_act){.topic.data = ""}, NULL);
        return 0;
    }
    struct bytes topic = bytes_of(data, (size_t)(end - data));
    json_t *claims = json_loadb((const char *)end + 1, size - topic.len - 1,
                                JSON_DECODE_ANY, NULL);
    check_cover(topic, claims);
    check_claims(claims, topic);
    check_round_trip(json_object_get(claims, "acl"));
    json_decref(claims);
    return 0;
}
