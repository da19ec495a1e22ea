/* Sends one request for each of many keys to nodes on loopback, and checks each
 * response. keyload.py prepares the requests and explains the options.
 *
 * A request is a template of raw bytes, in which these markers are replaced:
 *
 *   KKKKKKKK        the key, a number
 *   TTTTTTTTTT      a UNIX time in seconds, which rises with the key
 *   ~~              an MQTT packet id
 *
 * It prints one JSON object. A failed connection ends it with status 1. */
#include <arpa/inet.h>
#include <err.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#define KEY_MARKER   "KKKKKKKK"
#define TIME_MARKER  "TTTTTTTTTT"
#define ID_MARKER    "~~"
#define MARKED_BYTES 1024U /* markers lie within these of a template */
#define LOGINS_MAX   500u  /* at a time; a node bounds its pending logins */
#define WINDOW_MAX   100U
#define INPUT_BYTES  8192U
#define OUTPUT_BYTES 65536U
#define SILENCE_MS   60000
#define EVENTS       256

struct text {
    char *p;
    size_t len;
};

struct options {
    struct text hello, request, keys; /* hello: CONNECT; none: HTTP */
    uint64_t connections, window, rate, time_s, keys_per_s;
    bool tls;
};

struct connection {
    BIO *stream;
    uint64_t sent, answered;
    uint64_t sent_us[WINDOW_MAX];
    size_t len;
    char input[INPUT_BYTES + 1];
};

struct load {
    struct options opt;
    struct connection *connections;
    int epoll;
    char *output;
    uint64_t count, sent, answered, refused, start_us;
    unsigned refusal; /* the last HTTP status or MQTT reason code */
    uint32_t *latency_us;
};

