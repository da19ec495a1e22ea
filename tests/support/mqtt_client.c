#include "tests/support/mqtt_client.h"

#include "base/clock.h"
#include "base/mem.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* ---- bytes out */
static void add_text(struct buf *b, const char *text)
{
    buf_add_u16(b, (uint16_t)strlen(text));
    buf_add(b, text, strlen(text));
}

static void add_length(struct buf *b, size_t n)
{
    do {
        uint8_t more = n > 127 ? 0x80 : 0;
        buf_add_u8(b, (uint8_t)((n & 127) | more));
        n >>= 7;
    } while (n > 0);
}

/* Sends a packet and empties its body; 0 or -1. */
static int send_packet(struct mqtt_client *c, uint8_t first, struct buf *body)
{
    struct buf out = {0};
    buf_add_u8(&out, first);
    add_length(&out, body->len);
    buf_add(&out, body->data, body->len);
    size_t sent = 0;
    while (sent < out.len) {
        ssize_t n = send(c->fd, out.data + sent, out.len - sent, MSG_NOSIGNAL);
        if (n <= 0) {
            break;
        }
        sent += (size_t)n;
    }
    int rc = sent == out.len ? 0 : -1;
    buf_close(&out);
    buf_close(body);
    return rc;
}

static int send_ack(struct mqtt_client *c, uint8_t type, uint16_t id)
{
    struct buf body = {0};
    buf_add_u16(&body, id);
    uint8_t flags = type == MQTT_PUBREL ? 2 : 0;
    return send_packet(c, (uint8_t)(type << 4 | flags), &body);
}

static uint16_t take_id(struct mqtt_client *c)
{
    c->next_id = c->next_id == UINT16_MAX ? 1 : (uint16_t)(c->next_id + 1);
    return c->next_id;
}

/* ---- bytes in */
struct cursor {
    const uint8_t *p;
    size_t len;
};

static unsigned take(struct cursor *r, unsigned bytes)
{
    unsigned v = 0;
    while (bytes-- > 0 && r->len > 0) {
        v = v << 8 | *r->p++;
        r->len--;
    }
    return v;
}

static void skip(struct cursor *r, size_t n)
{
    n = n < r->len ? n : r->len;
    r->p += n;
    r->len -= n;
}

/* Its size in bytes too; 0 when it is not all there. */
static size_t take_length(struct cursor *r, unsigned *size)
{
    size_t v = 0;
    for (*size = 1; *size <= 4 && r->len > 0; ++*size) {
        unsigned byte = take(r, 1);
        v |= (size_t)(byte & 127) << 7 * (*size - 1);
        if ((byte & 128) == 0) {
            return v;
        }
    }
    *size = 0;
    return 0;
}

static void skip_properties(const struct mqtt_client *c, struct cursor *r)
{
    unsigned size;
    if (c->version == 5) {
        skip(r, take_length(r, &size));
    }
}

static void copy_text(char *out, size_t size, const uint8_t *p, size_t len)
{
    len = len < size - 1 ? len : size - 1;
    memcpy(out, p, len);
    out[len] = '\0';
}

static void parse_publish(const struct mqtt_client *c, struct cursor *r,
                          struct mqtt_packet *out)
{
    size_t len = take(r, 2);
    len = len < r->len ? len : r->len;
    copy_text(out->topic, sizeof out->topic, r->p, len);
    skip(r, len);
    if (out->qos > 0) {
        out->id = (uint16_t)take(r, 2);
    }
    skip_properties(c, r);
    out->payload_len = r->len;
    copy_text(out->payload, sizeof out->payload, r->p, r->len);
}

static void parse(const struct mqtt_client *c, uint8_t first, struct cursor r,
                  struct mqtt_packet *out)
{
    *out = (struct mqtt_packet){.type = first >> 4};
    switch (out->type) {
    case MQTT_PUBLISH:
        out->dup = (first & 8) != 0;
        out->qos = (first >> 1) & 3;
        out->retain = (first & 1) != 0;
        parse_publish(c, &r, out);
        break;
    case MQTT_CONNACK:
        out->present = (take(&r, 1) & 1) != 0;
        out->reason = (uint8_t)take(&r, 1);
        break;
    case MQTT_SUBACK:
    case MQTT_UNSUBACK:
        out->id = (uint16_t)take(&r, 2);
        skip_properties(c, &r);
        out->reason = (uint8_t)take(&r, 1);
        break;
    case MQTT_DISCONNECT:
        out->reason = (uint8_t)take(&r, 1);
        break;
    default:
        out->id = (uint16_t)take(&r, 2);
        out->reason = (uint8_t)take(&r, 1);
    }
}

