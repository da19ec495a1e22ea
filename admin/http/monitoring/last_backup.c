#include "admin/http/monitoring/last_backup.h"

#include "admin/http/core/records.h"

#define KIND "backup"
#define NAME "verified"

void api_last_backup_record(struct request *q)
{
    json_t *record = json_pack("{s:o}", "time_s", json_uint(q->now_ms / 1000));
    record_set(q, KIND, bytes_str(NAME), record, record_changed);
    json_decref(record);
}

void last_backup_read(struct request *q, job_done_fn *done)
{
    records_read(q, KIND, bytes_str(NAME), done);
}

uint64_t last_backup_time_s(const struct job *j)
{
    json_t *record = record_only((const struct setting_rows *)j);
    json_int_t time_s = json_integer_value(json_object_get(record, "time_s"));
    json_decref(record);
    return (uint64_t)time_s;
}