static uint64_t now_us(void)
{
    struct timespec t;
    (void)clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

static void *allocate(size_t count, size_t size)
{
    void *p = calloc(count + 1, size);
    if (p == NULL) {
        err(1, "calloc");
    }
    return p;
}

static struct text read_file(const char *path)
{
    struct stat st;
    FILE *file = fopen(path, "rbe");
    if (file == NULL || fstat(fileno(file), &st) != 0) {
        err(1, "%s", path);
    }
    struct text text = {.p = allocate((size_t)st.st_size, 1)};
    text.len = fread(text.p, 1, (size_t)st.st_size, file);
    (void)fclose(file);
    return text;
}

/* ---- requests */

static char *find_marker(struct text text, const char *marker)
{
    return memmem(text.p, text.len < MARKED_BYTES ? text.len : MARKED_BYTES,
                  marker, strlen(marker));
}

static void replace(struct text text, const char *marker, uint64_t number)
{
    char *at = NULL;
    while ((at = find_marker(text, marker)) != NULL) {
        uint64_t rest = number;
        for (size_t i = strlen(marker); i-- > 0; rest /= 10) {
            at[i] = (char)('0' + rest % 10);
        }
    }
}

static void write_all(struct connection *c, const char *p, size_t len)
{
    for (size_t done = 0, n = 0; done < len; done += n) {
        if (BIO_write_ex(c->stream, p + done, len - done, &n) != 1) {
            errx(1, "a node closed a connection");
        }
    }
}

static void render(struct load *l, struct connection *c, struct text out)
{
    uint32_t key = 0;
    memcpy(&key, l->opt.keys.p + l->sent * sizeof key, sizeof key);
    memcpy(out.p, l->opt.request.p, out.len);
    replace(out, KEY_MARKER, key);
    replace(out, TIME_MARKER, l->opt.time_s + key / l->opt.keys_per_s);
    char *id = l->opt.hello.len > 0 ? find_marker(out, ID_MARKER) : NULL;
    if (id != NULL) {
        memcpy(id, &(uint16_t){htons((uint16_t)(1 + c->sent % UINT16_MAX))}, 2);
    }
}

/* At a fixed rate, latency counts from when a request was due. */
static void fill_window(struct load *l, struct connection *c)
{
    uint64_t now = now_us();
    size_t len = 0;
    while (l->sent < l->count && c->sent - c->answered < l->opt.window &&
           len < OUTPUT_BYTES) {
        uint64_t due_us = l->opt.rate == 0
                              ? now
                              : l->start_us + l->sent * 1000000 / l->opt.rate;
        if (due_us > now) {
            break;
        }
        render(l, c, (struct text){l->output + len, l->opt.request.len});
        len += l->opt.request.len;
        c->sent_us[c->sent++ % WINDOW_MAX] = due_us;
        l->sent++;
    }
    write_all(c, l->output, len);
}

/* ---- responses. The parsers return a size, or 0 if more must be read, and set
 * *refusal unless the response reports success. */

static size_t parse_http(const char *p, size_t len, unsigned *refusal)
{
    static const char name[] = "Content-Length: ";
    const char *end = strstr(p, "\r\n\r\n");
    if (end == NULL) {
        return 0;
    }
    const char *field = memmem(p, (size_t)(end - p), name, strlen(name));
    size_t size = (size_t)(end - p) + 4;
    size += field != NULL ? strtoul(field + strlen(name), NULL, 10) : 0;
    unsigned status = (unsigned)strtoul(p + strlen("HTTP/1.1 "), NULL, 10);
    *refusal = status < 300 ? 0 : status;
    return size <= len ? size : 0;
}

/* CONNACK, PUBACK, SUBACK and UNSUBACK of MQTT 5.0, below 16 KiB. */
static size_t parse_mqtt(const uint8_t *p, size_t len, unsigned *refusal)
{
    if (len < 3) {
        return 0;
    }
    size_t head = p[1] < 128 ? 2 : 3;
    size_t size = head + (p[1] & 127U) + (head == 3 ? p[2] * 128U : 0);
    if (size > len) {
        return 0;
    }
    unsigned reason = p[size - 1];
    if (p[0] == 0x20) {
        reason = p[head + 1];
    } else if (p[0] == 0x40) {
        reason = size > head + 2 ? p[head + 2] : 0;
    } else if (p[0] != 0x90 && p[0] != 0xB0) {
        errx(1, "unexpected MQTT packet 0x%02x, 0x%02x", p[0], p[head]);
    }
    *refusal = reason < 0x80 ? 0 : reason;
    return size;
}

static void read_more(struct connection *c)
{
    size_t n = 0;
    if (BIO_read_ex(c->stream, c->input + c->len, INPUT_BYTES - c->len, &n) !=
            1 &&
        !BIO_should_retry(c->stream)) {
        errx(1, "a node closed a connection");
    }
    c->len += n;
    c->input[c->len] = '\0';
}

static void receive(struct load *l, struct connection *c)
{
    read_more(c);
    uint64_t now = now_us();
    size_t at = 0;
    while (c->answered < c->sent) {
        unsigned refusal = 0;
        size_t size =
            l->opt.hello.len > 0
                ? parse_mqtt((uint8_t *)c->input + at, c->len - at, &refusal)
                : parse_http(c->input + at, c->len - at, &refusal);
        if (size == 0) {
            break;
        }
        at += size;
        l->refused += refusal != 0;
        l->refusal = refusal != 0 ? refusal : l->refusal;
        l->latency_us[l->answered++] =
            (uint32_t)(now - c->sent_us[c->answered++ % WINDOW_MAX]);
    }
    c->len -= at;
    memmove(c->input, c->input + at, c->len);
}

/* ---- connections */

static void open_stream(struct load *l, struct connection *c, SSL_CTX *tls,
                        const char *port)
{
    const struct sockaddr_in to = {.sin_family = AF_INET,
                                   .sin_port =
                                       htons((uint16_t)strtoul(port, NULL, 10)),
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = c};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || connect(fd, (const struct sockaddr *)&to, sizeof to) != 0 ||
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) != 0 ||
        epoll_ctl(l->epoll, EPOLL_CTL_ADD, fd, &event) != 0) {
        err(1, "cannot connect to port %s", port);
    }
    c->stream = BIO_new_socket(fd, BIO_CLOSE);
    if (l->opt.tls) {
        c->stream = BIO_push(BIO_new_ssl(tls, 1), c->stream);
        if (BIO_do_handshake(c->stream) != 1) {
            errx(1, "the TLS handshake with port %s failed", port);
        }
    }
}

static void send_connect(struct load *l, struct connection *c, uint64_t number)
{
    struct text hello = {l->output, l->opt.hello.len};
    memcpy(hello.p, l->opt.hello.p, hello.len);
    replace(hello, KEY_MARKER, number);
    write_all(c, hello.p, hello.len);
}

static void await_connack(struct connection *c)
{
    unsigned refusal = 0;
    while (parse_mqtt((uint8_t *)c->input, c->len, &refusal) == 0) {
        read_more(c);
    }
    if (refusal != 0) {
        errx(1, "CONNECT was refused with 0x%02x", refusal);
    }
    c->len = 0;
}

