#include "broker/bridge/subscriber.h"

#include "base/mem.h"

#define FILTERS_MAX 8U /* of one SUBSCRIBE: the limit of AWS IoT Core */
/* At most so many bytes of a SUBSCRIBE are not filters, or surround one. */
#define PACKET_OVERHEAD 8U
#define FILTER_OVERHEAD 3U

static const uint64_t retry_delay_ms[] = {[SIDE_LOCAL] = 200,
                                          [SIDE_REMOTE] = 10000};

void subscriber_init(struct subscriber *s, struct peer *peer,
                     const struct topics *topics)
{
    *s = (struct subscriber){.peer = peer,
                             .topics = topics,
                             .states =
                                 mem_zalloc(topics->count, sizeof *s->states)};
}

static uint16_t next_id(struct subscriber *s)
{
    s->last_id = (uint16_t)((s->last_id + 1U) | (PEER_PUBLISH_IDS + 1));
    return s->last_id;
}

static uint8_t retain_handling_of(const struct topic_rule *rule,
                                  enum retained_wish wish)
{
    enum { SEND, SEND_IF_NEW, DO_NOT_SEND };
    bool is_two_way = rule->from[SIDE_LOCAL] && rule->from[SIDE_REMOTE];
    if (wish == RETAINED_ALL || wish == RETAINED_OF_NEW_FILTERS) {
        return wish == RETAINED_ALL ? SEND : SEND_IF_NEW;
    }
    return is_two_way == (wish == RETAINED_OF_TWO_WAY_RULES) ? SEND
                                                             : DO_NOT_SEND;
}

static struct packet_filter filter_of(const struct subscriber *s,
                                      const struct topic_rule *rule)
{
    enum side side = s->peer->side;
    bool is_shared = rule->filter[side] != rule->subscription[side];
    return (struct packet_filter){.filter = bytes_str(rule->subscription[side]),
                                  .qos = rule->qos,
                                  .no_local = !is_shared, /* [MQTT-3.8.3-4] */
                                  .retain_as_published = true,
                                  .retain_handling =
                                      retain_handling_of(rule, s->wish)};
}

/* A filter that the CONNACK rules out would end the connection. */
static uint8_t check_terms(const struct peer_terms *terms, const char *filter)
{
    if (!terms->wildcards && strpbrk(filter, "+#") != NULL) {
        return REASON_WILDCARDS_NOT_SUPPORTED;
    }
    if (!terms->shared && strncmp(filter, "$share/", strlen("$share/")) == 0) {
        return REASON_SHARED_NOT_SUPPORTED;
    }
    return strlen(filter) + FILTER_OVERHEAD + PACKET_OVERHEAD >
                   terms->packet_max
               ? REASON_PACKET_TOO_LARGE
               : 0;
}

/* Sends one packet for the rules from `at` on. Returns the next rule. */
static size_t send_packet(struct subscriber *s, size_t at, bool only_refused)
{
    struct peer *p = s->peer;
    struct packet_filter filters[FILTERS_MAX];
    size_t count = 0;
    size_t size = PACKET_OVERHEAD;
    uint16_t id = next_id(s);
    for (; at < s->topics->count && count < FILTERS_MAX; at++) {
        const struct topic_rule *rule = &s->topics->v[at];
        struct subscription_state *state = &s->states[at];
        if (!rule->from[p->side] || state->id != 0 ||
            (only_refused && state->refusal == 0)) {
            continue;
        }
        uint8_t refusal = check_terms(&p->terms, rule->subscription[p->side]);
        if (refusal != 0) {
            state->refusal = refusal;
            continue;
        }
        filters[count] = filter_of(s, rule);
        size += filters[count].filter.len + FILTER_OVERHEAD;
        if (size > p->terms.packet_max) {
            break;
        }
        count++;
        state->id = id;
        s->pending += state->refusal == 0;
    }
    if (count > 0) {
        packet_subscribe_encode(&p->out, p->hello.version, id, filters, count,
                                (struct bytes){0});
    }
    return at;
}

static void request(struct subscriber *s, bool only_refused)
{
    s->retry_ms = s->peer->now_ms + retry_delay_ms[s->peer->side];
    for (size_t at = 0; at < s->topics->count;) {
        at = send_packet(s, at, only_refused);
    }
}

void subscriber_request(struct subscriber *s, enum retained_wish wish)
{
    s->wish = wish;
    s->requested = true;
    request(s, false);
}

void subscriber_step(struct subscriber *s)
{
    s->is_ready |= s->requested && s->pending == 0;
    if (s->requested && s->peer->now_ms >= s->retry_ms) {
        request(s, true);
    }
}

void subscriber_remove(struct subscriber *s, struct bytes filter)
{
    if (s->removal_id == 0) {
        s->removal_id = next_id(s);
        buf_clear(&s->removal);
        buf_add(&s->removal, filter.p, filter.len);
        packet_unsubscribe_encode(&s->peer->out, s->peer->hello.version,
                                  s->removal_id, &filter, 1, (struct bytes){0});
    }
}

struct bytes subscriber_on_ack(struct subscriber *s, uint16_t id,
                               struct bytes reasons)
{
    if (id == s->removal_id) {
        s->removal_id = 0;
        return buf_bytes(&s->removal);
    }
    struct reader r = reader_of(reasons);
    for (size_t i = 0; i < s->topics->count; i++) {
        struct subscription_state *state = &s->states[i];
        if (state->id == id) {
            uint8_t reason =
                reader_left(&r) > 0 ? reader_u8(&r) : REASON_UNSPECIFIED;
            s->pending -= state->refusal == 0;
            *state = (struct subscription_state){
                .refusal = reason >= REASON_UNSPECIFIED ? reason : 0};
        }
    }
    return (struct bytes){0};
}

const char *subscriber_refused(const struct subscriber *s, uint8_t *reason)
{
    for (size_t i = 0; i < s->topics->count; i++) {
        if (s->states[i].refusal != 0) {
            *reason = s->states[i].refusal;
            return s->topics->v[i].subscription[s->peer->side];
        }
    }
    return NULL;
}

void subscriber_on_down(struct subscriber *s)
{
    for (size_t i = 0; i < s->topics->count; i++) {
        s->states[i].id = 0;
    }
    s->requested = false;
    s->is_ready = false;
    s->pending = 0;
    s->removal_id = 0;
}

void subscriber_close(struct subscriber *s)
{
    mem_free(s->states);
    buf_close(&s->removal);
}
