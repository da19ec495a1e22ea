#include "broker/session/pacing/job_client.h"

#include "base/hash.h"

#include <ctype.h>
#include <stdatomic.h>
#include <string.h>

#define HANGS_MAX 256U

/* A ring that the workers share, because a client can return to any of them.
 * The high half of a slot is the hash of a client id, and the low half is the
 * second at which it expires. */
static _Atomic uint64_t hangs[HANGS_MAX];
static _Atomic unsigned hang_count;

static uint64_t key_of(struct bytes client_id)
{
    return (uint32_t)hash_bytes(client_id.p, client_id.len);
}

void job_client_note_hang(struct bytes client_id, uint64_t now_ms)
{
    uint32_t end_s = (uint32_t)((now_ms + JOB_WINDOW_HUNG_MS) / 1000);
    unsigned slot = atomic_fetch_add(&hang_count, 1) % HANGS_MAX;
    atomic_store(&hangs[slot], key_of(client_id) << 32 | end_s);
}

static bool has_hung(struct bytes client_id, uint64_t now_ms)
{
    uint64_t key = key_of(client_id);
    for (unsigned i = 0; i < HANGS_MAX; i++) {
        uint64_t hang = atomic_load(&hangs[i]);
        if (hang >> 32 == key && now_ms / 1000 < (uint32_t)hang) {
            return true;
        }
    }
    return false;
}

/* MqttClient.generateClientId() returns "paho" and a number. Nothing else that
 * Paho for Java sends distinguishes it from a pool or a batch writer. */
static bool is_from_paho(struct bytes id)
{
    struct bytes prefix = bytes_str("paho");
    return id.len > prefix.len && memcmp(id.p, prefix.p, prefix.len) == 0 &&
           isdigit(id.p[prefix.len]);
}

enum job_client job_client_classify(struct bytes client_id, uint64_t now_ms)
{
    if (has_hung(client_id, now_ms)) {
        return JOB_CLIENT_HUNG;
    }
    return is_from_paho(client_id) ? JOB_CLIENT_PAHO : JOB_CLIENT_UNKNOWN;
}
