/* Who may come in: anonymous clients, files, plugins; for all listeners or for
 * each. */
#include "tests/broker/config/config_fixture.h"

static void setup(void)
{
    config_setup();
    write_file("pw", "");
    write_file("pw2", "");
    write_file("acl", "");
    write_file("acl2", "");
    write_file("psk", "");
    write_file("a.so", "");
    write_file("b.so", "");
}

TestSuite(config_rights, .init = setup, .fini = config_teardown, .timeout = 60);

#define NOBODY                                                                 \
    "no client can connect to this listener; set password_file, "              \
    "user_database true, a plugin or allow_anonymous true"
#define LOCAL                                                                  \
    "this listener accepts anonymous clients because only this host can "      \
    "reach it; set allow_anonymous to true or false"

static bool anonymous(size_t i)
{
    cr_assert_lt(i, config.listener_count);
    return config.listeners[i].policy.anonymous;
}

/* "PLUGIN:OPTION=VALUE PLUGIN …" of the realm of a listener; {dir} stands for
 * the directory. */
static void expect_realm(size_t listener, const char *want)
{
    cr_assert_lt(listener, config.listener_count);
    unsigned realm = config.listeners[listener].policy.realm;
    cr_assert_lt(realm, config.realm_count);
    const struct plugin_realm *r = &config.realms[realm];
    struct buf b = {0};
    for (size_t i = 0; i < r->plugin_count; i++) {
        const struct plugin_spec *s = &r->plugins[i];
        buf_printf(&b, "%s%s", i == 0 ? "" : " ", s->plugin);
        for (size_t j = 0; j < s->option_count; j++) {
            buf_printf(&b, ":%s=%s", s->options[j].name, s->options[j].value);
        }
    }
    buf_add_u8(&b, 0);
    char *full = filled(want);
    cr_assert_str_eq((const char *)b.data, full);
    mem_free(full);
    buf_close(&b);
}

/* ---- anonymous clients */
Test(config_rights, with_a_listener_nobody_comes_anonymously)
{
    expect_warning("listener 1884\n", 1, NOBODY);
    cr_assert_not(anonymous(0));
    expect_warning("port 1885\nbind_address 192.0.2.1\n", 1, NOBODY);
    cr_assert_not(anonymous(0));
}

Test(config_rights, a_listener_that_only_this_machine_reaches_is_open)
{
    static const char *const local[] = {
        "listener 1884 127.0.0.1", "listener 1884 127.255.1.2",
        "listener 1884 ::1",       "listener 1884 localhost",
        "listener 0 /run/a",       "bind_address 127.0.0.1"};
    for (size_t i = 0; i < sizeof(local) / sizeof(local[0]); i++) {
        char *text = mem_printf("%s\n", local[i]);
        expect_warning(text, 1, LOCAL);
        cr_assert(anonymous(0), "%s", text);
        mem_free(text);
    }
    static const char *const others[] = {
        "listener 1884 0.0.0.0", "listener 1884 ::", "listener 1884 128.0.0.1",
        "listener 1884 127.0.0.1.example"};
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        char *text = mem_printf("%s\n", others[i]);
        expect_warning(text, 1, NOBODY);
        cr_assert_not(anonymous(0), "%s", text);
        mem_free(text);
    }
}

Test(config_rights, behind_a_proxy_loopback_is_the_whole_world)
{
    expect_warning("listener 1884 127.0.0.1\nenable_proxy_protocol 2\n", 1,
                   NOBODY);
    cr_assert_not(anonymous(0));
    expect_warning("listener 0 /run/a\nenable_proxy_protocol 1\n", 1, NOBODY);
    cr_assert_not(anonymous(0));
}

Test(config_rights, who_asks_for_passwords_lets_nobody_in_without)
{
    expect_fine("listener 1884 127.0.0.1\npassword_file {dir}/pw\n");
    cr_assert_not(anonymous(0));
    expect_fine("listener 1884 127.0.0.1\nplugin {dir}/a.so\n");
    cr_assert_not(anonymous(0));
    expect_fine("password_file {dir}/pw\n"); /* no listener line at all */
    cr_assert_not(anonymous(0));
    expect_fine("password_file {dir}/pw\nallow_anonymous true\n");
    cr_assert(anonymous(0));
}

Test(config_rights, allow_anonymous_holds_for_all_listeners_wherever_it_stands)
{
    expect_fine("listener 1\nlistener 2\nallow_anonymous true\nlistener 3\n");
    for (size_t i = 0; i < 3; i++) {
        cr_assert(anonymous(i));
    }
    expect_fine("allow_anonymous true\nlistener 1 127.0.0.1\n"
                "allow_anonymous false\n");
    cr_assert_not(anonymous(0));
}

