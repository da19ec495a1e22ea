#include "plugins/http/verdict.h"

#include "plugins/api/avocet_plugin.h"

#include <jansson.h>
#include <strings.h>

static struct verdict error(const char *why)
{
    return (struct verdict){.answer = AVOCET_ERROR, .why = why};
}

/* Many servers write null for a field that is not set. */
static const json_t *member(const json_t *o, const char *name)
{
    const json_t *value = json_object_get(o, name);
    return json_is_null(value) ? NULL : value;
}

/* Services often pass on a database column as it is. Returns false if the value
 * is not true, false, 1 or 0, with or without quotes. NULL counts as false. */
static bool read_flag(const json_t *value, bool *out)
{
    struct bytes text =
        bytes_of(json_string_value(value), json_string_length(value));
    json_int_t number = json_is_integer(value) ? json_integer_value(value) : -1;
    *out = json_is_true(value) || number == 1 ||
           bytes_equal_str(text, "true") || bytes_equal_str(text, "1");
    return *out || value == NULL || json_is_false(value) || number == 0 ||
           bytes_equal_str(text, "false") || bytes_equal_str(text, "0");
}

static struct verdict of_object(const json_t *o)
{
    static const struct {
        const char *word;
        int answer;
    } words[] = {{"allow", AVOCET_ALLOW},
                 {"deny", AVOCET_DENY},
                 {"ignore", AVOCET_IGNORE}};
    const char *result = json_string_value(json_object_get(o, "result"));
    bool superuser = false;
    const json_t *expire_at = member(o, "expire_at");
    if (member(o, "acl") != NULL) {
        return error("the response field \"acl\" is not supported; authorize "
                     "clients with acl_url");
    }
    if (!read_flag(member(o, "is_superuser"), &superuser) ||
        (expire_at != NULL &&
         (!json_is_integer(expire_at) || json_integer_value(expire_at) <= 0))) {
        return error("is_superuser must be true, false, 1 or 0, and expire_at "
                     "a UNIX time in seconds");
    }
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (result != NULL && strcmp(result, words[i].word) == 0) {
            return (struct verdict){
                .answer = words[i].answer,
                .superuser = superuser,
                .expire_at = (uint64_t)json_integer_value(expire_at)};
        }
    }
    return error("\"result\" must be allow, deny or ignore");
}

static bool is_json(struct bytes type)
{
    static const char json[] = "application/json";
    size_t size = sizeof json - 1;
    return type.len >= size &&
           strncasecmp((const char *)type.p, json, size) == 0 &&
           (type.len == size || type.p[size] == ';' || type.p[size] == ' ');
}

static struct verdict of_body(const struct web_reply *reply)
{
    if (!is_json(reply->type)) {
        return error("the response is not application/json");
    }
    json_t *o = json_loadb((const char *)reply->body.p, reply->body.len,
                           JSON_REJECT_DUPLICATES, NULL);
    struct verdict v = json_is_object(o)
                           ? of_object(o)
                           : error("the response is not a JSON object");
    json_decref(o);
    return v;
}

struct verdict verdict_of(const struct web_reply *reply)
{
    if (reply->status == 0) {
        return error(reply->error);
    }
    /* A server that breaks down behind the head has promised a body. */
    if (reply->status == 204 || (reply->status == 200 && reply->body.len == 0 &&
                                 !is_json(reply->type))) {
        return (struct verdict){.answer = AVOCET_ALLOW};
    }
    if (reply->status == 200) {
        return of_body(reply);
    }
    /* These report on the server or the proxy, not on the credentials. */
    if (reply->status == 407 || reply->status == 408 || reply->status == 429) {
        return error("the server did not process the request");
    }
    if (reply->status >= 400 && reply->status < 500) {
        return (struct verdict){.answer = AVOCET_DENY};
    }
    return error("expected status 200, 204 or 4xx");
}

struct verdict verdict_of_status(const struct web_reply *reply)
{
    return reply->status >= 200 && reply->status < 300
               ? (struct verdict){.answer = AVOCET_ALLOW}
               : verdict_of(reply);
}
