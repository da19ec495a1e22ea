#include "tests/broker/config/config_fixture.h"

#include "base/error.h"

TestSuite(config_items, .init = config_setup, .fini = config_teardown,
          .timeout = 60);

static bool find(const struct config *c, const char *name, struct buf *rows,
                 struct config_item *out)
{
    buf_clear(rows);
    config_items(c, rows);
    struct reader r = reader_of(buf_bytes(rows));
    while (config_item_next(&r, out)) {
        if (bytes_equal_str(out->name, name)) {
            return true;
        }
    }
    return false;
}

Test(config_items, each_says_its_value_and_who_said_so)
{
    expect_fine("listener 1999\nallow_anonymous true\nmax_packet_size 5000\n"
                "enforce_receive_maximum false\n"
                "persistent_client_expiration 2d\n");
    static const struct {
        const char *name, *value;
        unsigned line;
        enum config_change change;
    } wanted[] = {
        {"max_packet_size", "5000", 3, CONFIG_CHANGE_CLUSTER},
        {"enforce_receive_maximum", "false", 4, CONFIG_CHANGE_CLUSTER},
        {"persistent_client_expiration", "172800s", 5, CONFIG_CHANGE_CLUSTER},
        {"log_type", "error,warning,notice,information", 0,
         CONFIG_CHANGE_CLUSTER},
        {"global_max_connections", "-1", 0, CONFIG_CHANGE_CLUSTER},
        {"max_retained_messages", "0", 0, CONFIG_CHANGE_CLUSTER},
        {"server_reference", "", 0, CONFIG_CHANGE_RELOAD},
        {"cluster_name", "avocet", 0, CONFIG_CHANGE_START}};
    struct buf rows = {0};
    for (size_t i = 0; i < sizeof wanted / sizeof *wanted; i++) {
        struct config_item item;
        cr_assert(find(&config, wanted[i].name, &rows, &item));
        cr_assert(bytes_equal_str(item.value, wanted[i].value), "%s",
                  wanted[i].name);
        cr_assert_eq(item.line, wanted[i].line, "%s", wanted[i].name);
        cr_assert_eq(item.file.len > 0, wanted[i].line > 0);
        cr_assert_eq(item.change, wanted[i].change, "%s", wanted[i].name);
    }
    struct config_item item;
    cr_assert_not(find(&config, "max_connections", &rows, &item),
                  "it is a listener's");
    buf_close(&rows);
}

Test(config_items, what_the_environment_says_is_no_secret_but_in_texts)
{
    cr_assert_eq(setenv("SIZE", "4000", 1), 0);
    cr_assert_eq(setenv("NAME", "hidden", 1), 0);
    expect_fine("max_packet_size ${SIZE}\nnode_name ${NAME}\n");
    struct buf rows = {0};
    struct config_item item;
    cr_assert(find(&config, "max_packet_size", &rows, &item));
    cr_assert(bytes_equal_str(item.value, "4000"));
    cr_assert(find(&config, "node_name", &rows, &item));
    cr_assert_eq(item.value.len, 0);
    cr_assert_eq(item.line, 2);
    buf_close(&rows);
}

/* What an option says of itself, it takes. */
Test(config_items, the_cluster_may_set_what_it_is_shown)
{
    expect_fine("");
    struct buf rows = {0};
    struct config_item item;
    char error[256] = {0};
    size_t count = 0;
    config_items(&config, &rows);
    struct reader r = reader_of(buf_bytes(&rows));
    while (config_item_next(&r, &item)) {
        int rc = config_share(&config, item.name,
                              item.value.len > 0 ? item.value : bytes_str("1s"),
                              error);
        bool may = item.change == CONFIG_CHANGE_CLUSTER;
        cr_assert_eq(rc == 0, may, "%.*s: %s", (int)item.name.len,
                     (const char *)item.name.p, error);
        cr_assert_eq(item.setting.len > 0, may);
        count += may;
    }
    cr_assert_gt(count, 25);
    buf_close(&rows);
}

Test(config_items, a_wrong_value_is_told_and_changes_nothing)
{
    char error[256] = {0};
    expect_fine("");
    static const char *const wrong[][3] = {
        {"max_packet_size", "1GB",
         "max_packet_size must be from 20 to 16000000 bytes, not '1GB'"},
        {"max_packet_size", "5 ;",
         "max_packet_size: unexpected ';' after the value"},
        {"max_packet_size", "",
         "max_packet_size needs a value of 1 to 63 bytes"},
        {"max_qos", "1",
         "max_qos: this is a listener option; set it in the node's "
         "configuration file"},
        {"retry_interval", "x", "retry_interval: unknown option"},
        {"nonsense", "1", "nonsense: unknown option"},
        {"node_id", "2",
         "node_id: set this option in the node's configuration file and "
         "restart the node"}};
    for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
        cr_assert_neq(config_share(&config, bytes_str(wrong[i][0]),
                                   bytes_str(wrong[i][1]), error),
                      0);
        cr_assert_str_eq(error, wrong[i][2]);
    }
    cr_assert_eq(config.limits.packet_size_max, 16000000);
    cr_assert_eq(config_share(&config, bytes_str("max_packet_size"),
                              bytes_str("21"), error),
                 0);
    cr_assert_eq(config.limits.packet_size_max, 21);
}
