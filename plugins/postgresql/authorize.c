/* Authorization: loads all rules of a client with acl_query when they are first
 * needed. Workers evaluate cached rules themselves. */
#include "base/clock.h"
#include "base/mem.h"
#include "plugins/api/delivery_rules.h"
#include "plugins/postgresql/instance.h"

#include <stdatomic.h>
#include <string.h>

#define RULES_MAX 1000u
/* Of a name in a log line. */
#define NAME_SHOWN_MAX 64u

/* Global, because each listener may have an instance, and the API calls only
 * the first. */
static _Atomic uint64_t cache_generation;

struct rule_load {
    struct query_request query;
    struct sql_instance *instance;
    uint64_t request;
    struct rule_cache_time started;
    /* The texts of these and of `query` follow the struct. */
    struct avocet_act act;
    struct rights_names names;
};

void sql_invalidate_rules(void)
{
    atomic_fetch_add(&cache_generation, 1);
}

static struct rule_cache_time cache_time(void)
{
    return (struct rule_cache_time){clock_mono_ms(),
                                    atomic_load(&cache_generation)};
}

static int shown_len(size_t len)
{
    return (int)(len < NAME_SHOWN_MAX ? len : NAME_SHOWN_MAX);
}

/* `found` is the output of rule_set_judge(), which this closes. Returns the
 * answer, or AVOCET_LATER if it has answered with delivery rules. */
static int conclude(const struct sql_instance *instance,
                    const struct avocet_act *act, uint64_t request, int result,
                    struct buf *found)
{
    if (found->len > 0 && act->action == DELIVERY_RULES_ACTION) {
        const struct avocet_result rules = {
            .struct_size = sizeof rules,
            .data = {.data = (const char *)found->data, .size = found->len}};
        instance->host->answer(instance->host, request, AVOCET_ALLOW, &rules);
        result = AVOCET_LATER;
    } else if (found->len > 0 && instance->strict_deny) {
        result = AVOCET_DENY;
    }
    buf_close(found);
    return result;
}

/* AVOCET_LATER: the rules are not cached. */
static int judge_cached(struct sql_instance *instance, struct bytes key,
                        const struct avocet_act *act,
                        const struct rights_names *names, struct buf *found)
{
    int result = rule_cache_judge(&instance->cache, key, cache_time(), act,
                                  names, found);
    if (result != AVOCET_LATER) {
        sql_count(instance, SQL_METRIC_CACHED);
    }
    return result;
}

/* Frees the load, and closes `found`. */
static void answer(struct rule_load *load, int result, struct buf *found)
{
    const struct avocet_host *host = load->instance->host;
    result = conclude(load->instance, &load->act, load->request, result, found);
    if (result != AVOCET_LATER) {
        host->answer(host, load->request, result, NULL);
    }
    mem_free(load);
}

/* An earlier request in the queue may have loaded the same rules. */
static bool begin(struct query_request *query)
{
    struct rule_load *load = container_of(query, struct rule_load, query);
    struct buf found = {0};
    int result = judge_cached(load->instance, query->values, &load->act,
                              &load->names, &found);
    if (result != AVOCET_LATER) {
        answer(load, result, &found);
        return false;
    }
    load->started = cache_time();
    sql_count(load->instance, SQL_METRIC_QUERIES);
    return true;
}

static void report_incomplete(const struct rule_load *load, const char *cause)
{
    struct bytes name = load->names.username;
    sql_report(load->instance, SQL_METRIC_INVALID,
               "acl_query returned unusable rules for user '%.*s', so requests "
               "that no earlier rule allows are denied: %s",
               shown_len(name.len), (const char *)name.p, cause);
}

/* The plugin sees a shared subscription only without its prefix. */
static void report_group_deny(const struct rule_load *load, struct bytes set)
{
    struct bytes name = load->names.username;
    struct reader in;
    struct right rule;
    bool valid = rights_open(&in, bytes_of(set.p + 1, set.len - 1));
    while (valid && rights_next(&in, &rule)) {
        if (rights_is_group_deny(&rule)) {
            sql_report(load->instance, SQL_METRIC_UNENFORCED,
                       "the deny rule for '%.*s' of user '%.*s' has no effect: "
                       "put a rule with $queue/ or $share/ into the user "
                       "database",
                       shown_len(rule.filter.len), (const char *)rule.filter.p,
                       shown_len(name.len),
                       name.len > 0 ? (const char *)name.p : "");
            return;
        }
    }
}

