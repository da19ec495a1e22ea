/* What plugins publish: through the log, as what comes over HTTP does. */
#include "broker/replica/internal.h"

#include "base/mem.h"
#include "broker/mqtt/packet.h"
#include "broker/mqtt/step.h"
#include "broker/mqtt/topic.h"
#include "plugins/api/avocet_plugin.h"

#include <stdatomic.h>

/* Of all plugins; beyond, they are told to try again. */
#define WAITING_MAX  4096u
#define WAITING_SIZE (32u << 20)

struct publishing {
    struct exchange_call call;
    struct buf command;
};

static _Atomic size_t waiting, waiting_bytes;

static void release(struct publishing *p)
{
    atomic_fetch_sub(&waiting, 1);
    atomic_fetch_sub(&waiting_bytes, p->command.len);
    buf_close(&p->command);
    mem_free(p);
}

static void applied(void *ctx, int status, const struct machine_result *result)
{
    release(ctx);
}

static void submit(void *owner, struct exchange_call *call)
{
    struct publishing *p = container_of(call, struct publishing, call);
    /* Never refused here: the plugin was told that it is accepted. */
    replica_propose_part(owner, REPLICA_PART_SUBMIT, buf_bytes(&p->command), 1,
                         p, applied);
}

/* Those that go on to receivers, if all are good. */
static bool take_properties(struct command_publish *c, struct buf *out,
                            struct avocet_text list)
{
    struct buf whole = {0};
    struct properties props = {0};
    uint8_t *end = packet_varint_put(buf_reserve(&whole, 4),
                                     (uint32_t)(list.size & 0xFFFFFFFu));
    whole.len = (size_t)(end - whole.data);
    buf_add(&whole, list.data, list.size);
    struct reader r = reader_of(buf_bytes(&whole));
    bool good = property_decode(&props, &r, PACKET_PUBLISH, true) == 0;
    if (good) {
        struct buf filtered = {0};
        message_filter_properties(&filtered, &props);
        good = step_put_relayed(out, buf_bytes(&filtered));
        buf_close(&filtered);
        c->message.properties = buf_bytes(out);
        c->expiry_s = property_has(&props, PROPERTY_MESSAGE_EXPIRY)
                          ? props.message_expiry
                          : UINT32_MAX;
    }
    buf_close(&whole);
    return good;
}

static bool compose(struct publishing *p, const struct avocet_message *m)
{
    struct buf properties = {0};
    struct topic_publish topic;
    struct command c = {.type = COMMAND_PUBLISH};
    c.publish.message = (struct message_parts){
        .topic = bytes_of(m->topic.data, m->topic.size),
        .payload = bytes_of(m->payload.data, m->payload.size),
        .qos = m->qos,
        .retain = m->retain != 0};
    bool good = m->qos <= 2 && m->payload.size <= WAITING_SIZE &&
                topic_name_check(c.publish.message.topic) == 0 &&
                topic_publish_parse(&topic, c.publish.message.topic) == 0 &&
                topic.kind == TOPIC_PLAIN &&
                !step_is_requested(topic.topic, (struct bytes){0}) &&
                take_properties(&c.publish, &properties, m->properties);
    if (good) {
        command_encode(&p->command, &c);
    }
    buf_close(&properties);
    return good;
}

bool replica_publish(void *replica, const struct avocet_message *m)
{
    struct publishing *p = mem_zalloc(1, sizeof *p);
    const struct cluster *cluster = replica_cluster(replica);
    bool good = cluster_refusal(cluster) == CLUSTER_ACCEPTS &&
                !*cluster_paused(cluster) && compose(p, m);
    size_t before = atomic_fetch_add(&waiting, 1);
    size_t bytes = atomic_fetch_add(&waiting_bytes, p->command.len);
    if (!good || before >= WAITING_MAX || bytes >= WAITING_SIZE) {
        release(p);
        return false;
    }
    p->call =
        (struct exchange_call){.item = {.type = EXCHANGE_CALL}, .fn = submit};
    inbox_post(replica_inbox(replica), &p->call.item);
    return true;
}
