/* A stored tenant survives being encoded again, and can be shown. */
#include "admin/http/core/tenant_json.h"

#include <assert.h>

// NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct tenant first;
    struct tenant second;
    if (!tenant_decode(bytes_of(data, size), &first)) {
        return 0;
    }
    struct buf value = {0};
    tenant_encode(&value, &first);
    bool valid = tenant_decode(buf_bytes(&value), &second);
    assert(valid && second.shared_names == first.shared_names &&
           second.member_count == first.member_count);
    for (size_t i = 0; i < first.member_count; i++) {
        assert(delayed_owner_equal(first.members[i], second.members[i]));
    }
    assert(second.topic_count == first.topic_count &&
           memcmp(second.limits, first.limits, sizeof first.limits) == 0);
    json_decref(tenant_json(&second));
    buf_close(&value);
    return 0;
}
