#include "broker/sinks/legacy.h"

#include "base/mem.h"

#include <stdatomic.h>

/* Interface 1 does not declare them, so these are those of all known types. */
static const char *const address_fields[] = {
    "url",          "proxy",          "cafile",
    "headers.host", "connection",     "bootstrap_servers",
    "tls",          "sasl_mechanism", NULL};

/* One for each loaded shared object; a race can add a harmless second one. */
struct adapter {
    const void *old;
    struct sink_destination destination;
    struct adapter *next;
};

static struct adapter *_Atomic adapters;

static struct sink_destination from_v1(const struct sink_destination_v1 *old)
{
    return (struct sink_destination){.version = old->version,
                                     .type = old->type,
                                     .default_batch_size =
                                         old->default_batch_size,
                                     .address_fields = address_fields,
                                     .validate = old->validate,
                                     .redact = old->redact,
                                     .open = old->open,
                                     .deliver = old->deliver,
                                     .test = old->test,
                                     .interrupt = old->interrupt,
                                     .close = old->close};
}

/* Interface 2, of Avocet 0.3.0, ends before `pool`. */
static struct sink_destination from_v2(const void *old)
{
    struct sink_destination destination = {0};
    memcpy(&destination, old, offsetof(struct sink_destination, pool));
    return destination;
}

static struct adapter *add_adapter(const void *old, uint32_t version)
{
    struct adapter *adapter = mem_alloc(sizeof *adapter);
    *adapter = (struct adapter){.old = old,
                                .destination =
                                    version == 1 ? from_v1(old) : from_v2(old),
                                .next = atomic_load(&adapters)};
    while (!atomic_compare_exchange_weak(&adapters, &adapter->next, adapter)) {
    }
    return adapter;
}

const struct sink_destination *sink_destination_adapt(const void *exported)
{
    uint32_t version = *(const uint32_t *)exported;
    if (version != 1 && version != 2) {
        return version == SINK_INTERFACE_VERSION ? exported : NULL;
    }
    struct adapter *adapter = atomic_load(&adapters);
    while (adapter != NULL && adapter->old != exported) {
        adapter = adapter->next;
    }
    if (adapter == NULL) {
        adapter = add_adapter(exported, version);
    }
    return &adapter->destination;
}
