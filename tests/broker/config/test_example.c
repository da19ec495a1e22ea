/* deploy/avocet.conf: complete, valid, and true about the defaults. Its files
 * are looked for in a directory of the test. */
#include "tests/broker/config/config_fixture.h"

#include <errno.h>

#define EXAMPLE VECTORS_DIR "/../../deploy/avocet.conf"

TestSuite(config_example, .init = config_setup, .fini = config_teardown,
          .timeout = 60);

/* Its text, with other places for its files. */
static char *read_example(void)
{
    static const char *const places[] = {"/etc/avocet", "/usr/lib/avocet"};
    FILE *f = fopen(EXAMPLE, "re");
    cr_assert_not_null(f);
    char *text = NULL;
    size_t size = 0;
    cr_assert_gt(getdelim(&text, &size, '\0', f), 0);
    cr_assert_eq(fclose(f), 0);
    struct buf b = {0};
    for (const char *at = text; *at != '\0';) {
        size_t len = 0;
        for (size_t i = 0; i < 2 && len == 0; i++) {
            size_t n = strlen(places[i]);
            len = strncmp(at, places[i], n) == 0 ? n : 0;
        }
        buf_add(&b, len > 0 ? dir : at, len > 0 ? strlen(dir) : 1);
        at += len > 0 ? len : 1;
    }
    free(text);
    buf_add_u8(&b, 0);
    return (char *)b.data;
}

/* The line "#NAME VALUE" without its #; NULL when there is none. */
static char *example_of(const char *example, const char *name)
{
    size_t len = strcspn(name, "*");
    const char *blank = name[len] == '*' ? "" : " ";
    char *search = mem_printf("\n#%.*s%s", (int)len, name, blank);
    const char *at = strstr(example, search);
    mem_free(search);
    return at == NULL ? NULL : mem_strndup(at + 2, strcspn(at + 2, "\n"));
}

/* Makes what a path of the test's directory names. */
static void make(const char *full, size_t len, bool directory)
{
    char *name = mem_strndup(full, len);
    for (size_t i = strlen(dir) + 1; i <= len; i++) {
        if (name[i] != '/' && !(i == len && directory)) {
            continue;
        }
        char *parent = mem_strndup(name, i);
        cr_assert(mkdir(parent, 0700) == 0 || errno == EEXIST, "%s", parent);
        mem_free(parent);
    }
    if (!directory) {
        FILE *f = fopen(name, "ae");
        cr_assert_not_null(f, "%s", name);
        cr_assert_eq(fclose(f), 0);
        cr_assert_eq(chmod(name, 0600), 0);
    }
    mem_free(name);
}

static void make_files(const char *line)
{
    bool directory = strncmp(line, "capath ", 7) == 0 ||
                     strncmp(line, "include_dir ", 12) == 0;
    for (const char *at = strstr(line, dir); at != NULL;
         at = strstr(at + 1, dir)) {
        make(at, strcspn(at, " "), directory);
    }
}

/* Lines that the others may need before them. */
static char *lines_before(const char *name)
{
    make_dir("before");
    write_file("before/file", "");
    bool psk = strcmp(name, "psk_hint") == 0;
    bool node = strcmp(name, "cluster_node") == 0;
    bool load_it = strcmp(name, "plugin_load") != 0;
    char *text = mem_printf(
        "allow_anonymous true\npsk_file {dir}/before/file\n"
        "plugin_load %s {dir}/before/file\n"
        "cluster_secret_file {dir}/before/file\n"
        "cluster_certfile {dir}/before/file\n"
        "cluster_keyfile {dir}/before/file\n"
        "cluster_cafile {dir}/before/file\n"
        "admin_certfile {dir}/before/file\n"
        "admin_keyfile {dir}/before/file\n"
        "cluster_listener 127.0.0.1:1\n%sconnection before\nsink before\n"
        "listener 1999\n%s",
        load_it ? "example" : "other", node ? "" : "cluster_node 1 a:1\n",
        psk ? ""
            : "protocol websockets\ncertfile {dir}/before/file\n"
              "keyfile {dir}/before/file\ncafile {dir}/before/file\n"
              "require_certificate true\nenable_proxy_protocol 2\n");
    char *full = filled(text);
    mem_free(text);
    return full;
}

Test(config_example, is_valid)
{
    cr_assert_eq(load_file(EXAMPLE), 0, "%s", errors);
    cr_assert_str_empty(errors);
}

Test(config_example, has_every_option_with_a_value_that_is_accepted)
{
    char *example = read_example();
    for (size_t i = 0; config_option_name(i) != NULL; i++) {
        const char *name = config_option_name(i);
        char *line = example_of(example, name);
        cr_assert_not_null(line, "%s is not in the example", name);
        make_files(line);
        char *before = lines_before(name);
        bool without = strcmp(name, "protocol") == 0;
        char *text =
            mem_printf("%s%s\n", without ? "listener 1\n" : before, line);
        cr_assert_eq(load(text), 0, "%s: %s", line, errors);
        config_teardown();
        cr_assert_eq(mkdir(dir, 0700), 0);
        config_init(&config);
        mem_free(text);
        mem_free(before);
        mem_free(line);
    }
    mem_free(example);
}

/* Some exclude each other: these are left out. */
static bool excluded(const char *line)
{
    static const char *const names[] = {"bind_address", "port", "psk_hint",
                                        "websockets_origin", "websockets_path"};
    size_t len = strcspn(line, " ");
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (strlen(names[i]) == len && strncmp(line, names[i], len) == 0) {
            return true;
        }
    }
    return false;
}

Test(config_example, is_valid_as_a_whole)
{
    char *example = read_example();
    struct buf b = {0};
    char *save = NULL;
    for (char *line = strtok_r(example, "\n", &save); line != NULL;
         line = strtok_r(NULL, "\n", &save)) {
        bool text = line[0] != '#' || line[1] == ' ' || line[1] == '\0';
        if (text || excluded(line + 1)) {
            continue;
        }
        make_files(line + 1);
        buf_printf(&b, "%s\n", line + 1);
    }
    buf_add_u8(&b, 0);
    cr_assert_eq(load((const char *)b.data), 0, "%s", errors);
    cr_assert_eq(config.listener_count, 2); /* one is the bridge's */
    buf_close(&b);
    mem_free(example);
}

Test(config_example, shows_the_defaults)
{
    char *example = read_example();
    for (size_t i = 0; i < NUMBERS; i++) {
        const struct number *n = &numbers[i];
        if (strcmp(n->name, "enable_proxy_protocol") == 0) {
            continue; /* has none */
        }
        cr_assert_eq(load(n->before), 0);
        uint64_t otherwise = stored(n);
        char *line = example_of(example, n->name);
        char *text = mem_printf("%s%s\n", n->before, line);
        cr_assert_eq(load(text), 0, "%s", errors);
        cr_assert_eq(stored(n), otherwise, "%s", line);
        mem_free(text);
        mem_free(line);
    }
    mem_free(example);
}
