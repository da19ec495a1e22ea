/* Options of the log, and files that a process needs at its start. */
#include "tests/broker/config/config_fixture.h"

#include "base/log.h"
#include "base/log_syslog.h"

TestSuite(config_log, .init = config_setup, .fini = config_teardown,
          .timeout = 60);

Test(config_log, types_add_up)
{
    expect_fine("log_type error\nlog_type warning\n");
    cr_assert_eq(config.log_mask,
                 LOG_MASK(LOG_LEVEL_ERROR) | LOG_MASK(LOG_LEVEL_WARNING));
    expect_fine("log_type notice\nlog_type information\nlog_type debug\n");
    cr_assert_eq(config.log_mask, LOG_MASK(LOG_LEVEL_NOTICE) |
                                      LOG_MASK(LOG_LEVEL_INFO) |
                                      LOG_MASK(LOG_LEVEL_DEBUG));
    expect_fine("log_type error,debug\n");
    cr_assert_eq(config.log_mask,
                 LOG_MASK(LOG_LEVEL_ERROR) | LOG_MASK(LOG_LEVEL_DEBUG));
    expect_fine("log_type none\n");
    cr_assert_eq(config.log_mask, 0);
    expect_fine("log_type error\nlog_type none\nlog_type info\n");
    cr_assert_eq(config.log_mask, LOG_MASK(LOG_LEVEL_INFO));
    expect_fine("log_type all\n");
    cr_assert_eq(config.log_mask, LOG_MASK_DEFAULT | LOG_MASK(LOG_LEVEL_DEBUG));
    expect_warning("log_type error\nlog_type subscribe\n", 2,
                   "log_type subscribe has no effect; use 'avocetctl traces "
                   "start' to follow a client or a topic");
    cr_assert_eq(config.log_mask, LOG_MASK(LOG_LEVEL_ERROR));
}

Test(config_log, unknown_types_are_refused)
{
    expect_error("log_type loud\n", 1,
                 "log_type 'loud' is unknown: use error, warning, notice, "
                 "information, debug, all or none");
}

static void expect_dest(const char *text, bool to_stderr, bool to_stdout,
                        bool to_syslog, const char *file)
{
    expect_fine(text);
    cr_assert_eq(config.log_stderr, to_stderr, "%s", text);
    cr_assert_eq(config.log_stdout, to_stdout, "%s", text);
    cr_assert_eq(config.log_syslog, to_syslog, "%s", text);
    if (file == NULL) {
        cr_assert_null(config.log_file, "%s", text);
    } else {
        cr_assert_str_eq(config.log_file, file);
    }
}

Test(config_log, the_log_goes_to_each_destination)
{
    expect_dest("", true, false, false, NULL);
    expect_dest("log_dest stderr # yes\n", true, false, false, NULL);
    expect_dest("log_dest stdout\n", false, true, false, NULL);
    expect_dest("log_dest stdout unbuffered\n", false, true, false, NULL);
    expect_dest("log_dest syslog\n", false, false, true, NULL);
    expect_dest("log_dest file /var/log/a  vocet.log # x\n", false, false,
                false, "/var/log/a  vocet.log");
    expect_dest("log_dest file /a\nlog_dest stderr\nlog_dest syslog\n"
                "log_dest stdout\n",
                true, true, true, "/a");
    expect_dest("log_dest file /a\nlog_dest file /b\n", false, false, false,
                "/b");
    expect_dest("log_dest none\n", false, false, false, NULL);
    expect_dest("log_dest file /a\nlog_dest stderr\nlog_dest none\n"
                "log_dest stdout\n",
                false, true, false, NULL);
}

Test(config_log, other_destinations_are_refused)
{
    static const char *const bad[] = {"file", "android", "/var/log/a"};
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        char *text = mem_printf("log_dest %s\n", bad[i]);
        char *want = mem_printf("log_dest must be stderr, stdout, syslog, "
                                "topic, none or 'file PATH', not '%s'",
                                bad[i]);
        expect_error(text, 1, want);
        mem_free(text);
        mem_free(want);
    }
    expect_warning("log_dest dlt\n", 1,
                   "log_dest dlt is not supported; using stderr");
    cr_assert(config.log_stderr);
    expect_warning("log_dest syslog local0\n", 1,
                   "log_dest: ignoring 'local0' after the value");
    cr_assert(config.log_syslog);
}

Test(config_log, the_format_is_text_or_json)
{
    expect_fine("log_format json\n");
    cr_assert(config.log_json);
    expect_fine("log_format json\nlog_format text\n");
    cr_assert_not(config.log_json);
    expect_error("log_format xml\n", 1,
                 "log_format must be text or json, not 'xml'");
}

Test(config_log, facilities_are_numbers_of_local_ones)
{
    expect_fine("log_facility 0\n");
    cr_assert_eq(config.log_facility, LOG_FACILITY_LOCAL(0));
    expect_fine("log_facility 7\n");
    cr_assert_eq(config.log_facility, LOG_FACILITY_LOCAL(7));
    expect_error("log_facility 8\n", 1,
                 "log_facility must be an integer from 0 to 7, not '8'");
}

/* ---- files of the start */
Test(config_log, files_of_the_start_have_to_be_there)
{
    expect_said("admin_password_file {dir}/a\ncluster_secret_file {dir}/s\n",
                ERR_SYNTAX,
                "{conf}:1: admin_password_file: {dir}/a cannot be read: No "
                "such file or directory\n"
                "{conf}:2: cluster_secret_file: {dir}/s cannot be read: No "
                "such file or directory\n");
    write_file("a", "x");
    write_file("s", "x");
    expect_fine("admin_password_file {dir}/a\ncluster_secret_file {dir}/s\n");
    char *want = filled("{dir}/a");
    cr_assert_str_eq(config.admin_password_file, want);
    mem_free(want);
    want = filled("{dir}/s");
    cr_assert_str_eq(config.cluster_secret_file, want);
    mem_free(want);
}

/* A process that has become another user cannot read them again. */
Test(config_log, a_reload_does_not_look_at_them)
{
    write_file("conf", "admin_password_file {dir}/none\nacl_file {dir}/no\n");
    char *said = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&said, &len);
    config.reload = true;
    cr_assert_eq(config_load(&config, path, out), ERR_SYNTAX);
    cr_assert_eq(fclose(out), 0);
    char *want = filled("{conf}:2: acl_file: {dir}/no cannot be read: No such "
                        "file or directory\n");
    cr_assert_str_eq(said, want);
    mem_free(want);
    free(said);
}
