/* The converter for Mosquitto's dynamic-security.json. */
#include "tests/fuzz/import/import_access.h"

// NOLINTNEXTLINE(readability-identifier-naming): the name is libFuzzer's
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    check_converter(access_from_dynamic_security, bytes_of(data, size));
    return 0;
}
