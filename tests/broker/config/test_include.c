/* Other files, and the environment. */
#include "tests/broker/config/config_fixture.h"

TestSuite(config_include, .init = config_setup, .fini = config_teardown,
          .timeout = 60);

Test(config_include, files_are_read_in_the_order_of_the_c_locale)
{
    make_dir("d");
    write_file("d/b.conf", "user b\n");
    write_file("d/a.conf", "user a\npid_file a\n");
    write_file("d/B.conf", "user B\npid_file B\nnode_name B\n");
    write_file("d/c.conf.bak", "user bak\n");
    write_file("d/conf", "user conf\n");
    write_file("d/.conf", "user dot\n");
    expect_fine("user before\ninclude_dir {dir}/d\n");
    cr_assert_str_eq(config.node_name, "B");
    cr_assert_str_eq(config.pid_file, "a");
    cr_assert_str_eq(config.user, "b");
    cr_assert_eq(config.source_count, 4);
    expect_fine("include_dir {dir}/d\nuser after\n");
    cr_assert_str_eq(config.user, "after");
}

Test(config_include, messages_name_the_file)
{
    make_dir("d");
    write_file("d/a.conf", "\nmax_inflight_messages x\n");
    expect_said("include_dir {dir}/d\nmax_inflight_messages y\n", ERR_SYNTAX,
                "{dir}/d/a.conf:2: max_inflight_messages must be an integer "
                "from 0 to 65535, not 'x'\n"
                "{conf}:2: max_inflight_messages must be an integer from 0 to "
                "65535, not 'y'\n");
}

Test(config_include, a_directory_has_to_be_there)
{
    expect_error("include_dir {dir}/none\n", 1,
                 "include_dir: {dir}/none cannot be read: No such file or "
                 "directory");
    make_dir("d");
    expect_fine("include_dir {dir}/d\n");
    char *link = mem_printf("%s/d/a.conf", dir);
    cr_assert_eq(symlink("nowhere", link), 0);
    expect_error("include_dir {dir}/d\n", 1,
                 "include_dir: {dir}/d/a.conf cannot be read: No such file or "
                 "directory");
    mem_free(link);
}

/* A listener of one file never gets the options of another. */
Test(config_include, a_file_does_not_go_on_with_anothers_listener)
{
    make_dir("d");
    write_file("d/a.conf", "max_connections 1\n");
    cr_assert_eq(
        load("allow_anonymous true\nlistener 1\ninclude_dir {dir}/d\n"), 0);
    cr_assert_not_null(strstr(errors, "opens another listener on port 1883"));
    cr_assert_eq(config.listeners[0].connections_max, 0);
    cr_assert_eq(config.listeners[1].connections_max, 1);
    write_file("d/a.conf", "listener 2\nmax_connections 2\n");
    expect_fine("allow_anonymous true\nlistener 1\ninclude_dir {dir}/d\n"
                "max_connections 3\n");
    cr_assert_eq(config.listeners[0].connections_max, 3);
    cr_assert_eq(config.listeners[1].connections_max, 2);
}

Test(config_include, nor_with_anothers_plugin)
{
    make_dir("d");
    write_file("d/a.conf", "plugin_opt_a 1\n");
    expect_said("plugin acl-file\ninclude_dir {dir}/d\nplugin_opt_b 2\n",
                ERR_SYNTAX,
                "{dir}/d/a.conf:1: plugin_opt_a must follow a plugin line\n");
    cr_assert_eq(config.realms[0].plugins[0].option_count, 1);
}

Test(config_include, directories_nest_to_a_bound)
{
    make_dir("d");
    write_file("d/1.conf", "include_dir {dir}/e\n");
    make_dir("e");
    write_file("e/2.conf", "user nested\n");
    expect_fine("include_dir {dir}/d\n");
    cr_assert_str_eq(config.user, "nested");
    for (int i = 1; i <= 8; i++) {
        char name[32];
        char text[64];
        snprintf(name, sizeof(name), "n%d", i);
        make_dir(name);
        snprintf(name, sizeof(name), "n%d/a.conf", i);
        snprintf(text, sizeof(text), "include_dir {dir}/n%d\n", i + 1);
        write_file(name, text);
    }
    expect_said("include_dir {dir}/n1\n", ERR_SYNTAX,
                "{dir}/n7/a.conf:1: include_dir is nested deeper than 8 "
                "files\n");
}