/* As in a pool, an HTTP connection is opened for a request. */
static void open_all(struct load *l, char **ports, size_t port_count)
{
    SSL_CTX *tls = SSL_CTX_new(TLS_client_method());
    (void)SSL_CTX_clear_mode(tls, SSL_MODE_AUTO_RETRY);
    for (uint64_t i = 0; i < l->opt.connections; i++) {
        struct connection *c = &l->connections[i];
        open_stream(l, c, tls, ports[i % port_count]);
        if (l->opt.hello.len > 0) {
            if (i >= LOGINS_MAX) {
                await_connack(c - LOGINS_MAX);
            }
            send_connect(l, c, i);
        } else {
            fill_window(l, c);
        }
    }
    for (uint64_t i = 0; i < l->opt.connections; i++) {
        if (l->opt.hello.len > 0 && i + LOGINS_MAX >= l->opt.connections) {
            await_connack(&l->connections[i]);
        }
        while (l->connections[i].answered < l->connections[i].sent) {
            receive(l, &l->connections[i]);
        }
    }
    SSL_CTX_free(tls);
}

/* ---- the run */

/* Lets the connections take turns, from the one after the last that sent. */
static void fill_all(struct load *l, uint64_t *next)
{
    for (uint64_t i = 0, first = *next; i < l->opt.connections; i++) {
        uint64_t sent = l->sent;
        fill_window(l, &l->connections[(first + i) % l->opt.connections]);
        *next = l->sent > sent ? first + i + 1 : *next;
    }
}

static void run(struct load *l)
{
    bool paced = l->opt.rate != 0;
    uint64_t next = 0;
    uint64_t heard_us = now_us();
    l->start_us = heard_us - (paced ? l->sent * 1000000 / l->opt.rate : 0);
    fill_all(l, &next);
    while (l->answered < l->count) {
        struct epoll_event events[EVENTS];
        int n = epoll_wait(l->epoll, events, EVENTS, paced ? 1 : SILENCE_MS);
        heard_us = n > 0 ? now_us() : heard_us;
        if ((now_us() - heard_us) / 1000 >= SILENCE_MS) {
            errx(1, "no response for %d ms", SILENCE_MS);
        }
        for (int i = 0; i < n; i++) {
            receive(l, events[i].data.ptr);
            if (!paced) {
                fill_window(l, events[i].data.ptr);
            }
        }
        if (paced) {
            fill_all(l, &next);
        }
    }
}

static int compare(const void *a, const void *b)
{
    return (*(const uint32_t *)a > *(const uint32_t *)b) -
           (*(const uint32_t *)a < *(const uint32_t *)b);
}

/* The requests that opened the connections are not timed. */
static void measure(struct load *l)
{
    uint32_t *latency_us = l->latency_us + l->answered;
    uint64_t count = l->count - l->answered;
    uint64_t began_us = now_us();
    run(l);
    double seconds = (double)(now_us() - began_us + 1) / 1e6;
    qsort(latency_us, count, sizeof *latency_us, compare);
    printf("{\"per_s\": %f, \"p50_us\": %u, \"p99_us\": %u, \"refused\": %llu, "
           "\"refusal\": %u}\n",
           (double)count / seconds, latency_us[count / 2],
           latency_us[count * 99 / 100], (unsigned long long)l->refused,
           l->refusal);
}

int main(int argc, char **argv)
{
    enum { FIRST_PORT = 10 };
    if (argc <= FIRST_PORT) {
        errx(2, "usage: keyload HELLO REQUEST KEYS CONNECTIONS WINDOW RATE "
                "TIME_S KEYS_PER_S TLS PORT...");
    }
    (void)signal(SIGPIPE, SIG_IGN);
    static struct load l;
    l.opt = (struct options){.hello = read_file(argv[1]),
                             .request = read_file(argv[2]),
                             .keys = read_file(argv[3]),
                             .connections = strtoull(argv[4], NULL, 10),
                             .window = strtoull(argv[5], NULL, 10),
                             .rate = strtoull(argv[6], NULL, 10),
                             .time_s = strtoull(argv[7], NULL, 10),
                             .keys_per_s = strtoull(argv[8], NULL, 10),
                             .tls = strcmp(argv[9], "1") == 0};
    if (l.opt.keys_per_s == 0 || l.opt.connections == 0 || l.opt.window == 0 ||
        l.opt.window > WINDOW_MAX) {
        errx(2,
             "CONNECTIONS and KEYS_PER_S must be positive, and WINDOW 1 to %u",
             WINDOW_MAX);
    }
    l.count = l.opt.keys.len / sizeof(uint32_t);
    l.latency_us = allocate(l.count, sizeof *l.latency_us);
    l.connections = allocate(l.opt.connections, sizeof *l.connections);
    l.output = allocate(OUTPUT_BYTES + l.opt.request.len + l.opt.hello.len, 1);
    l.epoll = epoll_create1(EPOLL_CLOEXEC);
    open_all(&l, argv + FIRST_PORT, (size_t)argc - FIRST_PORT);
    measure(&l);
    return 0;
}
