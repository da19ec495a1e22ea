#include "admin/avocetctl/mqtt.h"

#include "base/mem.h"
#include "broker/mqtt/packet.h"

#include <stdio.h>
#include <string.h>

#define VERSION      MQTT_3_1_1
#define KEEP_ALIVE_S 60

struct client {
    struct node_socket *socket;
    struct buf in, out;
    size_t read; /* of `in` */
    uint16_t id; /* of the last packet */
};

struct packet {
    struct packet_header header;
    struct bytes body; /* valid until the next packet is read */
};

/* ---- packets */

static uint16_t next_id(struct client *c)
{
    c->id = c->id == UINT16_MAX ? 1 : (uint16_t)(c->id + 1);
    return c->id;
}

static void put_ack(struct client *c, uint8_t type, uint16_t id)
{
    packet_ack_encode(&c->out, VERSION, type, id, REASON_SUCCESS,
                      (struct bytes){0});
}

/* Answers a PUBREC or PUBREL with `type`. False if the packet is malformed. */
static bool answer_ack(struct client *c, const struct packet *p, uint8_t type)
{
    struct packet_ack ack;
    if (packet_ack_decode(&ack, p->header.type, VERSION, p->body, false) != 0) {
        return false;
    }
    put_ack(c, type, ack.id);
    return true;
}

/* Returns 1 with a buffered packet, 0 if more input is needed, or -1 if the
 * input is malformed. */
static int buffered_packet(struct client *c, struct packet *out)
{
    size_t left = c->in.len - c->read;
    if (left == 0) {
        return 0;
    }
    const uint8_t *at = c->in.data + c->read;
    ssize_t size = packet_header_decode(&out->header, at, left, NULL);
    if (size <= 0) {
        return size < 0 ? -1 : 0;
    }
    if (packet_header_check(&out->header, VERSION, false) != 0) {
        return -1;
    }
    if (left - (size_t)size < out->header.remaining) {
        return 0;
    }
    out->body = bytes_of(at + size, out->header.remaining);
    c->read += (size_t)size + out->header.remaining;
    return 1;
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
    int rc;
    while ((rc = buffered_packet(c, out)) == 0) {
        if (c->read > 0) {
            buf_consume(&c->in, c->read);
            c->read = 0;
        }
        if (!flush(c) || node_socket_read(c->socket, &c->in) != 1) {
            return false;
        }
    }
    return rc == 1;
}

/* ---- connection */

/* Returns NULL, or why the connection was not accepted. */
static const char *handshake(struct client *c, const struct client_options *opt)
{
    const struct packet_connect request = {
        .version = VERSION,
        .clean_start = opt->clean,
        .has_username = opt->username != NULL,
        .has_password = opt->username != NULL && opt->password != NULL,
        .keep_alive = KEEP_ALIVE_S,
        .client_id = bytes_str(opt->id),
        .username = bytes_str(opt->username),
        .password = bytes_str(opt->password),
    };
    struct packet answer;
    struct packet_connack connack;
    struct properties properties;
    if (request.username.len > UINT16_MAX ||
        request.password.len > UINT16_MAX) {
        return "the user name or password is too long";
    }
    packet_connect_encode(&c->out, &request);
    if (!next_packet(c, &answer) || answer.header.type != PACKET_CONNACK ||
        packet_connack_decode(&connack, &properties, VERSION, answer.body) !=
            0) {
        return "no valid CONNACK received";
    }
    return connack.reason == REASON_SUCCESS ? NULL
                                            : reason_text(connack.reason);
}

struct client *client_open(const struct client_options *opt, char *error)
{
    struct node_socket *socket = node_socket_open(&opt->to, opt->cafile, error);
    if (socket == NULL) {
        return NULL;
    }
    struct client *c = mem_zalloc(1, sizeof *c);
    c->socket = socket;
    const char *why = handshake(c, opt);
    if (why != NULL) {
        (void)snprintf(error, SOCKET_ERROR_SIZE,
                       "%s port %s rejected the MQTT connection: %s",
                       opt->to.host, opt->to.port, why);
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
    packet_disconnect_encode(&c->out, VERSION, REASON_SUCCESS,
                             (struct bytes){0});
    (void)flush(c); /* DISCONNECT has no response */
    node_socket_close(c->socket);
    buf_close(&c->in);
    buf_close(&c->out);
    mem_free(c);
}

bool client_subscribe(struct client *c, const char *topic, uint8_t qos)
{
    const struct packet_filter filter = {.filter = bytes_str(topic),
                                         .qos = qos};
    struct packet answer;
    struct packet_suback suback;
    packet_subscribe_encode(&c->out, VERSION, next_id(c), &filter, 1,
                            (struct bytes){0});
    return next_packet(c, &answer) && answer.header.type == PACKET_SUBACK &&
           packet_suback_decode(&suback, PACKET_SUBACK, VERSION, answer.body) ==
               0 &&
           suback.reasons.len == 1 && suback.reasons.p[0] == qos;
}

/* ---- messages */

bool client_publish(struct client *c, const char *topic, struct bytes payload,
                    uint8_t qos, unsigned n)
{
    struct packet_publish message = {
        .qos = qos, .topic = bytes_str(topic), .payload = payload};
    struct packet p;
    for (unsigned i = 0; i < n; i++) {
        message.id = qos > 0 ? next_id(c) : 0;
        packet_publish_encode(&c->out, VERSION, &message, (struct bytes){0});
    }
    unsigned left = qos == 0 ? 0 : n;
    while (left > 0 && next_packet(c, &p)) {
        uint8_t type = p.header.type;
        if (type == PACKET_PUBREC && !answer_ack(c, &p, PACKET_PUBREL)) {
            return false;
        }
        left -= type == PACKET_PUBACK || type == PACKET_PUBCOMP;
    }
    return left == 0 && flush(c);
}

static bool answer_publish(struct client *c, const struct packet *p)
{
    struct packet_publish message;
    if (packet_publish_decode(&message, &p->header, VERSION, p->body, false) !=
        0) {
        return false;
    }
    if (message.qos > 0) {
        put_ack(c, message.qos == 1 ? PACKET_PUBACK : PACKET_PUBREC,
                message.id);
    }
    return true;
}

bool client_receive(struct client *c, uint8_t qos, unsigned n)
{
    struct packet p;
    unsigned left = qos == 2 ? 2 * n : n; /* with their PUBREL */
    while (left > 0 && next_packet(c, &p)) {
        uint8_t type = p.header.type;
        if ((type == PACKET_PUBLISH && !answer_publish(c, &p)) ||
            (type == PACKET_PUBREL && !answer_ack(c, &p, PACKET_PUBCOMP))) {
            return false;
        }
        left -= type == PACKET_PUBLISH || type == PACKET_PUBREL;
    }
    return left == 0 && flush(c);
}
