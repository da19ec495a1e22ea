/* Alarms as JSON rows, and the view of them with one row for each cause. Pure.
 */
#ifndef ADMIN_HTTP_MONITORING_FINDINGS_ROWS_H
#define ADMIN_HTTP_MONITORING_FINDINGS_ROWS_H

#include "admin/http/monitoring/findings/finding.h"

#include <jansson.h>

/* A row without its node and times. */
json_t *alarm_row_create(const struct finding *f);
/* Derives missing fields from `name` and `message`, which is all that nodes
 * before version 0.5.0 send and store. */
void alarm_row_complete(json_t *row);
enum severity alarm_row_severity(const json_t *row);
void alarm_row_set_severity(json_t *row, enum severity severity);
/* An empty name means none. */
void alarm_row_set_tenant(json_t *row, struct bytes tenant);

/* Takes complete rows, and returns those that this tenant sees. */
json_t *alarm_rows_of_tenant(json_t *rows, struct bytes tenant);

/* Takes the complete rows of all nodes, and returns one for each cause, with
 * the fields `nodes` and `related`. Active alarms are sorted by severity;
 * otherwise the latest comes first. */
json_t *alarm_rows_merge(json_t *rows);

#endif
