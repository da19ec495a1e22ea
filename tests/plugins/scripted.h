/* A plugin whose callbacks the test sets: load SCRIPTED_PLUGIN by dlopen() and
 * take its symbol "scripted". The option "name" tells instances apart; with the
 * option "fail" open() fails with that sentence. */
#ifndef TESTS_PLUGINS_SCRIPTED_H
#define TESTS_PLUGINS_SCRIPTED_H

#include "plugins/api/avocet_plugin.h"

#include <stdatomic.h>

#define SCRIPTED_INSTANCES_MAX 8u

struct scripted_state {
    const struct avocet_host *host;
    const char *name;
    unsigned number; /* in order of opening, from 0 */
};

/* A hook that is NULL answers AVOCET_IGNORE. */
struct scripted {
    int (*authenticate)(struct scripted_state *s,
                        const struct avocet_client *client,
                        const struct avocet_credentials *credentials,
                        uint64_t request);
    int (*authorise)(struct scripted_state *s,
                     const struct avocet_client *client,
                     const struct avocet_act *act, uint64_t request);
    int (*start)(struct scripted_state *s, const struct avocet_client *client,
                 const struct avocet_step *step, void **exchange,
                 struct avocet_result *result, uint64_t request);
    int (*next)(struct scripted_state *s, const struct avocet_client *client,
                const struct avocet_step *step, void *exchange,
                struct avocet_result *result, uint64_t request);
    void (*end)(struct scripted_state *s, void *exchange);
    size_t (*key)(struct scripted_state *s, uint32_t listener, const char *hint,
                  const char *identity, uint8_t *key, size_t size);
    void (*event)(struct scripted_state *s, const struct avocet_client *client,
                  int event, uint8_t reason);
    void (*stop)(struct scripted_state *s);
    atomic_uint opened, stopped, closed, ended;
    struct scripted_state states[SCRIPTED_INSTANCES_MAX];
    struct avocet_plugin plugin; /* what is exported; may be changed before */
};

#endif