Test(config_rights, allow_anonymous_false_holds_without_a_listener)
{
    expect_fine("allow_anonymous false\n");
    cr_assert_eq(config.listener_count, 1);
    cr_assert_not(anonymous(0));
}

Test(config_rights, a_listener_of_its_own_mind_is_kept)
{
    expect_fine("allow_anonymous true\nlistener 1\n"
                "listener_allow_anonymous false\nlistener 2\n");
    cr_assert_not(anonymous(0));
    cr_assert(anonymous(1));
    expect_warning("listener 1\nlistener_allow_anonymous true\nlistener 2\n", 3,
                   NOBODY);
    cr_assert(anonymous(0));
    cr_assert_not(anonymous(1));
}

Test(config_rights, names_from_certificates_let_people_in)
{
    expect_fine("listener 1\nenable_proxy_protocol 2\n"
                "use_identity_as_username true\n");
    cr_assert_not(anonymous(0));
}

/* ---- files and plugins */
Test(config_rights, files_are_plugins_in_the_order_of_the_lines)
{
    expect_fine("acl_file {dir}/acl\npsk_file {dir}/psk\n"
                "password_file {dir}/pw\nlistener 1\nlistener 2\n");
    cr_assert_eq(config.realm_count, 1);
    cr_assert_not(config.per_listener_settings);
    expect_realm(0, "acl-file:file={dir}/acl psk-file:file={dir}/psk "
                    "password-file:file={dir}/pw");
    expect_realm(1, "acl-file:file={dir}/acl psk-file:file={dir}/psk "
                    "password-file:file={dir}/pw");
    cr_assert_eq(config.realms[0].plugins[1].line, 2);
}

Test(config_rights, of_two_files_the_later_holds)
{
    expect_fine("password_file {dir}/none\nacl_file {dir}/acl\nlistener 1\n"
                "password_file {dir}/pw2\n");
    expect_realm(0, "password-file:file={dir}/pw2 acl-file:file={dir}/acl");
    cr_assert_eq(config.realms[0].plugins[0].line, 4);
}

Test(config_rights, the_user_database_stands_where_its_line_does)
{
    expect_fine("user_database true\npassword_file {dir}/pw\nlistener 1\n"
                "user_database true\n");
    expect_realm(0, "user-database password-file:file={dir}/pw");
    expect_fine("acl_file {dir}/acl\nuser_database true\n"
                "plugin {dir}/a.so\nlistener 1\n");
    expect_realm(0, "acl-file:file={dir}/acl user-database {dir}/a.so");
    expect_fine("user_database true\nacl_file {dir}/acl\nlistener 1\n"
                "user_database false\n");
    expect_realm(0, "acl-file:file={dir}/acl");
    expect_fine("per_listener_settings true\nlistener 1\n"
                "user_database true\nlistener 2\nallow_anonymous true\n");
    expect_realm(0, "user-database");
    expect_realm(1, "");
}

Test(config_rights, plugins_have_their_options)
{
    expect_fine("plugin {dir}/a.so # first\nplugin_opt_host a b #c\n"
                "plugin_opt_host second\nauth_plugin {dir}/b.so\n"
                "auth_opt_key 1\nglobal_plugin acl-file\n"
                "plugin_opt_file {dir}/acl\n");
    expect_realm(0, "{dir}/a.so:host=a b #c:host=second {dir}/b.so:key=1 "
                    "acl-file:file={dir}/acl");
}

Test(config_rights, options_of_plugins_stand_behind_one)
{
    expect_error("plugin_opt_a b\n", 1,
                 "plugin_opt_a must follow a plugin line");
    expect_error("auth_opt_a b\nplugin {dir}/a.so\n", 1,
                 "auth_opt_a must follow a plugin line");
    expect_error("plugin {dir}/a.so\nplugin_opt_ b\n", 2,
                 "plugin_opt_ must be followed by an option name, as in "
                 "plugin_opt_file");
}

Test(config_rights, files_have_to_be_there)
{
    expect_error("password_file {dir}/none\n", 1,
                 "password_file: {dir}/none cannot be read: No such file or "
                 "directory");
    expect_error("plugin {dir}/none.so\n", 1,
                 "plugin: {dir}/none.so cannot be read: No such file or "
                 "directory");
    expect_error("acl_file {dir}\n", 1, "acl_file: {dir} is a directory");
}

