/* Where this follows the codec, not the standards. Left to the session: the
 * syntax of filters, an empty client id, a padded length of a 5.0 CONNECT, and
 * all that depends on the state of the connection. Lenient: bit 7 of a 3.x
 * level (Mosquitto's bridges); 0x8C in a DISCONNECT, on which the standard's
 * tables differ. Stricter: a topic name has at most 200 levels. */
#include "tests/fuzz/reference.h"

#include <string.h>

enum { WILL, CONNECT, PUBLISH = 3, PUBACK, PUBREC, PUBREL, PUBCOMP, SUBSCRIBE };
enum { UNSUBSCRIBE = 10, PINGREQ = 12, DISCONNECT = 14, AUTH };
enum { METHOD = 0x15, DATA = 0x16, ALIAS = 0x23 };
enum form { BYTE = 1, TWO = 2, FOUR = 4, VARINT, BINARY, TEXT, TOPIC, PAIR };

#define IN(type) (1u << (type))
#define MESSAGES (IN(PUBLISH) | IN(WILL))
#define ACKS     (IN(PUBACK) | IN(PUBREC) | IN(PUBREL) | IN(PUBCOMP))

/* 5.0 §2.2.2.2, without what only servers send. */
static const struct {
    enum form form;
    uint32_t places, min, max;
} known[REFERENCE_IDS] = {
    [0x01] = {BYTE, MESSAGES, 0, 1},
    [0x02] = {FOUR, MESSAGES, 0, ~0u},
    [0x03] = {TEXT, MESSAGES, 0, 0},
    [0x08] = {TOPIC, MESSAGES, 0, 0},
    [0x09] = {BINARY, MESSAGES, 0, 0},
    [0x0B] = {VARINT, IN(SUBSCRIBE), 1, ~0u},
    [0x11] = {FOUR, IN(CONNECT) | IN(DISCONNECT), 0, ~0u},
    [0x15] = {TEXT, IN(CONNECT) | IN(AUTH), 0, 0},
    [0x16] = {BINARY, IN(CONNECT) | IN(AUTH), 0, 0},
    [0x17] = {BYTE, IN(CONNECT), 0, 1},
    [0x18] = {FOUR, IN(WILL), 0, ~0u},
    [0x19] = {BYTE, IN(CONNECT), 0, 1},
    [0x1F] = {TEXT, ACKS | IN(DISCONNECT) | IN(AUTH), 0, 0},
    [0x21] = {TWO, IN(CONNECT), 1, ~0u},
    [0x22] = {TWO, IN(CONNECT), 0, ~0u},
    [0x23] = {TWO, IN(PUBLISH), 1, ~0u},
    [0x26] = {PAIR, ~0u, 0, 0},
    [0x27] = {FOUR, IN(CONNECT), 1, ~0u},
};

/* Reason codes other than 0. */
static const char *const reasons[16] = {
    [PUBACK] = "\x10\x80\x83\x87\x90\x91\x97\x99",
    [PUBREC] = "\x10\x80\x83\x87\x90\x91\x97\x99",
    [PUBREL] = "\x92",
    [PUBCOMP] = "\x92",
    [DISCONNECT] = "\x04\x80\x81\x82\x83\x8C\x90\x93\x94\x95\x96\x97\x98\x99",
    [AUTH] = "\x18\x19",
};

/* What is left to read. Once it is bad, it stays so. */
struct input {
    const uint8_t *p;
    size_t len;
    bool bad;
};

static void need(struct input *in, bool rule)
{
    in->bad = in->bad || !rule;
}

static struct field span(struct input *in, size_t len)
{
    need(in, len <= in->len);
    struct field f = {true, in->p, in->bad ? 0 : len, 0};
    in->p += f.len;
    in->len -= f.len;
    return f;
}

static uint32_t number(struct input *in, size_t size)
{
    struct field f = span(in, size);
    for (size_t i = 0; i < f.len; i++) {
        f.number = f.number * 256 + f.p[i];
    }
    return f.number;
}

static uint32_t varint(struct input *in, bool shortest)
{
    uint32_t sum = 0;
    uint32_t byte = 128;
    for (unsigned i = 0; i < 4 && byte >= 128; i++) {
        byte = number(in, 1);
        need(in, !shortest || i == 0 || byte != 0);
        sum += (byte % 128) << (7 * i);
    }
    need(in, byte < 128);
    return sum;
}

static bool is_text(struct field f)
{
    /* The least code point, by the ones that its first byte begins with. */
    static const uint32_t least[] = {1, ~0u, 0x80, 0x800, 0x10000, ~0u};
    struct input in = {f.p, f.len, false};
    while (!in.bad && in.len > 0) {
        uint32_t c = number(&in, 1);
        unsigned ones = 0;
        while (ones < 5 && (c & (0x80u >> ones)) != 0) {
            c -= 0x80u >> ones++;
        }
        for (unsigned i = 1; i < ones; i++) {
            uint32_t next = number(&in, 1);
            need(&in, next / 64 == 2);
            c = c * 64 + next % 64;
        }
        need(&in, c >= least[ones] && c <= 0x10FFFF);
        need(&in, c < 0xD800 || c > 0xDFFF);
    }
    return !in.bad;
}

static size_t count(struct field f, uint8_t c)
{
    size_t n = 0;
    for (size_t i = 0; i < f.len; i++) {
        n += f.p[i] == c;
    }
    return n;
}

static bool is_topic(struct field f)
{
    return f.len > 0 && count(f, '+') + count(f, '#') == 0 &&
           count(f, '/') < 200;
}

