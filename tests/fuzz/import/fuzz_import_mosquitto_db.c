/* Whatever a mosquitto.db holds, a node accepts every record made from it. */
#include "admin/import/mosquitto_records.h"
#include "base/mem.h"

#include <assert.h>

#define NOW_MS UINT64_C(1700000000000)

// NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool on_record(void *ctx, const struct import_record *record,
                      size_t items)
{
    struct buf encoded = {0};
    struct import_record decoded;
    import_record_encode(&encoded, record);
    assert(items > 0 && import_record_decode(&decoded, buf_bytes(&encoded)));
    buf_close(&encoded);
    return true;
}

static bool on_flush(void *ctx)
{
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct mosquitto_db db;
    struct report report;
    report_init(&report);
    if (mosquitto_db_parse(&db, bytes_of(data, size), &report)) {
        enum import_status *sessions =
            mem_zalloc(db.clients.count, sizeof *sessions);
        assert(mosquitto_records(
            &(struct mosquitto_conversion){.db = &db,
                                           .now_ms = NOW_MS,
                                           .sessions = sessions,
                                           .report = &report,
                                           .emit = on_record,
                                           .flush = on_flush}));
        mem_free(sessions);
    } else {
        assert(!report_ok(&report));
    }
    mosquitto_db_close(&db);
    report_close(&report);
    return 0;
}
