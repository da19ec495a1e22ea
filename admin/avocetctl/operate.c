#include "admin/avocetctl/operate.h"

#include "admin/avocetctl/values.h"
#include "admin/json/text.h"
#include "base/mem.h"

#include <string.h>
#include <time.h>
#include <unistd.h>

#define PROGRESS_MS  500
#define SILENCES_MAX 20 /* answers in a row without word of a node */

/* ---- options */
static const struct column config_columns[] = {
    {"OPTION", "name"},       {"VALUE", "value"}, {"SOURCE", "source"},
    {"CHANGED BY", "change"}, {"FILE", "file"},   {"LINE", "line"}};

int config_get(const struct control *c)
{
    if (c->count == 0) {
        return control_get_rows(c, "/configs", config_columns,
                                COUNT(config_columns));
    }
    char *path = control_path("/configs/", c->words[0], "");
    int rc = control_get_object(c, path);
    mem_free(path);
    return rc;
}

int config_set(const struct control *c)
{
    json_t *body = values_object(c->words, c->count, NULL);
    struct api_reply r;
    if (body == NULL) {
        return USAGE;
    }
    int rc = control_call(c, "PUT", "/configs", body, &r);
    if (rc == DONE) {
        control_print_rows(c, r.body, config_columns, COUNT(config_columns));
    }
    api_reply_close(&r);
    return rc;
}

int config_reset(const struct control *c)
{
    return control_call_named(c, "POST", "/configs_reset/", "");
}

/* ---- listeners */

/* Moves the argument node=NODE, if any, from `values` into the query. */
static char *path_on_node(const char *path, json_t *values)
{
    const char *node = json_string_value(json_object_get(values, "node"));
    char *query = node != NULL ? control_path("?node=", node, "") : NULL;
    char *whole = mem_printf("%s%s", path, query != NULL ? query : "");
    mem_free(query);
    (void)json_object_del(values, "node");
    return whole;
}

static int change_listener(const struct control *c, const char *method,
                           const char *action)
{
    json_t *values = values_object(c->words + 1, c->count - 1, "node");
    if (values == NULL) {
        return USAGE;
    }
    char *listener = control_path("/listeners/", c->words[0], action);
    char *path = path_on_node(listener, values);
    int rc = control_change(c, method, path, NULL);
    mem_free(path);
    mem_free(listener);
    json_decref(values);
    return rc;
}

int listeners_list(const struct control *c)
{
    static const struct column columns[] = {
        {"LISTENER", "id"},           {"ADDRESS", "bind"},
        {"RUNNING", "running"},       {"CONNECTIONS", "current_connections"},
        {"LIMIT", "max_connections"}, {"SOURCE", "source"},
        {"NODE", "node"}};
    struct api_reply r;
    size_t i;
    json_t *row;
    json_t *values = values_object(c->words, c->count, "node");
    if (values == NULL) {
        return USAGE;
    }
    char *path = path_on_node("/listeners", values);
    int rc = control_call(c, "GET", path, NULL, &r);
    mem_free(path);
    json_decref(values);
    json_array_foreach(c->json ? NULL : r.body, i, row)
    {
        (void)json_object_update(row, json_object_get(row, "status"));
    }
    if (rc == DONE) {
        control_print_rows(c, r.body, columns, COUNT(columns));
    }
    api_reply_close(&r);
    return rc;
}

int listeners_add(const struct control *c)
{
    const char *colon = strchr(c->words[0], ':');
    if (colon == NULL) {
        return control_usage("invalid listener '%s'; use TYPE:NAME, where TYPE "
                             "is tcp, ssl, ws or wss",
                             c->words[0]);
    }
    json_t *body = values_object(c->words + 2, c->count - 2, "max_connections node");
    if (body == NULL ||
        !values_number(body, "max_connections", "max_connections")) {
        json_decref(body);
        return USAGE;
    }
    json_object_set_new(
        body, "type", json_stringn(c->words[0], (size_t)(colon - c->words[0])));
    json_object_set_new(body, "name", json_string(colon + 1));
    json_object_set_new(body, "bind", json_string(c->words[1]));
    char *path = path_on_node("/listeners", body);
    int rc = control_change(c, "POST", path, body);
    mem_free(path);
    return rc;
}

int listeners_remove(const struct control *c)
{
    return change_listener(c, "DELETE", "");
}

int listeners_start(const struct control *c)
{
    return change_listener(c, "POST", "/start");
}

int listeners_stop(const struct control *c)
{
    return change_listener(c, "POST", "/stop");
}