/* A whole packet at the front of the input: parses and removes it. */
static bool next_packet(struct mqtt_client *c, struct mqtt_packet *out)
{
    struct cursor r = {c->in.data, c->in.len};
    unsigned size;
    uint8_t first = (uint8_t)take(&r, 1);
    size_t len = take_length(&r, &size);
    if (size == 0 || r.len < len) {
        return false;
    }
    size_t used = (size_t)(r.p - c->in.data) + len;
    parse(c, first, (struct cursor){r.p, len}, out);
    buf_consume(&c->in, used);
    return true;
}

static int read_packet(struct mqtt_client *c, struct mqtt_packet *out,
                       uint64_t until_ms)
{
    while (!next_packet(c, out)) {
        uint64_t now = clock_mono_ms();
        struct pollfd p = {.fd = c->fd, .events = POLLIN};
        if (now >= until_ms || poll(&p, 1, (int)(until_ms - now)) <= 0) {
            return 0;
        }
        uint8_t bytes[4096];
        ssize_t n = recv(c->fd, bytes, sizeof bytes, 0);
        if (n <= 0) {
            return -1;
        }
        buf_add(&c->in, bytes, (size_t)n);
    }
    return 1;
}

int mqtt_client_receive(struct mqtt_client *c, struct mqtt_packet *out,
                        int timeout_ms)
{
    if (c->early_count > 0) {
        *out = c->early[0];
        c->early_count--;
        memmove(c->early, c->early + 1, c->early_count * sizeof *c->early);
        return 1;
    }
    return read_packet(c, out, clock_mono_ms() + (unsigned)timeout_ms);
}

/* The next packet of this type (and id, unless 0); others are kept. */
static int await(struct mqtt_client *c, uint8_t type, uint16_t id,
                 struct mqtt_packet *out)
{
    uint64_t until_ms = clock_mono_ms() + MQTT_TIMEOUT_MS;
    for (;;) {
        int rc = read_packet(c, out, until_ms);
        if (rc != 1 || (out->type == type && (id == 0 || out->id == id))) {
            return rc == 1 ? 0 : -1;
        }
        c->early = mem_grow(c->early, &c->early_cap, c->early_count + 1,
                            sizeof *c->early);
        c->early[c->early_count++] = *out;
    }
}

