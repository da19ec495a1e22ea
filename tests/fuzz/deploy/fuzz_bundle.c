/* The bundles of `avocetctl cluster install`. No accepted host can add a word
 * to the configuration or leave a directory. */
#include "admin/avocetctl/deploy/bundle.h"

#include <assert.h>
#include <stdint.h>
#include <string.h>

// NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    json_t *object = json_loadb((const char *)data, size, 0, NULL);
    struct bundle bundle;
    if (bundle_decode(&bundle, object)) {
        for (unsigned id = 1; id <= CERTS_NODES_MAX; id++) {
            const char *host = bundle.hosts.by_id[id];
            assert(host == NULL || strpbrk(host, " \t\r\n#$/") == NULL);
        }
        json_t *encoded = bundle_encode(&bundle);
        struct bundle again;
        bool decoded = bundle_decode(&again, encoded);
        assert(decoded && again.id == bundle.id);
        json_decref(encoded);
    }
    json_decref(object);
    return 0;
}