Test(config_include, a_circle_is_told)
{
    make_dir("d");
    write_file("d/a.conf", "user a\ninclude_dir {dir}/d\n");
    write_file("d/b.conf", "user b\n");
    expect_said(
        "include_dir {dir}/d\n", ERR_SYNTAX,
        "{dir}/d/a.conf:2: include_dir forms a cycle through {dir}/d/a.conf\n");
    cr_assert_str_eq(config.user, "b");
}

Test(config_include, files_are_not_endless)
{
    make_dir("d");
    for (int i = 0; i < 4096; i++) {
        char name[32];
        snprintf(name, sizeof(name), "d/%04d.conf", i);
        write_file(name, i == 4094 ? "user x\n" : "");
    }
    expect_error("include_dir {dir}/d\ninclude_dir {dir}/d\n", 1,
                 "include_dir includes more than 4096 files");
    cr_assert_str_eq(config.user, "x");
}

/* ---- the environment */
Test(config_include, variables_stand_in_values)
{
    cr_assert_eq(setenv("AVOCET_T_PORT", "1999", 1), 0);
    cr_assert_eq(setenv("AVOCET_T_DIR", dir, 1), 0);
    cr_assert_eq(setenv("AVOCET_T_TWO", "a b", 1), 0);
    cr_assert_eq(setenv("AVOCET_T_EMPTY", "", 1), 0);
    write_file("pw", "");
    make_dir("d");
    write_file("d/a.conf", "pid_file ${AVOCET_T_DIR}/pid\n");
    expect_fine("allow_anonymous true\nlistener ${AVOCET_T_PORT} 127.0.0.1\n"
                "password_file ${AVOCET_T_DIR}/pw\n"
                "log_dest file ${AVOCET_T_DIR}/log ${AVOCET_T_TWO}\n"
                "include_dir ${AVOCET_T_DIR}/d\n"
                "user <${AVOCET_T_EMPTY}${AVOCET_T_TWO}>\n");
    cr_assert_eq(config.listeners[0].port, 1999);
    cr_assert_str_eq(config.user, "<a b>");
    char *want = filled("{dir}/log a b");
    cr_assert_str_eq(config.log_file, want);
    mem_free(want);
    want = filled("{dir}/pid");
    cr_assert_str_eq(config.pid_file, want);
    mem_free(want);
}

Test(config_include, a_dollar_can_be_meant)
{
    expect_fine("user $a $$ $${HOME} $$${HOME} $\n");
    cr_assert_str_eq(config.user, "$a $$ ${HOME} $${HOME} $");
}

Test(config_include, a_placeholder_of_emqx_is_a_variable_outside_topics)
{
    cr_assert_eq(unsetenv("clientid"), 0);
    expect_fine("plugin rewrite\nplugin_opt_rule all a a ${clientid}\n");
    expect_error("plugin rewrite\nplugin_opt_rule all ${clientid} a b\n", 2,
                 "plugin_opt_rule: the environment variable clientid is not "
                 "set; for the text ${clientid}, write $${clientid}");
    expect_fine("plugin rewrite\nuser $${clientid}\n");
    cr_assert_str_eq(config.user, "${clientid}");
}

Test(config_include, a_variable_has_to_be_there)
{
    cr_assert_eq(unsetenv("AVOCET_T_NONE"), 0);
    expect_error("\nuser a${AVOCET_T_NONE}\n", 2,
                 "user: the environment variable AVOCET_T_NONE is not set; for "
                 "the text ${AVOCET_T_NONE}, write $${AVOCET_T_NONE}");
    expect_fine("max_keepalive 5 # not ${AVOCET_T_NONE}\n# ${AVOCET_T_NONE}\n");
    const char *syntax = "user: invalid variable reference; write ${NAME}, or "
                         "$${ for a literal ${";
    expect_error("user ${}\n", 1, syntax);
    expect_error("user ${A-B}\n", 1, syntax);
    expect_error("user ${1A}\n", 1, syntax);
    expect_error("user ${A\n", 1, syntax);
}

