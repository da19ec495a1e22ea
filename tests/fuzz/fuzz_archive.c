/* The input as the contents of each file of the monitoring archive. Whatever
 * was accepted can be shown and stored again. */
#include "admin/http/auth/audit.h"
#include "admin/http/monitoring/alarms.h"
#include "admin/http/monitoring/group_history.h"
#include "admin/http/monitoring/monitor.h"

#define NOW_S UINT64_C(1900000000)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size); /* NOLINT */

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) /* NOLINT */
{
    static struct monitor_point points[MONITOR_POINTS_MAX];
    struct bytes input = bytes_of(data, size);
    struct reader in = reader_of(input);
    struct buf out = {0};
    uint64_t width_s = 0;

    struct monitor *monitor = monitor_create();
    (void)monitor_decode(monitor, &in);
    (void)monitor_read(monitor, NOW_S, 3600, points, &width_s);
    monitor_encode(monitor, &out);
    monitor_destroy(monitor);

    struct group_history *groups = group_history_create();
    (void)group_history_decode(groups, input);
    group_history_encode(groups, &out);
    group_history_destroy(groups);

    struct alarms *alarms = alarms_create(NULL, NULL);
    (void)alarms_decode(alarms, input);
    json_decref(alarms_json(alarms, false, NOW_S * 1000));
    alarms_encode(alarms, NOW_S * 1000, &out);
    alarms_destroy(alarms);

    struct audit *audit = audit_create();
    (void)audit_decode(audit, input);
    audit_encode(audit, &out);
    audit_destroy(audit);

    buf_close(&out);
    return 0;
}
