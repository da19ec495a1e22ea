#include "admin/avocetctl/top.h"

#include "admin/avocetctl/alarms.h"
#include "base/mem.h"

#include <time.h>
#include <unistd.h>

#define EVERY_S       2
#define CLIENTS_SHOWN "15"
#define TO_CLEAR      "\033[H\033[2J"

/* What is asked for a screen: each answer under its name. */
static int ask_all(const struct control *c, json_t *screen)
{
    const char *const paths[][2] = {
        {"now", "/monitor_current"},
        {"nodes", "/nodes"},
        {"alarms", c->json ? "/alarms" : "/alarms?merged=true"},
        {"clients", "/slow_subscriptions?limit=" CLIENTS_SHOWN}};
    int rc = DONE;
    for (size_t i = 0; i < COUNT(paths) && rc == DONE; i++) {
        struct api_reply r;
        rc = control_call(c, "GET", paths[i][1], NULL, &r);
        if (rc == DONE) {
            json_t *rows = json_object_get(r.body, "data");
            json_object_set(screen, paths[i][0], rows != NULL ? rows : r.body);
        }
        api_reply_close(&r);
    }
    return rc;
}

static long long number(const json_t *o, const char *name)
{
    return (long long)json_integer_value(json_object_get(o, name));
}

static void print_part(const json_t *rows, const struct column *columns,
                       size_t count)
{
    if (json_array_size(rows) > 0) {
        putchar('\n');
        table_print(stdout, rows, columns, count);
    }
}

static void print_screen(const json_t *screen)
{
    static const struct column nodes[] = {
        {"NODE", "node"},          {"STATUS", "node_status"},
        {"ROLE", "raft_role"},     {"CONNECTIONS", "connections"},
        {"MEMORY", "memory_used"}, {"LOAD1", "load1"},
        {"UPTIME", "uptime"}};
    static const struct column clients[] = {
        {"SLOW CLIENT", "clientid"}, {"NODE", "node"},
        {"QUEUED", "mqueue_len"},    {"IN FLIGHT", "inflight_cnt"},
        {"OLDEST", "timespan"},      {"SILENT", "silent_ms"},
        {"TOPIC", "topic"}};
    const json_t *now = json_object_get(screen, "now");
    printf("%lld clients, %lld sessions, %lld subscriptions; "
           "messages per second: %lld received, %lld sent, %lld dropped\n",
           number(now, "live_connections"), number(now, "cluster_sessions"),
           number(now, "subscriptions"), number(now, "received_msg_rate"),
           number(now, "sent_msg_rate"), number(now, "dropped_msg_rate"));
    print_part(json_object_get(screen, "nodes"), nodes, COUNT(nodes));
    if (json_array_size(json_object_get(screen, "alarms")) > 0) {
        putchar('\n');
        alarms_print(json_object_get(screen, "alarms"), false);
    }
    print_part(json_object_get(screen, "clients"), clients, COUNT(clients));
    (void)fflush(stdout);
}

int top_show(const struct control *c)
{
    const struct timespec pause = {.tv_sec = EVERY_S};
    for (;;) {
        json_t *screen = json_object();
        int rc = ask_all(c, screen);
        if (rc == DONE && c->json) {
            control_print_json(screen);
        } else if (rc == DONE) {
            (void)fputs(!c->once && isatty(STDOUT_FILENO) ? TO_CLEAR : "",
                        stdout);
            print_screen(screen);
        }
        json_decref(screen);
        if (rc != DONE || c->once) {
            return rc;
        }
        (void)nanosleep(&pause, NULL);
    }
}