static bool begins(struct field f, const char *text)
{
    return f.len >= strlen(text) && memcmp(f.p, text, strlen(text)) == 0;
}

static struct field value(struct input *in, enum form form)
{
    if (form <= VARINT) {
        uint32_t n = form == VARINT ? varint(in, true) : number(in, form);
        return (struct field){.present = true, .number = n};
    }
    struct field f = span(in, number(in, 2));
    need(in, form == BINARY || is_text(f));
    need(in, form != TOPIC || is_topic(f));
    need(in, form != PAIR || is_text(span(in, number(in, 2))));
    return f;
}

static void read_properties(struct input *in, struct reference *r,
                            uint32_t place)
{
    struct field *all = place == WILL ? r->will_properties : r->properties;
    struct field f = span(in, r->level == 5 ? varint(in, true) : 0);
    struct input list = {f.p, f.len, false};
    while (!list.bad && list.len > 0) {
        uint32_t id = varint(&list, true);
        need(&list, id < REFERENCE_IDS && (known[id].places & IN(place)) != 0);
        if (!list.bad) {
            need(&list, !all[id].present || known[id].form == PAIR);
            f = all[id] = value(&list, known[id].form);
            need(&list, f.number >= known[id].min && f.number <= known[id].max);
        }
    }
    need(in, !list.bad && (all[METHOD].present || !all[DATA].present));
}

static void read_id(struct input *in, struct reference *r)
{
    r->id = number(in, 2);
    need(in, r->id != 0);
}

static void read_connect(struct input *in, struct reference *r)
{
    struct field name = value(in, TEXT);
    uint32_t level = number(in, 1);
    r->level = level == 0x83 || level == 0x84 ? level - 0x80 : level;
    need(in, name.len == 4 && begins(name, "MQTT"));
    need(in, r->level == 4 || r->level == 5);
    uint32_t flags = r->connect_flags = number(in, 1);
    need(in, (flags & 0x01) == 0 && (flags & 0x18) != 0x18);
    need(in, (flags & 0x04) != 0 || (flags & 0x38) == 0);
    need(in, r->level == 5 || (flags & 0xC0) != 0x40);
    r->keep_alive = number(in, 2);
    read_properties(in, r, CONNECT);
    r->client_id = value(in, TEXT);
    if ((flags & 0x04) != 0) {
        read_properties(in, r, WILL);
        r->topic = value(in, TOPIC);
        r->payload = value(in, BINARY);
    }
    if ((flags & 0x80) != 0) {
        r->username = value(in, TEXT);
    }
    if ((flags & 0x40) != 0) {
        r->password = value(in, BINARY);
    }
}

static void read_publish(struct input *in, struct reference *r)
{
    r->topic = value(in, TEXT);
    if ((r->flags & 0x06) != 0) {
        read_id(in, r);
    }
    read_properties(in, r, PUBLISH);
    need(in,
         r->topic.len > 0 ? is_topic(r->topic) : r->properties[ALIAS].present);
    r->payload = span(in, in->len);
}

static void read_reason(struct input *in, struct reference *r)
{
    if (r->level == 5 && in->len > 0) {
        r->reason = number(in, 1);
        need(in, r->reason == 0 ||
                     strchr(reasons[r->type], (int)r->reason) != NULL);
    }
    if (in->len > 0) {
        read_properties(in, r, r->type);
    }
}

static void read_ack(struct input *in, struct reference *r)
{
    read_id(in, r);
    read_reason(in, r);
}

static void read_auth(struct input *in, struct reference *r)
{
    read_reason(in, r);
    need(in, r->level == 5 && r->reason != 0 && r->properties[METHOD].present);
}

static void read_filters(struct input *in, struct reference *r)
{
    read_id(in, r);
    read_properties(in, r, r->type);
    do {
        struct field f = value(in, TEXT);
        f.number = r->type == SUBSCRIBE ? number(in, 1) : 0;
        need(in, f.number % 4 != 3 && f.number < (r->level == 5 ? 0x30u : 3u));
        need(in, (f.number & 0x04) == 0 || !begins(f, "$share/"));
        if (r->count < REFERENCE_FILTERS) {
            r->filters[r->count] = f;
        }
        r->count++;
    } while (!in->bad && in->len > 0);
}

static const struct {
    uint32_t flags; /* a bit for each value that they may have */
    void (*read)(struct input *in, struct reference *r);
} packets[16] = {
    [CONNECT] = {IN(0), read_connect},
    [PUBLISH] = {0x3C3F, read_publish}, /* no QoS 3, no DUP at QoS 0 */
    [PUBACK] = {IN(0), read_ack},
    [PUBREC] = {IN(0), read_ack},
    [PUBREL] = {IN(2), read_ack},
    [PUBCOMP] = {IN(0), read_ack},
    [SUBSCRIBE] = {IN(2), read_filters},
    [UNSUBSCRIBE] = {IN(2), read_filters},
    [PINGREQ] = {IN(0), NULL},
    [DISCONNECT] = {IN(0), read_reason},
    [AUTH] = {IN(0), read_auth},
};

bool reference_decode(struct reference *out, uint32_t level,
                      const uint8_t *data, size_t size)
{
    struct input in = {data, size, false};
    uint32_t first = number(&in, 1);
    *out = (struct reference){
        .level = level, .type = first / 16, .flags = first % 16};
    need(&in, (packets[out->type].flags & IN(out->flags)) != 0);
    struct field f = span(&in, varint(&in, level == 5));
    struct input body = {f.p, f.len, in.bad};
    if (!body.bad && packets[out->type].read != NULL) {
        packets[out->type].read(&body, out);
    }
    return !body.bad && body.len == 0;
}