static void done(struct query_request *query, const struct query_result *result)
{
    struct rule_load *load = container_of(query, struct rule_load, query);
    struct sql_instance *instance = load->instance;
    struct buf found = {0};
    bool invalid = result->status == QUERY_INVALID_VALUE;
    if (result->status != QUERY_OK && !invalid) {
        answer(load, sql_report_failure(instance, "acl_query", result), &found);
        return;
    }
    char error[ERROR_LINE_SIZE];
    struct buf set = {0};
    if (rule_set_read(&set, result->rows, invalid || result->truncated,
                      error) != 0) {
        report_incomplete(load, error);
    } else if (result->truncated) {
        (void)error_line(error, "more than %u rules or %u bytes", RULES_MAX,
                         SQL_RESULT_BYTES_MAX);
        report_incomplete(load, error);
    } else if (invalid) {
        report_incomplete(load, result->error);
    }
    report_group_deny(load, buf_bytes(&set));
    rule_cache_put(&instance->cache, query->values, buf_bytes(&set),
                   load->started);
    int decision =
        rule_set_judge(buf_bytes(&set), &load->act, &load->names, &found);
    answer(load, decision, &found);
    buf_close(&set);
}

static struct bytes copy_to(uint8_t **cursor, struct bytes text)
{
    struct bytes copy = bytes_of(*cursor, text.len);
    *cursor = bytes_put(*cursor, text);
    return copy;
}

static int load_rules(struct sql_instance *instance, struct bytes values,
                      const struct avocet_act *act,
                      const struct rights_names *names, uint64_t request)
{
    struct rule_load *load = mem_zalloc(
        1, sizeof *load + values.len + act->topic.size + names->client_id.len +
               names->username.len + names->address.len);
    uint8_t *cursor = (uint8_t *)(load + 1);
    load->instance = instance;
    load->request = request;
    memcpy(&load->act, act, offsetof(struct avocet_act, flags));
    load->act.topic.data =
        (const char *)copy_to(&cursor, sql_bytes(act->topic)).p;
    load->names.client_id = copy_to(&cursor, names->client_id);
    load->names.username = copy_to(&cursor, names->username);
    load->names.address = copy_to(&cursor, names->address);
    load->query = (struct query_request){
        .queue = (act->flags & AVOCET_ACT_BACKGROUND) != 0
                     ? QUERY_QUEUE_BACKGROUND
                     : QUERY_QUEUE_RULES,
        .query = &instance->acl_query,
        .values = copy_to(&cursor, values),
        .limits = {.rows = RULES_MAX, .bytes = SQL_RESULT_BYTES_MAX},
        .begin = begin,
        .done = done};
    int result = sql_submit(instance, &load->query);
    if (result != AVOCET_LATER) {
        mem_free(load);
    }
    return result;
}

int sql_authorize(void *state, const struct avocet_client *client,
                  const struct avocet_act *act, uint64_t request)
{
    struct sql_instance *instance = state;
    if (instance->superusers &&
        bytes_equal_str(sql_bytes(client->grant), instance->superuser_grant)) {
        return AVOCET_ALLOW;
    }
    if (instance->acl_query.sql == NULL || act->action == AVOCET_DELIVER) {
        return AVOCET_IGNORE;
    }
    const struct rights_names names = {.client_id =
                                           sql_bytes(client->client_id),
                                       .username = sql_bytes(client->username),
                                       .address = sql_bytes(client->address)};
    struct buf values = {0};
    struct buf found = {0};
    int result =
        sql_encode_client(&instance->acl_query, client, &values)
            ? judge_cached(instance, buf_bytes(&values), act, &names, &found)
            : AVOCET_DENY;
    if (result != AVOCET_LATER) {
        result = conclude(instance, act, request, result, &found);
    } else {
        result = request == 0 ? AVOCET_DENY
                              : load_rules(instance, buf_bytes(&values), act,
                                           &names, request);
    }
    buf_close(&values);
    return result;
}