/* ---- what a client does */
int mqtt_client_dial(struct mqtt_client *c, uint16_t port)
{
    struct sockaddr_in to = {.sin_family = AF_INET,
                             .sin_port = htons(port),
                             .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int on = 1;
    *c = (struct mqtt_client){.version = 5};
    c->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (c->fd < 0 || connect(c->fd, (const void *)&to, sizeof to) != 0 ||
        setsockopt(c->fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) != 0) {
        mqtt_client_close(c);
        return -1;
    }
    return 0;
}

int mqtt_client_connect(struct mqtt_client *c, uint16_t port,
                        const struct mqtt_connect *opt)
{
    struct buf body = {0};
    struct mqtt_packet ack;
    if (mqtt_client_dial(c, port) != 0) {
        return -1;
    }
    c->version = opt->version == 0 ? 5 : opt->version;
    add_text(&body, "MQTT");
    buf_add_u8(&body, c->version);
    buf_add_u8(&body, (uint8_t)((opt->keep ? 0 : 2) |
                                (opt->username != NULL ? 0x80 : 0)));
    buf_add_u16(&body, 0);
    if (c->version == 5) {
        buf_add_u8(&body, opt->keep ? 5 : 0);
        if (opt->keep) {
            buf_add_u8(&body, 0x11); /* session expiry interval */
            buf_add_u32(&body, 3600);
        }
    }
    add_text(&body, opt->client_id);
    if (opt->username != NULL) {
        add_text(&body, opt->username);
    }
    if (send_packet(c, MQTT_CONNECT << 4, &body) != 0 ||
        await(c, MQTT_CONNACK, 0, &ack) != 0) {
        return -1;
    }
    c->present = ack.present;
    return ack.reason;
}

int mqtt_client_subscribe(struct mqtt_client *c, const char *filter,
                          uint8_t qos)
{
    struct buf body = {0};
    struct mqtt_packet ack;
    uint16_t id = take_id(c);
    buf_add_u16(&body, id);
    if (c->version == 5) {
        buf_add_u8(&body, 0);
    }
    add_text(&body, filter);
    buf_add_u8(&body, qos);
    if (send_packet(c, MQTT_SUBSCRIBE << 4 | 2, &body) != 0 ||
        await(c, MQTT_SUBACK, id, &ack) != 0) {
        return -1;
    }
    return ack.reason;
}

int mqtt_client_publish(struct mqtt_client *c, const char *topic,
                        const char *payload, uint8_t qos, bool retain)
{
    struct buf body = {0};
    struct mqtt_packet ack;
    uint16_t id = qos > 0 ? take_id(c) : 0;
    add_text(&body, topic);
    if (qos > 0) {
        buf_add_u16(&body, id);
    }
    if (c->version == 5) {
        buf_add_u8(&body, 0);
    }
    buf_add(&body, payload, strlen(payload));
    uint8_t first = (uint8_t)(MQTT_PUBLISH << 4 | qos << 1 | (retain ? 1 : 0));
    if (send_packet(c, first, &body) != 0) {
        return -1;
    }
    if (qos == 0) {
        return 0;
    }
    if (await(c, qos == 1 ? MQTT_PUBACK : MQTT_PUBREC, id, &ack) != 0) {
        return -1;
    }
    int reason = ack.reason;
    if (qos == 2 && reason < 0x80 &&
        (send_ack(c, MQTT_PUBREL, id) != 0 ||
         await(c, MQTT_PUBCOMP, id, &ack) != 0)) {
        return -1;
    }
    return reason;
}

int mqtt_client_message(struct mqtt_client *c, struct mqtt_packet *out,
                        int timeout_ms)
{
    struct mqtt_packet release;
    int rc = mqtt_client_receive(c, out, timeout_ms);
    /* A resumed session repeats a PUBREL whose PUBCOMP was lost. */
    while (rc == 1 && out->type == MQTT_PUBREL) {
        rc = send_ack(c, MQTT_PUBCOMP, out->id) == 0
                 ? mqtt_client_receive(c, out, timeout_ms)
                 : -1;
    }
    if (rc != 1) {
        return rc;
    }
    if (out->type != MQTT_PUBLISH) {
        return -1;
    }
    if (out->qos == 1) {
        rc = send_ack(c, MQTT_PUBACK, out->id);
    } else if (out->qos == 2) {
        rc = send_ack(c, MQTT_PUBREC, out->id) != 0 ||
                     await(c, MQTT_PUBREL, out->id, &release) != 0 ||
                     send_ack(c, MQTT_PUBCOMP, out->id) != 0
                 ? -1
                 : 0;
    } else {
        rc = 0;
    }
    return rc == 0 ? 1 : -1;
}

int mqtt_client_ping(struct mqtt_client *c)
{
    struct buf body = {0};
    struct mqtt_packet answer;
    return send_packet(c, MQTT_PINGREQ << 4, &body) == 0
               ? await(c, MQTT_PINGRESP, 0, &answer)
               : -1;
}

void mqtt_client_disconnect(struct mqtt_client *c)
{
    struct buf body = {0};
    if (c->fd >= 0) {
        (void)send_packet(c, MQTT_DISCONNECT << 4, &body); /* it ends anyway */
    }
    mqtt_client_close(c);
}

void mqtt_client_close(struct mqtt_client *c)
{
    if (c->fd >= 0) {
        (void)close(c->fd); /* a socket: nothing to lose */
    }
    c->fd = -1;
    buf_close(&c->in);
    mem_free(c->early);
    c->early = NULL;
    c->early_count = c->early_cap = 0;
}
