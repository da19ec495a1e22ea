/* The broker as a library: start and stop of everything. admin/ uses this,
 * replica.h and exchange_call; nothing else. */
#ifndef BROKER_BROKER_H
#define BROKER_BROKER_H

#include "broker/config/config.h"
#include "broker/replica/replica.h"

struct broker;
struct sinks;

/* Would a broker with this configuration start, as far as its files tell
 * (plugins and what they read, certificates)? Opens and closes them; binds and
 * writes nothing. 0 or an ERR_* with a sentence in error (256 bytes). */
int broker_check(const struct config *cfg, char *error);
/* Opens storage, joins the cluster thread and workers together, binds the
 * listeners. 0 or an ERR_* with a sentence in error (256 bytes). `cfg` must
 * outlive the broker. */
int broker_open(struct broker **out, const struct config *cfg, char *error);
void broker_start(struct broker *b);
/* Stops accepting, tells clients (0x8B), flushes, hands leadership over. */
void broker_stop(struct broker *b, bool graceful);
void broker_close(struct broker *b);
/* While it runs, on the thread that started it: what can change (limits,
 * rights, certificates, the listeners' policies) takes effect everywhere before
 * it returns; `cfg` must outlive the broker
 * or the next reload. On an error nothing changes. 0 or an ERR_* with a
 * sentence in error (256 bytes). */
int broker_reload(struct broker *b, const struct config *cfg, char *error);
/* Options that the cluster sets for all nodes (config_share()). Before
 * broker_start(): `fn` hears, on the cluster thread, that they have changed;
 * then the thread that started the broker has it take them over. */
void broker_on_shared(struct broker *b, void (*fn)(void));
void broker_take_shared(struct broker *b);
/* The configuration in force: the last one, with what the cluster sets. On the
 * thread that started the broker, until it changes. */
const struct config *broker_config_now(const struct broker *b);

/* True until the node has caught up once and accepts clients. Any thread. */
bool broker_is_starting(const struct broker *b);
struct replica *broker_replica(struct broker *b);
struct sinks *broker_sinks(struct broker *b);
unsigned broker_worker_count(const struct broker *b);
struct worker *broker_worker(struct broker *b, unsigned i);
/* The port that listener i is bound to. */
uint16_t broker_listener_port(const struct broker *b, size_t i);
/* How many connections it has; below WORKER_LISTENERS_MAX. Any thread. */
_Atomic uint32_t *broker_listener_connections(struct broker *b, size_t i);
/* The one of the start. Any thread. */
const struct config *broker_config(const struct broker *b);
/* boot_ms of the start. */
uint64_t broker_started_ms(const struct broker *b);

#endif