Test(config_rights, a_loaded_plugin_is_used_by_the_listeners_that_say_so)
{
    expect_fine("plugin_load one {dir}/a.so\nplugin_opt_x 1\n"
                "plugin_load two {dir}/b.so\npassword_file {dir}/pw\n"
                "listener 1\nplugin_use one\nplugin_opt_y 2\n"
                "listener 2\nplugin_use two\nplugin_use one\nlistener 3\n");
    cr_assert_eq(config.realm_count, 3);
    expect_realm(0, "password-file:file={dir}/pw {dir}/a.so:x=1:y=2");
    expect_realm(1,
                 "password-file:file={dir}/pw {dir}/b.so {dir}/a.so:x=1:y=2");
    expect_realm(2, "password-file:file={dir}/pw");
    cr_assert_eq(config.realms[0].plugins[1].line,
                 config.realms[1].plugins[2].line);
}

Test(config_rights, mosquittos_file_plugins_become_the_bundled_ones)
{
    expect_fine("listener 1\nplugin /usr/lib/mosquitto_password_file.so\n"
                "plugin_opt_password_file {dir}/pw\n"
                "global_plugin /usr/lib/mosquitto_acl_file.so\n"
                "plugin_opt_acl_file {dir}/acl\n");
    expect_realm(0, "password-file:file={dir}/pw acl-file:file={dir}/acl");
    expect_fine("plugin_load pw mosquitto_password_file.so\n"
                "plugin_opt_password_file {dir}/pw\n"
                "listener 1\nplugin_use pw\n"
                "listener 2\nlistener_allow_anonymous true\n");
    expect_realm(0, "password-file:file={dir}/pw");
    expect_realm(1, "");
    cr_assert_neq(load("listener 1\nplugin mosquitto_acl_file.so\n"
                       "plugin_opt_acl_file {dir}/none\n"),
                  0);
    cr_assert_not_null(strstr(errors, "acl_file"), "%s", errors);
}

Test(config_rights, mosquittos_sqlite_plugin_is_ignored_with_a_warning)
{
    static const char *const lines[] = {"plugin", "global_plugin",
                                        "plugin_load db"};
    for (size_t i = 0; i < 3; i++) {
        char *text = mem_printf("%s /usr/lib/mosquitto_persist_sqlite.so\n"
                                "plugin_opt_db_file {dir}/db.sqlite3\n"
                                "per_listener_settings true\n"
                                "listener 1\nallow_anonymous true\n%s",
                                lines[i], i == 2 ? "plugin_use db\n" : "");
        cr_assert_eq(load(text), 0, "%s", errors);
        cr_assert_not_null(strstr(errors, "SQLite database are not loaded"));
        expect_realm(0, "");
        mem_free(text);
    }
}

Test(config_rights, loading_and_using_name_the_same)
{
    expect_error("plugin_load one\n", 1, "plugin_load requires NAME PATH");
    expect_error("plugin_load one {dir}/a.so\nplugin_load one {dir}/b.so\n", 2,
                 "plugin_load: the name 'one' is already in use");
    expect_error("plugin_load one {dir}/a.so\nlistener 1\nplugin_use two\n", 3,
                 "plugin_use: no preceding plugin_load line defines 'two'");
}

Test(config_rights, one_plugin_too_many_is_refused)
{
    struct buf b = {0};
    for (unsigned i = 0; i < 33; i++) {
        buf_printf(&b, "plugin {dir}/a.so\n");
    }
    buf_add_u8(&b, 0);
    expect_error((const char *)b.data, 33,
                 "too many plugins; the limit is 32 per listener");
    buf_close(&b);
}

/* ---- each listener for itself */
Test(config_rights, each_listener_has_its_own)
{
    expect_fine("per_listener_settings true\n"
                "listener 1\npassword_file {dir}/pw\nacl_file {dir}/acl\n"
                "allow_zero_length_clientid false\nauto_id_prefix one-\n"
                "listener 2 127.0.0.1\nallow_anonymous true\n"
                "listener 3\npassword_file {dir}/pw2\nallow_anonymous true\n"
                "plugin {dir}/a.so\nplugin_opt_x 1\n"
                "listener 4\nallow_anonymous false\n");
    cr_assert(config.per_listener_settings);
    cr_assert_eq(config.realm_count, 4);
    expect_realm(0, "password-file:file={dir}/pw acl-file:file={dir}/acl");
    expect_realm(1, "");
    expect_realm(2, "password-file:file={dir}/pw2 {dir}/a.so:x=1");
    expect_realm(3, "");
    cr_assert_not(anonymous(0));
    cr_assert(anonymous(1));
    cr_assert(anonymous(2));
    cr_assert_not(anonymous(3));
    cr_assert(config.listeners[0].policy.refuse_empty_client_id);
    cr_assert_not(config.listeners[1].policy.refuse_empty_client_id);
    cr_assert(config.limits.empty_client_id);
    cr_assert_str_eq(config.listeners[0].policy.client_id_prefix, "one-");
    cr_assert_str_eq(config.listeners[1].policy.client_id_prefix, "auto-");
}

