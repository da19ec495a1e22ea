/* Prints results as text or JSON. */
#ifndef MQTTLOAD_REPORT_H
#define MQTTLOAD_REPORT_H

#include "tests/bench/mqttload/connection.h"

void em_i(const char *k, uint64_t v);
void em_f(const char *k, double v);
void em_s(const char *k, const char *v);
void em_hist(const char *k, const hist *h);      /* in microseconds */
hist *merged(size_t off);
#define MERGED(f) merged(offsetof(thr, f))

#endif
