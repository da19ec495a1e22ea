/* Changes tenant_share, and the members of a tenant. */
#ifndef TESTS_BROKER_STATE_RANDOM_TENANTS_H
#define TESTS_BROKER_STATE_RANDOM_TENANTS_H

#include "broker/state/model/tenants.h"
#include "tests/broker/state/machine_fixture.h"

static inline void vary_tenants(struct fixture *f, uint64_t turn)
{
    const struct tenant t = {.member_count = turn % 3,
                             .members = {{.name = bytes_str("oth*")}, {0}}};
    struct buf value = {0};
    tenant_encode(&value, &t);
    (void)fixture_setting(f, "tenant_share", turn % 4 == 0 ? "100" : "80");
    (void)fixture_apply(
        f, 1,
        &(struct command){
            .type = COMMAND_SETTING,
            .setting = {bytes_str(TENANT_SETTING "t"), buf_bytes(&value)}});
    buf_close(&value);
}

/* Makes the anonymous consumers of all groups foreign. */
static inline void give_groups_to_a_tenant(struct fixture *f)
{
    vary_tenants(f, 1);
    (void)fixture_setting(f, SHARE_SETTING, "tenant=t");
}

#endif
