#include "admin/avocetctl/operate.h"

#include "admin/avocetctl/values.h"
#include "base/mem.h"

#include <string.h>
#include <time.h>
#include <unistd.h>

#define PROGRESS_MS  500
#define LEAVE_MS     15000 /* the leader gives up long before */
#define SILENCES_MAX 20    /* answers in a row without word of a node */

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
int listeners_list(const struct control *c)
{
    static const struct column columns[] = {
        {"LISTENER", "id"},           {"ADDRESS", "bind"},
        {"RUNNING", "running"},       {"CONNECTIONS", "current_connections"},
        {"LIMIT", "max_connections"}, {"SOURCE", "source"}};
    struct api_reply r;
    size_t i;
    json_t *row;
    int rc = control_call(c, "GET", "/listeners", NULL, &r);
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
    json_t *body = values_object(c->words + 2, c->count - 2, "max_connections");
    if (body == NULL ||
        !values_number(body, "max_connections", "max_connections")) {
        json_decref(body);
        return USAGE;
    }
    json_object_set_new(
        body, "type", json_stringn(c->words[0], (size_t)(colon - c->words[0])));
    json_object_set_new(body, "name", json_string(colon + 1));
    json_object_set_new(body, "bind", json_string(c->words[1]));
    return control_change(c, "POST", "/listeners", body);
}

int listeners_remove(const struct control *c)
{
    return control_call_named(c, "DELETE", "/listeners/", "");
}

int listeners_start(const struct control *c)
{
    return control_call_named(c, "POST", "/listeners/", "/start");
}

int listeners_stop(const struct control *c)
{
    return control_call_named(c, "POST", "/listeners/", "/stop");
}

/* ---- a node that joins or leaves */
static const json_t *find_member(const json_t *cluster, json_int_t id)
{
    size_t i;
    const json_t *row;
    json_array_foreach(json_object_get(cluster, "members"), i, row)
    {
        if (json_integer_value(json_object_get(row, "id")) == id) {
            return row;
        }
    }
    return NULL;
}

int join_follow(const struct control *c, json_int_t id)
{
    const struct timespec pause = {.tv_nsec = PROGRESS_MS * 1000000L};
    while (isatty(STDERR_FILENO) == 1 && !c->once && !c->json) {
        struct api_reply r;
        int rc = control_call(c, "GET", "/cluster", NULL, &r);
        const json_t *row = find_member(r.body, id);
        bool over = rc != DONE || json_is_true(json_object_get(row, "voter"));
        /* The leader knows how much it has. */
        const json_t *has = json_object_get(row, "match_index");
        const json_t *all = json_object_get(r.body, "last_index");
        if (!over && has != NULL) {
            fprintf(stderr, "\rlog entry %lld of %lld   ",
                    (long long)json_integer_value(has),
                    (long long)json_integer_value(all));
        }
        api_reply_close(&r);
        if (over) {
            fputs("\n", stderr);
            puts(rc == DONE ? "the node has caught up and is now a voter" : "");
            return rc;
        }
        (void)nanosleep(&pause, NULL);
    }
    return DONE;
}

/* The change that takes it out is seen in the log before it is committed, and
 * may yet be undone. `end`: of the log when it was seen; 0: not yet. */
static bool has_left(const json_t *cluster, json_int_t id, json_int_t *end)
{
    if (json_integer_value(json_object_get(cluster, "self_id")) == id) {
        return json_is_true(json_object_get(cluster, "removed"));
    }
    if (find_member(cluster, id) != NULL) {
        *end = 0;
        return false;
    }
    if (*end == 0) {
        *end = json_integer_value(json_object_get(cluster, "last_index"));
    }
    return json_integer_value(json_object_get(cluster, "commit_index")) >= *end;
}

int leave_follow(const struct control *c, json_int_t id)
{
    const struct timespec pause = {.tv_nsec = PROGRESS_MS * 1000000L};
    json_int_t end = 0;
    if (c->once) {
        return DONE;
    }
    for (int ms = 0; ms < LEAVE_MS; ms += PROGRESS_MS) {
        struct api_reply r;
        int rc = control_call(c, "GET", "/cluster", NULL, &r);
        bool left = rc == DONE && has_left(r.body, id, &end);
        api_reply_close(&r);
        if (left && !c->json) {
            puts("the node has left the cluster; you can stop it now");
        }
        if (left || rc != DONE) {
            return rc;
        }
        (void)nanosleep(&pause, NULL);
    }
    fprintf(stderr,
            "avocetctl: node %lld is still a member: the other nodes must "
            "form a quorum without it; check them and try again\n",
            (long long)id);
    return FAILED;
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

int evacuation_start(const struct control *c)
{
    json_t *words =
        values_object(c->words + 1, c->count - 1, "rate redirect_to");
    if (words == NULL || !values_number(words, "rate", "conn_evict_rate")) {
        json_decref(words);
        return USAGE;
    }
    char *path =
        control_path("/load_rebalance/", c->words[0], "/evacuation/start");
    struct api_reply r;
    int rc = control_call(c, "POST", path, words, &r);
    if (rc == DONE && c->json) {
        control_print_json(r.body);
    } else if (rc == DONE && c->once) {
        puts("started");
    }
    api_reply_close(&r);
    mem_free(path);
    return rc == DONE && !c->once && !c->json ? follow(c, c->words[0]) : rc;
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