/* ---- evacuation */
static const json_t *find_node(const json_t *all, const char *node)
{
    size_t i;
    const json_t *row;
    json_array_foreach(json_object_get(all, "evacuations"), i, row)
    {
        if (strcmp(json_string_value(json_object_get(row, "node")), node) ==
            0) {
            return row;
        }
    }
    return NULL;
}

static bool is_silent(const json_t *all, const char *node)
{
    size_t i;
    const json_t *name;
    json_array_foreach(json_object_get(all, "unanswered"), i, name)
    {
        if (bytes_equal_str(bytes_str(json_string_value(name)), node)) {
            return true;
        }
    }
    return false;
}

static long long number(const json_t *row, const char *name)
{
    const json_t *stats = json_object_get(row, "stats");
    return (long long)json_integer_value(json_object_get(stats, name));
}

/* Until nobody is left. */
static int follow(const struct control *c, const char *node)
{
    const struct timespec pause = {.tv_nsec = PROGRESS_MS * 1000000L};
    bool shows = isatty(STDERR_FILENO) == 1;
    int silences = 0;
    while (silences < SILENCES_MAX) {
        struct api_reply r;
        int rc =
            control_call(c, "GET", "/load_rebalance/global_status", NULL, &r);
        const json_t *row = find_node(r.body, node);
        const char *state = json_string_value(json_object_get(row, "state"));
        silences = is_silent(r.body, node) ? silences + 1 : 0;
        bool over =
            state == NULL ? silences == 0 : strcmp(state, "prohibiting") == 0;
        if (shows && row != NULL) {
            fprintf(stderr, "\r%lld of %lld clients remaining   ",
                    number(row, "current_connected"),
                    number(row, "initial_connected"));
        }
        if (rc == DONE && over) {
            fputs(shows ? "\n" : "", stderr);
            rc = row == NULL ? FAILED : DONE;
            puts(row == NULL ? "the evacuation was stopped"
                             : "no clients remain; the node can be stopped");
            api_reply_close(&r);
            return rc;
        }
        api_reply_close(&r);
        if (rc != DONE) {
            return rc;
        }
        (void)nanosleep(&pause, NULL);
    }
    fprintf(stderr,
            "%savocetctl: %s is not responding; if it is running, "
            "its evacuation continues\n",
            shows ? "\n" : "", node);
    return UNREACHABLE;
}

/* The first word may be an ID, but the status lists nodes by name. */
static int find_name(const struct control *c, char **name)
{
    uint64_t id = 0;
    if (!text_number(bytes_str(c->words[0]), &id)) {
        *name = mem_strdup(c->words[0]);
        return DONE;
    }
    struct api_reply r;
    int rc = control_call(c, "GET", "/cluster", NULL, &r);
    if (rc == DONE) {
        const char *found = json_string_value(
            json_object_get(control_find_member(r.body, c->words[0]), "node"));
        *name = found != NULL ? mem_strdup(found) : NULL;
        rc = found != NULL ? DONE : FAILED;
    }
    api_reply_close(&r);
    return rc;
}

int evacuation_start(const struct control *c)
{
    json_t *words =
        values_object(c->words + 1, c->count - 1, "rate redirect_to");
    if (words == NULL || !values_number(words, "rate", "conn_evict_rate")) {
        json_decref(words);
        return USAGE;
    }
    char *name = NULL;
    int rc = find_name(c, &name);
    if (rc != DONE) {
        json_decref(words);
        return rc;
    }
    char *path =
        control_path("/load_rebalance/", c->words[0], "/evacuation/start");
    struct api_reply r;
    rc = control_call(c, "POST", path, words, &r);
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE && c->once) {
        puts("started");
    }
    api_reply_close(&r);
    mem_free(path);
    rc = rc == DONE && !c->once && !c->json ? follow(c, name) : rc;
    mem_free(name);
    return rc;
}

int evacuation_status(const struct control *c)
{
    static const struct column columns[] = {
        {"NODE", "node"},
        {"STATE", "state"},
        {"RATE", "connection_eviction_rate"},
        {"CLIENTS", "current_connected"},
        {"INITIAL", "initial_connected"}};
    struct api_reply r;
    size_t i;
    json_t *row;
    int rc = control_call(c, "GET", "/load_rebalance/global_status", NULL, &r);
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE) {
        json_t *rows = json_object_get(r.body, "evacuations");
        json_array_foreach(rows, i, row)
        {
            (void)json_object_update(row, json_object_get(row, "stats"));
        }
        table_print(stdout, rows, columns, COUNT(columns));
    }
    api_reply_close(&r);
    return rc;
}

int evacuation_stop(const struct control *c)
{
    return control_call_named(c, "POST", "/load_rebalance/",
                              "/evacuation/stop");
}
