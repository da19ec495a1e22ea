/* The main thread: changes the phase, waits for progress and takes samples. */
#ifndef MQTTLOAD_CONTROL_H
#define MQTTLOAD_CONTROL_H

#include "tests/bench/mqttload/connection.h"

typedef struct { uint64_t t, pub, acked, recv, cpu, kernel, self; } snap;

extern const char *stage;
extern uint64_t pr_last, pr_pub, pr_recv, t_begin;

uint64_t pid_cpu(uint64_t *kernel);
uint64_t pid_rss(void);
snap take(void);
void progress(void);
void set_phase(int ph);
void wait_until(uint64_t t);
void wait_open(size_t off, uint64_t want, const char *what);
uint64_t expected(uint64_t *per_sub);
void wait_drain(uint64_t want);

#endif