Test(config_rights, a_listener_without_any_goes_by_its_own_allow_anonymous)
{
    expect_warning("per_listener_settings true\nlistener 1\n"
                   "password_file {dir}/pw\nlistener 2\n",
                   4, NOBODY);
    cr_assert_not(anonymous(1));
    expect_warning("per_listener_settings true\nlistener 1\n"
                   "password_file {dir}/pw\nlistener 2 127.0.0.1\n",
                   4, LOCAL);
    cr_assert_not(anonymous(0));
    cr_assert(anonymous(1));
}

Test(config_rights, a_global_plugin_is_everybodys)
{
    expect_fine("per_listener_settings true\nglobal_plugin {dir}/a.so\n"
                "listener 1\npassword_file {dir}/pw\nlistener 2\n");
    expect_realm(0, "{dir}/a.so password-file:file={dir}/pw");
    expect_realm(1, "{dir}/a.so");
}

/* Mosquitto once forgot them: what was closed stood open (CVE-2018-20145). */
Test(config_rights, what_stands_before_is_the_default_listeners)
{
    expect_fine("per_listener_settings true\npassword_file {dir}/pw\n"
                "acl_file {dir}/acl\nauto_id_prefix std-\n"
                "allow_zero_length_clientid false\nport 1885\n"
                "acl_file {dir}/acl2\n"
                "listener 2\nallow_anonymous true\n");
    cr_assert_eq(config.listeners[0].port, 1885);
    expect_realm(0, "password-file:file={dir}/pw acl-file:file={dir}/acl2");
    cr_assert_str_eq(config.listeners[0].policy.client_id_prefix, "std-");
    cr_assert(config.listeners[0].policy.refuse_empty_client_id);
    expect_realm(1, "");
    cr_assert_not(anonymous(0));
    expect_fine("per_listener_settings true\npassword_file {dir}/pw\n");
    expect_realm(0, "password-file:file={dir}/pw");
    cr_assert_not(anonymous(0));
}

Test(config_rights, per_listener_settings_comes_first)
{
    expect_error("listener 1\nallow_anonymous true\n"
                 "per_listener_settings true\n",
                 3,
                 "per_listener_settings must precede all authentication and "
                 "authorization options, but allow_anonymous is at {conf}:2");
    expect_error("password_file {dir}/pw\nper_listener_settings true\n", 2,
                 "per_listener_settings must precede all authentication and "
                 "authorization options, but password_file is at {conf}:1");
    expect_fine("per_listener_settings false\nallow_anonymous true\n"
                "per_listener_settings false\n");
    cr_assert_not(config.per_listener_settings);
    expect_fine("listener 1\nper_listener_settings true\n"
                "per_listener_settings false\nallow_anonymous true\n");
    cr_assert(config.per_listener_settings);
}

/* ---- client ids */
#define ID_63 "123456789012345678901234567890123456789012345678901234567890123"

Test(config_rights, the_prefix_of_assigned_ids_has_a_largest_length)
{
    expect_fine("auto_id_prefix " ID_63 "\n");
    cr_assert_str_eq(config.listeners[0].policy.client_id_prefix, ID_63);
    expect_error("auto_id_prefix " ID_63 "4\n", 1,
                 "auto_id_prefix must be at most 63 bytes long");
    expect_error("listener 1\nlistener_auto_id_prefix " ID_63 "4\n", 2,
                 "listener_auto_id_prefix must be at most 63 bytes long");
}

Test(config_rights, a_listener_has_a_prefix_of_its_own)
{
    expect_fine("allow_anonymous true\nlistener 1\nlistener_auto_id_prefix a-\n"
                "listener 2\nauto_id_prefix all-\n");
    cr_assert_str_eq(config.listeners[0].policy.client_id_prefix, "a-");
    cr_assert_str_eq(config.listeners[1].policy.client_id_prefix, "all-");
}

Test(config_rights, empty_client_ids_are_refused_by_all_listeners)
{
    expect_fine("allow_anonymous true\nlistener 1\nlistener 2\n"
                "allow_zero_length_clientid false\n");
    cr_assert_not(config.limits.empty_client_id);
    cr_assert(config.listeners[0].policy.refuse_empty_client_id);
    cr_assert(config.listeners[1].policy.refuse_empty_client_id);
}
