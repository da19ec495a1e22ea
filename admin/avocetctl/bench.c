#include "admin/avocetctl/bench.h"

#include "admin/avocetctl/mqtt.h"
#include "base/clock.h"
#include "base/mem.h"
#include "base/address.h"
#include "base/rand.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define PAYLOAD_SIZE 100u
#define FLOOD_US     UINT64_C(800000) /* of messages in batches */
#define SINGLE_US    UINT64_C(500000) /* of one after the other */
#define SINGLES_MAX  2000u

/* One line of the table. */
struct course {
    const char *name;
    uint8_t qos;
    bool stored; /* the receiver's session is kept: quorum and disk have part */
};
static const struct course courses[] = {
    {"QoS 0", 0, false},
    {"QoS 1", 1, false},
    {"QoS 2", 2, false},
    {"QoS 1, stored", 1, true},
};

struct bench {
    struct client_options from, to;
    char id[32], receiver_id[40], topic[64];
    char error[SOCKET_ERROR_SIZE];
};

/* ---- where to */

/* HOST:PORT, with TLS behind mqtts:// */
static bool take_address(const char *text, struct node_address *out)
{
    static const char secure[] = "mqtts://";
    out->tls = strncmp(text, secure, sizeof secure - 1) == 0;
    text += out->tls ? sizeof secure - 1 : 0;
    struct host_port at;
    if (!address_parse(bytes_str(text), &at) || at.host[0] == '\0' ||
        strlen(at.host) >= sizeof out->host) {
        return false;
    }
    memcpy(out->host, at.host, strlen(at.host) + 1);
    (void)snprintf(out->port, sizeof out->port, "%u", (unsigned)at.port);
    return true;
}

/* The host of the URL, and the node's first listener without WebSocket. */
static int ask_address(const struct control *c, struct node_address *out)
{
    struct api_reply r;
    struct node_address api = {0};
    size_t i;
    const json_t *row;
    int rc = control_call(c, "GET", "/listeners", NULL, &r);
    (void)api_address(c->api.url, &api); /* the call had one */
    json_array_foreach(r.body, i, row)
    {
        const char *type = json_string_value(json_object_get(row, "type"));
        const char *bind = json_string_value(json_object_get(row, "bind"));
        struct host_port at;
        if (out->port[0] != '\0' || !address_parse(bytes_str(bind), &at) ||
            at.port == 0 ||
            (strcmp(type, "tcp") != 0 && strcmp(type, "ssl") != 0)) {
            continue;
        }
        out->tls = strcmp(type, "ssl") == 0;
        (void)snprintf(out->port, sizeof out->port, "%u", (unsigned)at.port);
        memcpy(out->host, api.host, sizeof out->host);
    }
    api_reply_close(&r);
    if (rc == DONE && out->port[0] == '\0') {
        fputs("avocetctl: the node has no TCP or TLS listener; specify "
              "HOST:PORT\n",
              stderr);
        rc = FAILED;
    }
    return rc;
}

/* ---- measuring */

