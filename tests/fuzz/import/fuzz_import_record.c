/* An import record that decodes has a stable encoding. */
#include "broker/state/ground/import_record.h"

#include <assert.h>

// NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct import_record record;
    struct buf first = {0};
    struct buf second = {0};
    if (import_record_decode(&record, bytes_of(data, size))) {
        import_record_encode(&first, &record);
        assert(import_record_decode(&record, buf_bytes(&first)));
        import_record_encode(&second, &record);
        assert(bytes_equal(buf_bytes(&first), buf_bytes(&second)));
    }
    buf_close(&first);
    buf_close(&second);
    return 0;
}