Test(config_include, a_variable_is_one_line_of_bounded_length)
{
    char text[65540];
    memset(text, 'x', sizeof(text));
    text[sizeof(text) - 1] = '\0';
    cr_assert_eq(setenv("AVOCET_T_LONG", text, 1), 0);
    expect_error(
        "user ${AVOCET_T_LONG}\n", 1,
        "user: the value is longer than 65534 bytes after variable expansion");
    text[65534] = '\0';
    cr_assert_eq(setenv("AVOCET_T_LONG", text, 1), 0);
    expect_fine("user ${AVOCET_T_LONG}\n");
    cr_assert_eq(strlen(config.user), 65534);
    expect_error(
        "user ${AVOCET_T_LONG}x\n", 1,
        "user: the value is longer than 65534 bytes after variable expansion");
    cr_assert_eq(setenv("AVOCET_T_LINES", "a\nallow_anonymous true", 1), 0);
    expect_error(
        "user ${AVOCET_T_LINES}\n", 1,
        "user: the environment variable AVOCET_T_LINES contains a line break");
}

/* What a variable holds may be a secret. */
Test(config_include, what_a_variable_holds_is_never_shown)
{
    static const char *const lines[] = {
        "listener ${S}",
        "listener 1883 a b${S}",
        "max_keepalive ${S}",
        "max_keepalive 1 ${S}",
        "retain_available ${S}",
        "persistent_client_expiration ${S}",
        "admin_listener ${S}",
        "cluster_node 1 ${S}",
        "log_type ${S}",
        "log_dest ${S}",
        "log_dest file /x\nlog_dest stderr ${S}",
        "global_max_clients ${S}",
        "max_packet_size ${S}",
        "plugin /${S}/go-auth.so",
        "include_dir ${S}",
        "password_file ${S}",
        "plugin /${S}",
        "plugin_load a /${S}",
        "listener 1883\nplugin_use ${S}",
        "listener 1883\nprotocol ${S}",
        "listener 1883\ncertfile ${S}",
        "listener 1883\ncapath ${S}",
        "listener 1883\ntls_version ${S}",
        "listener 1883\ntls_keyform ${S}",
        "listener 1883\ntls_sni a /${S} /${S}",
        "listener 1883\nsocket_domain ${S}",
        "listener 1883\nbind_interface ${S}",
        "listener 1883\nwebsockets_path ${S}",
        "listener 1883\nmount_point ${S}/#",
        "listener 1883\naccept_protocol_versions ${S}",
        "listener 0 ${S}",
        "cluster_secret_file ${S}",
        "auto_id_prefix ${S}"};
    cr_assert_eq(setenv("S", "open sesame that is a long secret word", 1), 0);
    for (size_t i = 0; i < sizeof(lines) / sizeof(lines[0]); i++) {
        char *text = mem_printf("%s\n", lines[i]);
        (void)load(text); /* an error or a warning */
        cr_assert_str_not_empty(errors, "%s", text);
        cr_assert_null(strstr(errors, "sesame"), "%s", errors);
        cr_assert_null(strstr(errors, "secret word"), "%s", errors);
        mem_free(text);
    }
}

Test(config_include, nor_is_the_place_of_a_file_that_it_names)
{
    char *secret = mem_printf("%s/sesame", dir);
    cr_assert_eq(setenv("S", secret, 1), 0);
    make_dir("sesame");
    write_file("sesame/a.conf", "max_inflight_messages x\n");
    expect_said("include_dir ${S}\n", ERR_SYNTAX,
                "${S}/a.conf:1: max_inflight_messages must be an integer from "
                "0 to 65535, not 'x'\n");
    mem_free(secret);
}
