/* Who may publish late: by chance, and otherwise when asked again. Some nodes
 * have nobody that decides. Takes the place of broker/auth/access.c. */
#include "tests/sim/sim_mqtt.h"

#include "base/hash.h"
#include "broker/auth/access.h"

enum { REFUSED_OF = 6, FREE_OF = 4 };

const char *mq_listener(const struct mq_role *role)
{
    return role->will_delay_s > 0 ? "ssl:8883" : "tcp:default";
}

static const struct mq_node *node_of(const struct access *a)
{
    return (const struct mq_node *)(const void *)a;
}

uint32_t access_message_size_max(const struct access *a)
{
    return 0;
}

bool access_decides(const struct access *a)
{
    const struct sim_node *n = node_of(a)->node;
    uint64_t life[] = {n->id, n->incarnation};
    return hash_stable(2, life, sizeof(life)) % FREE_OF != 0;
}

static void check_identity(const struct machine_late *late,
                           const struct mq_message *m, uint64_t number)
{
    const struct mq_role *role = &mq_roles[m->publisher];
    if (!bytes_equal_str(late->client_id, role->id) ||
        !bytes_equal_str(late->listener, mq_listener(role)) ||
        !bytes_equal_str(late->message.topic, mq_topics[m->topic])) {
        sim_fail("the right to message %llu of %s is asked for another one",
                 (unsigned long long)number, role->id);
    }
}

bool access_allow_late(struct access *a, const struct machine_late *late)
{
    const struct mq_node *n = node_of(a);
    struct reader r = reader_of(late->message.payload);
    uint64_t number = reader_u64(&r);
    check_identity(late, mq_message(n->shared, number), number);
    (void)u64map_put(&n->shared->late, late->id, (void *)(uintptr_t)number);
    uint64_t when[] = {late->id, sim_node_applied(n->node)};
    return hash_stable(1, when, sizeof(when)) % REFUSED_OF != 0;
}

/* ---- it lives as long as its node, and there are no plugins */

struct access *access_ref(struct access *a)
{
    return a;
}

void access_unref(struct access *a)
{
}

void access_serve(struct access *a,
                  bool (*publish)(void *ctx, const struct avocet_message *m),
                  void *ctx)
{
}

void access_lead(struct access *a, bool leads)
{
}

void access_session_ended(struct access *a, struct bytes client_id,
                          struct bytes username, struct bytes peer,
                          struct bytes listener)
{
}
