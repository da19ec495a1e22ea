#include "admin/http/messages/policies.h"

#include "admin/http/core/context.h"
#include "admin/http/core/definition.h"
#include "admin/http/core/settings.h"
#include "base/mem.h"
#include "broker/mqtt/share_defaults.h"
#include "broker/mqtt/share_fields.h"
#include "broker/mqtt/stream_filter.h"
#include "broker/mqtt/topic.h"
#include "broker/state/model/policy_preview.h"
#include "broker/state/model/sinks.h"
#include "broker/state/model/streams.h"

static bool starts_with(struct bytes text, const char *prefix)
{
    size_t len = strlen(prefix);
    return text.len >= len && memcmp(text.p, prefix, len) == 0;
}

/* `scope` follows SHARE_SETTING in the setting's name. */
static json_t *subscription_json(struct bytes scope)
{
    if (starts_with(scope, "/$queue/")) {
        return json_bytes(bytes_of(scope.p + 1, scope.len - 1));
    }
    struct buf text = {0};
    buf_add_str(&text, "$share");
    buf_add(&text, scope.p, scope.len);
    json_t *name = json_bytes(buf_bytes(&text));
    buf_close(&text);
    return name;
}

/* A PUT declares a group by default. The listed policy of a deleted group must
 * not do that when it is imported. */
static json_t *setting_json(struct bytes subscription, struct bytes words)
{
    json_t *setting = group_words_json(words);
    bool is_only_pause = json_object_size(setting) == 1 &&
                         json_object_get(setting, "paused") != NULL;
    struct topic_filter f;
    if (!is_only_pause && json_object_get(setting, "declared") == NULL &&
        topic_filter_parse(&f, subscription) == 0 && f.group.len > 0) {
        json_object_set_new(setting, "declared", json_false());
    }
    return setting;
}

static json_t *listed(struct request *q, struct bytes scope, struct bytes words)
{
    json_t *row = json_pack("{s:o}", "subscription", subscription_json(scope));
    json_object_set_new(
        row, "setting",
        setting_json(json_get_bytes(row, "subscription"), words));
    return row;
}

void api_policies_list(struct request *q)
{
    settings_page(q, bytes_str(SHARE_SETTING), "like_subscription", NULL,
                  listed);
}

struct effective_job {
    struct job job;
    struct bytes scope; /* points into the request */
    struct buf name;    /* of its setting */
    bool has_draft;
    struct buf draft;
    json_t *answer;
};

static void effective_drop(struct job *j)
{
    struct effective_job *e = (struct effective_job *)j;
    buf_close(&e->name);
    buf_close(&e->draft);
    json_decref(e->answer);
}

static void effective_run(void *owner, struct job *j)
{
    struct effective_job *e = (struct effective_job *)j;
    struct machine *m = replica_machine(owner);
    struct bytes stored = machine_setting(m, buf_bytes(&e->name));
    const struct share_policy p = policy_preview(
        m, e->scope, e->has_draft ? buf_bytes(&e->draft) : stored);
    e->answer = json_pack(
        "{s:o,s:o,s:o,s:b}", "subscription", json_bytes(e->scope), "setting",
        stored.len == 0 ? json_null() : setting_json(e->scope, stored),
        "policy", group_effective_policy_json(&p, true), "queue", p.lasting);
    if (p.lasting && share_is_default(&p, SHARE_LINGER)) {
        json_object_set_new(e->answer, "consumed_linger_s",
                            json_uint(SHARE_QUEUE_LINGER_S));
    }
}

static void effective_done(struct request *q, struct job *j)
{
    request_reply(q, 200, json_incref(((struct effective_job *)j)->answer));
}

void api_policies_get(struct request *q)
{
    char error[256];
    struct bytes draft = query_get(&q->query, "setting");
    struct effective_job e = {.job.drop = effective_drop,
                              .scope = request_parameter(q, 0),
                              .has_draft = draft.p != NULL};
    if (share_setting_name(&e.name, e.scope) != 0) {
        request_error(q, 400, "BAD_REQUEST",
                      "invalid policy scope \"%s\": use $share, $share/NAME, "
                      "$share/NAME/FILTER or $queue/FILTER",
                      PARAMETER_TEXT(q, 0));
    } else if (e.has_draft &&
               share_setting_value(&e.draft, e.scope, draft, error) != 0) {
        request_error(q, 400, "BAD_REQUEST", "%s", error);
    } else {
        job_cluster(q->http, q, mem_dup(&e, sizeof e), effective_run,
                    effective_done);
        return;
    }
    effective_drop(&e.job);
}

void policies_preview(struct request *q, struct bytes words)
{
    struct bytes scope = request_parameter(q, 0);
    struct buf name = {0};
    if (share_setting_name(&name, scope) != 0 ||
        starts_with(scope, "$share/" STREAM_GROUP_PREFIX) ||
        starts_with(scope, "$share/" STREAM_READER_PREFIX)) {
        request_error(q, 400, "BAD_REQUEST",
                      "invalid policy scope \"%s\": use $share, $share/NAME, "
                      "$share/NAME/FILTER or $queue/FILTER, and not the group "
                      "of a stream or of a private reader",
                      PARAMETER_TEXT(q, 0));
    } else {
        definition_preview(q, group_words_json(words), NULL);
    }
    buf_close(&name);
}

