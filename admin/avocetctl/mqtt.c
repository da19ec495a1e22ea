#include "admin/avocetctl/mqtt.h"

#include "base/mem.h"

#include <stdio.h>
#include <string.h>

enum {
    CONNECT = 1,
    CONNACK,
    PUBLISH,
    PUBACK,
    PUBREC,
    PUBREL,
    PUBCOMP,
    SUBSCRIBE,
    SUBACK,
    DISCONNECT = 14,
};

struct client {
    struct node_socket *socket;
    struct buf in, out;
    size_t read; /* of `in` */
    uint16_t id; /* of the last packet */
};

struct packet {
    uint8_t type, flags;
    struct bytes body; /* until the next one */
};

/* ---- packets */

static void put_packet(struct buf *out, uint8_t type, uint8_t flags,
                       struct bytes body)
{
    size_t left = body.len;
    buf_add_u8(out, (uint8_t)(type << 4 | flags));
    do {
        buf_add_u8(out, (uint8_t)(left % 128 | (left >= 128 ? 128 : 0)));
        left /= 128;
    } while (left > 0);
    buf_add(out, body.p, body.len);
}

static void put_text(struct buf *out, const char *text)
{
    buf_add_u16(out, (uint16_t)strlen(text));
    buf_add_str(out, text);
}

static void put_id(struct buf *out, uint8_t type, uint16_t id)
{
    uint8_t body[] = {(uint8_t)(id >> 8), (uint8_t)id};
    put_packet(out, type, type == PUBREL ? 2 : 0, bytes_of(body, 2));
}

/* Takes a whole packet from what was read; false: there is none. */
static bool take_packet(struct client *c, struct packet *out)
{
    struct reader r =
        reader_of(bytes_of(c->in.data + c->read, c->in.len - c->read));
    uint8_t first = reader_u8(&r);
    size_t len = 0;
    uint8_t byte = 0;
    for (unsigned shift = 0; shift <= 21; shift += 7) {
        byte = reader_u8(&r);
        len |= (size_t)(byte & 127) << shift;
        if ((byte & 128) == 0) {
            break;
        }
    }
    if (r.failed || reader_left(&r) < len) {
        return false;
    }
    size_t head = c->in.len - c->read - reader_left(&r);
    *out = (struct packet){first >> 4, first & 15, reader_bytes(&r, len)};
    c->read += head + len;
    return true;
}

static bool flush(struct client *c)
{
    bool sent =
        c->out.len == 0 || node_socket_send(c->socket, buf_bytes(&c->out));
    buf_clear(&c->out);
    return sent;
}

static bool next_packet(struct client *c, struct packet *out)
{
    while (!take_packet(c, out)) {
        if (c->read > 0) { /* the beginning of one moves to the front */
            memmove(c->in.data, c->in.data + c->read, c->in.len - c->read);
            c->in.len -= c->read;
            c->read = 0;
        }
        if (!flush(c) || node_socket_read(c->socket, &c->in) != 1) {
            return false;
        }
    }
    return true;
}

/* ---- coming and going */

static bool connect_it(struct client *c, const struct client_options *opt)
{
    struct buf body = {0};
    struct packet answer;
    bool user = opt->username != NULL;
    bool password = user && opt->password != NULL;
    put_text(&body, "MQTT");
    buf_add_u8(&body, 4);
    buf_add_u8(&body, (uint8_t)(user << 7 | password << 6 | opt->clean << 1));
    buf_add_u16(&body, 60);
    put_text(&body, opt->id);
    if (user) {
        put_text(&body, opt->username);
    }
    if (password) {
        put_text(&body, opt->password);
    }
    put_packet(&c->out, CONNECT, 0, buf_bytes(&body));
    explicit_bzero(body.data, body.len);
    buf_close(&body);
    return next_packet(c, &answer) && answer.type == CONNACK &&
           answer.body.len == 2 && answer.body.p[1] == 0;
}

struct client *client_open(const struct client_options *opt, char *error)
{
    struct node_socket *socket = node_socket_open(&opt->to, opt->cafile, error);
    if (socket == NULL) {
        return NULL;
    }
    struct client *c = mem_zalloc(1, sizeof *c);
    c->socket = socket;
    if (!connect_it(c, opt)) {
        (void)snprintf(error, SOCKET_ERROR_SIZE,
                       "%s port %s does not let this client in", opt->to.host,
                       opt->to.port);
        client_close(c);
        return NULL;
    }
    return c;
}

void client_close(struct client *c)
{
    if (c == NULL) {
        return;
    }
    put_packet(&c->out, DISCONNECT, 0, (struct bytes){0});
    (void)flush(c); /* nobody waits for an answer */
    node_socket_close(c->socket);
    buf_close(&c->in);
    buf_close(&c->out);
    mem_free(c);
}

bool client_subscribe(struct client *c, const char *topic, uint8_t qos)
{
    struct buf body = {0};
    struct packet answer;
    buf_add_u16(&body, ++c->id);
    put_text(&body, topic);
    buf_add_u8(&body, qos);
    put_packet(&c->out, SUBSCRIBE, 2, buf_bytes(&body));
    buf_close(&body);
    return next_packet(c, &answer) && answer.type == SUBACK &&
           answer.body.len == 3 && answer.body.p[2] == qos;
}

/* ---- messages */

bool client_publish(struct client *c, const char *topic, struct bytes payload,
                    uint8_t qos, unsigned n)
{
    struct buf body = {0};
    struct packet p;
    for (unsigned i = 0; i < n; i++) {
        buf_clear(&body);
        put_text(&body, topic);
        if (qos > 0) {
            c->id = c->id == UINT16_MAX ? 1 : (uint16_t)(c->id + 1);
            buf_add_u16(&body, c->id);
        }
        buf_add(&body, payload.p, payload.len);
        put_packet(&c->out, PUBLISH, (uint8_t)(qos << 1), buf_bytes(&body));
    }
    buf_close(&body);
    unsigned left = qos == 0 ? 0 : n;
    while (left > 0 && next_packet(c, &p)) {
        if (p.type == PUBREC && p.body.len == 2) {
            put_id(&c->out, PUBREL, (uint16_t)(p.body.p[0] << 8 | p.body.p[1]));
        } else if (p.type == PUBACK || p.type == PUBCOMP) {
            left--;
        }
    }
    return left == 0 && flush(c);
}

/* Acknowledges it; its id stands behind the topic. */
static void acknowledge(struct client *c, const struct packet *p, uint8_t qos)
{
    struct reader r = reader_of(p->body);
    if (p->type == PUBLISH) {
        (void)reader_bytes(&r, reader_u16(&r));
    }
    uint16_t id = reader_u16(&r);
    put_id(&c->out,
           p->type == PUBREL ? PUBCOMP
           : qos == 1        ? PUBACK
                             : PUBREC,
           id);
}

bool client_receive(struct client *c, uint8_t qos, unsigned n)
{
    struct packet p;
    unsigned left = qos == 2 ? 2 * n : n; /* with their PUBREL */
    while (left > 0 && next_packet(c, &p)) {
        if (p.type == PUBLISH || p.type == PUBREL) {
            left--;
            if (qos > 0) {
                acknowledge(c, &p, qos);
            }
        }
    }
    return left == 0 && flush(c);
}
