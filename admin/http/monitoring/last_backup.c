#include "admin/http/monitoring/last_backup.h"

#include "admin/http/core/records.h"

#define KIND "backup"
#define NAME "verified"

static void reply(struct request *q, struct job *j)
{
    uint64_t time_s = last_backup_time_s(j);
    json_t *at = time_s > 0 ? json_time(time_s * 1000) : json_null();
    request_reply(q, 200, json_pack("{s:o}", "verified_at", at));
}

void api_last_backup_get(struct request *q)
{
    last_backup_read(q, reply);
}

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