bool policies_encode(struct request *q, struct buf *out, struct bytes scope,
                     const json_t *policy)
{
    char error[256];
    struct buf words = {0};
    bool is_valid = false;
    const char *wrong = group_words_of_json(&words, policy);
    if (wrong != NULL) {
        request_error(q, 400, "BAD_REQUEST",
                      "policy field '%s' must be an integer, true, false, or a "
                      "string without spaces",
                      BYTES_TEXT(bytes_str(wrong)));
    } else if (share_setting_value(out, scope, buf_bytes(&words), error) != 0) {
        request_error(q, 400, "BAD_REQUEST", "%s", error);
    } else {
        is_valid = true;
    }
    buf_close(&words);
    return is_valid;
}

/* Answers 400 if false. */
static bool is_removable(struct request *q, const char *name)
{
    if (strcmp(name, "paused") == 0) {
        request_error(q, 400, "BAD_REQUEST",
                      "paused cannot be null; resume the queue instead");
        return false;
    }
    const struct share_policy policy = share_policy_default();
    struct share_field field;
    for (size_t i = 0; share_field_at(&policy, i, &field); i++) {
        if (strcmp(name, field.keyword) == 0) {
            return true;
        }
    }
    request_error(q, 400, "BAD_REQUEST", "unknown policy keyword '%s'",
                  BYTES_TEXT(bytes_str(name)));
    return false;
}

bool policies_merge(struct request *q, struct buf *out, struct bytes stored,
                    bool may_declare)
{
    json_t *policy = group_words_json(stored);
    (void)json_object_del(policy, "paused");
    (void)json_object_update(policy, q->body);
    bool is_valid = true;
    for (void *it = json_object_iter(q->body); is_valid && it != NULL;
         it = json_object_iter_next(q->body, it)) {
        if (json_is_null(json_object_iter_value(it))) {
            (void)json_object_del(policy, json_object_iter_key(it));
            is_valid = is_removable(q, json_object_iter_key(it));
        }
    }
    group_policy_strip_defaults(policy, q->http->status.level);
    /* The scope $share declares nothing. */
    struct bytes scope =
        may_declare ? request_parameter(q, 0) : bytes_str("$share");
    is_valid = is_valid && policies_encode(q, out, scope, policy);
    json_decref(policy);
    return is_valid;
}

struct share_policy policies_parse(struct bytes words)
{
    char error[256];
    struct share_policy policy = share_policy_default();
    (void)share_policy_apply(&policy, words, error);
    return policy;
}

static void warn_of_removed(struct request *q, struct bytes stored,
                            struct bytes words)
{
    json_t *before = group_words_json(stored);
    json_t *after = group_words_json(words);
    struct buf names = {0};
    for (void *it = json_object_iter(before); it != NULL;
         it = json_object_iter_next(before, it)) {
        const char *name = json_object_iter_key(it);
        if (json_object_get(after, name) == NULL &&
            json_object_get(q->body, name) == NULL &&
            strcmp(name, "paused") != 0) {
            buf_printf(&names, "%s%s", names.len > 0 ? ", " : "", name);
        }
    }
    if (names.len > 0) {
        request_warn(q, "this replaces the whole policy, and removes: %.*s",
                     (int)names.len, (const char *)names.data);
    }
    buf_close(&names);
    json_decref(after);
    json_decref(before);
}

static bool changes_key(struct bytes stored, struct bytes words)
{
    const struct share_policy a = policies_parse(stored);
    const struct share_policy b = policies_parse(words);
    return !bytes_equal(a.key, b.key) ||
           (a.strategy == SHARE_HASH_CLIENTID) !=
               (b.strategy == SHARE_HASH_CLIENTID);
}

/* A $queue, a sink and a stream's reader are meant to last. */
static bool is_plain_share(struct bytes scope)
{
    struct topic_filter f;
    return starts_with(scope, "$share/") &&
           !starts_with(scope, "$share/" SINK_GROUP_PREFIX) &&
           topic_filter_parse(&f, scope) == 0 && !stream_is_named_by(f.filter);
}

static void warn_of_declaration(struct request *q, struct bytes stored,
                                struct bytes words)
{
    const struct share_policy policy = policies_parse(words);
    if (policy.declared && !policy.durable &&
        !policies_parse(stored).declared &&
        json_object_get(q->body, "declared") == NULL &&
        is_plain_share(request_parameter(q, 0))) {
        request_warn(q, "this also declares the group, so it never ends, and "
                        "refuses publishers when the disk is full; to set only "
                        "the given keywords, repeat this with declared=false");
    }
}

void policies_warn_of_change(struct request *q, const struct group_row *group,
                             struct bytes stored, struct bytes words)
{
    warn_of_removed(q, stored, words);
    warn_of_declaration(q, stored, words);
    if (group != NULL && group->policy.ordered && group->waiting > 0 &&
        changes_key(stored, words)) {
        request_warn(q,
                     "the key changes while jobs wait (%llu), so they may be "
                     "delivered out of order",
                     (unsigned long long)group->waiting);
    }
}
