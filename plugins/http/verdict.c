#include "plugins/http/verdict.h"

#include "plugins/api/avocet_plugin.h"

#include <jansson.h>
#include <strings.h>

static struct verdict error(const char *why)
{
    return (struct verdict){.answer = AVOCET_ERROR, .why = why};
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
    const json_t *superuser = json_object_get(o, "is_superuser");
    const json_t *expire_at = json_object_get(o, "expire_at");
    if (json_object_get(o, "acl") != NULL) {
        return error("the answer has an \"acl\": rights are asked for at "
                     "acl_url");
    }
    if ((superuser != NULL && !json_is_boolean(superuser)) ||
        (expire_at != NULL &&
         (!json_is_integer(expire_at) || json_integer_value(expire_at) <= 0))) {
        return error("is_superuser is no truth value, or expire_at no time");
    }
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (result != NULL && strcmp(result, words[i].word) == 0) {
            return (struct verdict){
                .answer = words[i].answer,
                .superuser = json_is_true(superuser),
                .expire_at = (uint64_t)json_integer_value(expire_at)};
        }
    }
    return error("the answer has no \"result\" allow, deny or ignore");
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
        return error("the answer is not application/json");
    }
    json_t *o = json_loadb((const char *)reply->body.p, reply->body.len,
                           JSON_REJECT_DUPLICATES, NULL);
    struct verdict v = json_is_object(o)
                           ? of_object(o)
                           : error("the answer is no JSON object");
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
    if (reply->status >= 400 && reply->status < 500) {
        return (struct verdict){.answer = AVOCET_DENY};
    }
    return error("the status is neither 200, 204 nor 4xx");
}
