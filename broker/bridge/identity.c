#include "broker/bridge/identity.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/rand.h"
#include "base/units.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define RETRY_MS 1000u

void identity_init(struct identity *id, const struct settings *settings)
{
    bool is_unique = false; /* also for any other text */
    (void)units_parse_switch(bytes_str(getenv("AVOCET_UNIQUE_BRIDGE_IDS")),
                             &is_unique);
    *id = (struct identity){
        .settings = settings,
        .setting = mem_printf("bridge_client_id/%s", settings->name),
        .wants_suffix = is_unique,
        .claim_fd = -1,
        .published = -1};
}

static void forget_ids(struct identity *id)
{
    mem_free(id->remote_id);
    mem_free(id->local_id);
    mem_free(id->state_topic);
}

void identity_close(struct identity *id)
{
    if (id->claim_fd >= 0) {
        (void)close(id->claim_fd);
    }
    forget_ids(id);
    mem_free(id->setting);
    mem_free(id->candidate);
}

/* ---- client IDs */
/* Binds an abstract Unix socket that is named after the remote address and the
 * ID. Returns false only if another bridge on this host holds the name. */
static bool claim(struct identity *id, const char *client_id)
{
    assert(id->claim_fd < 0);
    const struct address *remote = &id->settings->addresses[0];
    char *key = mem_printf("%s %s %s", remote->host, remote->port, client_id);
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    (void)snprintf(name.sun_path + 1, sizeof name.sun_path - 1,
                   "avocet-bridge-%016" PRIx64,
                   hash_stable(0, key, strlen(key)));
    mem_free(key);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return true;
    }
    if (bind(fd, (const struct sockaddr *)&name, sizeof name) != 0) {
        bool taken = errno == EADDRINUSE;
        (void)close(fd);
        return !taken;
    }
    id->claim_fd = fd;
    return true;
}

/* Version 0.1.0 always named the local session after the remote ID. */
static bool has_derived_session(const struct bridge_node *node,
                                const char *remote_id)
{
    char *local_id = mem_printf("local.%s", remote_id);
    bool found = node->has_session(node->ctx, local_id);
    mem_free(local_id);
    return found;
}

/* The default ID of version 0.1.0 if it has a session, else NULL. */
static char *find_legacy_id(const struct identity *id,
                            const struct bridge_node *node)
{
    char *legacy = mem_printf("bridge.%s", id->settings->written_name);
    if (has_derived_session(node, legacy)) {
        return legacy;
    }
    mem_free(legacy);
    return NULL;
}

static char *choose_default(struct identity *id, const struct bridge_node *node)
{
    char *chosen = find_legacy_id(id, node);
    if (chosen != NULL) {
        return chosen;
    }
    char host[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host, sizeof host - 1);
    chosen = mem_printf("%s.%s", host, id->settings->name);
    if (!id->wants_suffix && claim(id, chosen)) {
        return chosen;
    }
    mem_free(chosen);
    uint64_t suffix = 0;
    rand_secret(&suffix, sizeof suffix);
    return mem_printf("%s.%s.%012" PRIx64, host, id->settings->name,
                      suffix >> 16);
}

/* Returns NULL while the ID is not known. */
static char *find_remote_id(struct identity *id, const struct bridge_node *node)
{
    if (id->settings->client_id != NULL) {
        return mem_strdup(id->settings->client_id);
    }
    struct bytes stored = node->setting(node->ctx, id->setting);
    if (stored.len > 0) {
        return mem_strndup((const char *)stored.p, stored.len);
    }
    if (!node->leads) {
        return NULL;
    }
    uint64_t now = clock_mono_ms();
    if (now >= id->retry_at_ms) {
        id->retry_at_ms = now + RETRY_MS;
        if (id->candidate == NULL) {
            id->candidate = choose_default(id, node);
        }
        node->store_setting(node->ctx, id->setting, id->candidate);
    }
    return NULL;
}

static bool is_derived_from(struct bytes local_id, const char *remote_id)
{
    char *derived = mem_printf("local.%s", remote_id);
    bool same = bytes_equal_str(local_id, derived);
    mem_free(derived);
    return same;
}

static bool sibling_may_use(const struct settings *s, struct bytes local_id)
{
    for (size_t i = 0; i < s->sibling_count; i++) {
        const struct settings *other = s->siblings[i];
        if (other != s && (strcmp(other->name, s->name) == 0 ||
                           bytes_equal_str(local_id, other->local_client_id) ||
                           (other->client_id != NULL &&
                            is_derived_from(local_id, other->client_id)))) {
            return true;
        }
    }
    return false;
}

/* A new remote_clientid must not leave the bridge's backlog behind. */
static char *derive_local_id(const struct settings *s,
                             const struct bridge_node *node,
                             const char *remote_id)
{
    struct bytes before = has_derived_session(node, remote_id)
                              ? (struct bytes){0}
                              : node->session_of(node->ctx, s->name);
    return before.len > 0 && !sibling_may_use(s, before)
               ? mem_strndup((const char *)before.p, before.len)
               : mem_printf("local.%s", remote_id);
}

static bool resolve(struct identity *id, const struct bridge_node *node)
{
    const struct settings *s = id->settings;
    char *remote_id = find_remote_id(id, node);
    if (remote_id == NULL) {
        return false;
    }
    bool derived = s->local_client_id == NULL ||
                   (!s->shares_client_id &&
                    !node->has_session(node->ctx, s->local_client_id) &&
                    has_derived_session(node, remote_id));
    forget_ids(id);
    id->remote_id = remote_id;
    id->local_id = derived ? derive_local_id(s, node, remote_id)
                           : mem_strdup(s->local_client_id);
    id->state_topic =
        s->notification_topic != NULL
            ? mem_strdup(s->notification_topic)
            : mem_printf("$SYS/broker/connection/%s/state", remote_id);
    /* A follower's state may be behind, so its result is provisional. */
    atomic_store(&id->resolved, node->leads);
    return true;
}

/* After a restart, or a reload whose previous instance has now gone. */
static void renew_claim(struct identity *id)
{
    uint64_t now = clock_mono_ms();
    if (id->settings->client_id == NULL && id->claim_fd < 0 &&
        now >= id->retry_at_ms) {
        id->retry_at_ms = now + RETRY_MS;
        (void)claim(id, id->remote_id);
    }
}

/* ---- polling */
static void publish_state(struct identity *id, const struct bridge_node *node)
{
    int state = atomic_load(&id->connected) ? 1 : 0;
    if (!node->leads) {
        id->published = -1;
    } else if (id->settings->notify_local && state != id->published) {
        node->publish_retained(node->ctx, id->state_topic,
                               state == 1 ? "1" : "0");
        id->published = state;
    }
}

static bool is_queueing(struct identity *id, const struct bridge_node *node)
{
    const struct topics *topics = &id->settings->topics;
    for (; id->subscribed < topics->count; id->subscribed++) {
        const struct topic_rule *rule = &topics->v[id->subscribed];
        if (rule->from[SIDE_LOCAL] &&
            (id->local_id == NULL ||
             !node->is_subscribed(node->ctx, id->local_id,
                                  rule->subscription[SIDE_LOCAL]))) {
            return false;
        }
    }
    return true;
}

bool identity_poll(struct identity *id, const struct bridge_node *node)
{
    if (atomic_load(&id->resolved) || resolve(id, node)) {
        publish_state(id, node);
    }
    if (atomic_load(&id->resolved)) {
        renew_claim(id);
    }
    return id->settings->local_clean || is_queueing(id, node);
}