static int compare(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

static double in_ms(uint64_t us)
{
    return (double)us / 1000;
}

/* One batch there and back; false: something of it did not come. */
static bool carry(struct client *from, struct client *to, const char *topic,
                  uint8_t qos, unsigned n)
{
    static const uint8_t payload[PAYLOAD_SIZE];
    return client_publish(from, topic, bytes_of(payload, sizeof payload), qos,
                          n) &&
           client_receive(to, qos, n);
}

/* The line's numbers; NULL: messages were lost. */
static json_t *measure(const struct course *course, struct client *from,
                       struct client *to, const char *topic)
{
    uint64_t *took = mem_zalloc(SINGLES_MAX, sizeof *took);
    uint64_t begun = clock_mono_us();
    unsigned carried = 0;
    size_t n = 0;
    bool good = true;
    while (good && clock_mono_us() - begun < FLOOD_US) {
        good = carry(from, to, topic, course->qos, CLIENT_BATCH);
        carried += CLIENT_BATCH;
    }
    uint64_t flood = clock_mono_us() - begun;
    begun = clock_mono_us();
    while (good && n < SINGLES_MAX && clock_mono_us() - begun < SINGLE_US) {
        uint64_t sent = clock_mono_us();
        good = carry(from, to, topic, course->qos, 1);
        took[n++] = clock_mono_us() - sent;
    }
    json_t *row = NULL;
    if (good) {
        qsort(took, n, sizeof *took, compare);
        row =
            json_pack("{s:s,s:I,s:I,s:f,s:f,s:f}", "course", course->name,
                      "messages", (json_int_t)carried + (json_int_t)n, "rate",
                      (json_int_t)(carried * UINT64_C(1000000) / flood),
                      "median_ms", in_ms(took[n / 2]), "p99_ms",
                      in_ms(took[n * 99 / 100]), "max_ms", in_ms(took[n - 1]));
    }
    mem_free(took);
    return row;
}

/* ---- a course: two clients, who leave nothing behind */

static void forget_session(struct bench *b)
{
    struct client_options opt = b->to;
    opt.clean = true;
    client_close(client_open(&opt, b->error));
}

static json_t *run_course(struct bench *b, const struct course *course)
{
    b->to.clean = !course->stored;
    struct client *from = client_open(&b->from, b->error);
    struct client *to = from == NULL ? NULL : client_open(&b->to, b->error);
    json_t *row = NULL;
    if (to != NULL && !client_subscribe(to, b->topic, course->qos)) {
        (void)snprintf(b->error, sizeof b->error,
                       "the subscription to %s was rejected", b->topic);
    } else if (to != NULL) {
        (void)snprintf(b->error, sizeof b->error,
                       "%s: messages published to %s did not arrive",
                       course->name, b->topic);
        row = measure(course, from, to, b->topic);
    }
    client_close(from);
    client_close(to);
    if (course->stored && to != NULL) {
        forget_session(b);
    }
    return row;
}

static int run_all(const struct control *c, struct bench *b)
{
    static const struct column columns[] = {
        {"TEST", "course"},     {"MESSAGES", "messages"},
        {"MSG/S", "rate"},      {"P50 (ms)", "median_ms"},
        {"P99 (ms)", "p99_ms"}, {"MAX (ms)", "max_ms"}};
    json_t *rows = json_array();
    int rc = DONE;
    for (size_t i = 0; i < COUNT(courses) && rc == DONE; i++) {
        json_t *row = run_course(b, &courses[i]);
        rc = row == NULL ? FAILED : DONE;
        if (row != NULL) {
            json_array_append_new(rows, row);
        }
    }
    if (json_array_size(rows) > 0) {
        control_print_rows(c, rows, columns, COUNT(columns));
    }
    if (rc != DONE) {
        fprintf(stderr, "avocetctl: %s\n", b->error);
    }
    json_decref(rows);
    return rc;
}

int bench_run(const struct control *c)
{
    struct bench b = {0};
    struct word user = {0};
    int count = c->count;
    if (count > 0 && word_split(c->words[count - 1], &user)) {
        count--;
    }
    if (count > 2 ||
        (user.value != NULL && !bytes_equal_str(user.name, "username")) ||
        (count > 0 && !take_address(c->words[0], &b.from.to)) ||
        (count > 1 && !take_address(c->words[1], &b.to.to))) {
        return control_usage("expected up to two addresses (HOST:PORT), "
                             "optionally followed by username=NAME");
    }
    int rc = count > 0 ? DONE : ask_address(c, &b.from.to);
    if (rc != DONE) {
        return rc;
    }
    uint64_t random = 0;
    rand_secret(&random, sizeof random);
    (void)snprintf(b.id, sizeof b.id, "avocetctl-%016llx",
                   (unsigned long long)random);
    (void)snprintf(b.receiver_id, sizeof b.receiver_id, "%s-to", b.id);
    (void)snprintf(b.topic, sizeof b.topic, "avocetctl/bench/%016llx",
                   (unsigned long long)random);
    b.from.id = b.id;
    b.from.clean = true;
    b.from.cafile = c->api.cafile;
    b.from.username = user.value;
    b.from.password = getenv("AVOCET_MQTT_PASSWORD");
    struct node_address to = count > 1 ? b.to.to : b.from.to;
    b.to = b.from;
    b.to.id = b.receiver_id;
    b.to.to = to;
    return run_all(c, &b);
}
