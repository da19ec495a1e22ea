/* Reports probable mistakes in use.
 * Owner: the admin thread, except mistakes_sample_zones(). */
#ifndef ADMIN_HTTP_MONITORING_CHECKS_MISTAKES_H
#define ADMIN_HTTP_MONITORING_CHECKS_MISTAKES_H

#include "admin/http/monitoring/findings/finding.h"
#include "broker/state/ground/delayed.h"

void mistakes_check(struct findings *out);

/* Cluster thread. Appends the next few cron schedules, and advances the cursor,
 * which starts at zero and wraps around. */
void mistakes_sample_zones(struct buf *out, const struct delayed *delayed,
                           struct pair *cursor);
/* Compares such a sample with this host's time zone data. Returns false if a
 * schedule is outdated. The caller then keeps its cursor, so that the alarm
 * lasts until that schedule is corrected. */
bool mistakes_check_zones(struct bytes sample);

#endif
