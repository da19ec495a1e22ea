#include "plugins/host/load.h"

#include "base/error.h"
#include "tests/plugins/scripted.h"
#include "tests/plugins/text_file.h"

#include <dlfcn.h>

TestSuite(load, .fini = text_files_remove, .timeout = 60);

static char error[256];
static struct load loaded;

Test(load, what_ships_is_found_by_name)
{
    static const char *const names[] = {"password-file", "acl-file",
                                        "psk-file"};
    for (size_t i = 0; i < 3; i++) {
        cr_assert_eq(load_open(&loaded, names[i], error), 0, "%s", error);
        cr_assert_str_eq(loaded.plugin.name, names[i]);
        cr_assert_null(loaded.library);
        load_close(&loaded);
    }
}

Test(load, what_does_not_ship_is_refused)
{
    cr_assert_eq(load_open(&loaded, "passwd", error), ERR_NOTFOUND);
    cr_assert_str_eq(error,
                     "unknown plugin \"passwd\"; use an absolute path or the "
                     "name of a built-in plugin (see guides/plugins.md)");
    cr_assert_eq(load_open(&loaded, "", error), ERR_NOTFOUND);
    cr_assert_eq(load_open(&loaded, "./x.so", error), ERR_NOTFOUND);
    cr_assert_eq(load_open(&loaded, "../avocet/http", error), ERR_NOTFOUND);
}

Test(load, a_path_must_be_a_shared_object_that_not_everybody_may_write)
{
    const char *path = text_file("not ELF");
    cr_assert_eq(load_open(&loaded, "/nowhere/x.so", error), ERR_IO);
    cr_assert_str_eq(error, "plugin /nowhere/x.so cannot be read: No such file "
                            "or directory");
    cr_assert_eq(load_open(&loaded, "/tmp", error), ERR_INVALID);
    cr_assert_str_eq(error, "plugin /tmp is not a regular file");
    cr_assert_eq(load_open(&loaded, path, error), ERR_INVALID);
    cr_assert_not_null(strstr(error, "cannot be loaded"), "%s", error);
    cr_assert_eq(chmod(path, 0666), 0);
    cr_assert_eq(load_open(&loaded, path, error), ERR_DENIED);
    cr_assert_not_null(strstr(error, "world-writable"), "%s", error);
}

Test(load, a_library_that_is_no_plugin_is_refused)
{
    Dl_info info;
    void *symbol = dlsym(RTLD_DEFAULT, "BIO_new");
    cr_assert_neq(dladdr(symbol, &info), 0);
    char *path = realpath(info.dli_fname, NULL);
    cr_assert_eq(load_open(&loaded, path, error), ERR_INVALID);
    cr_assert_not_null(strstr(error, "does not export avocet_plugin()"), "%s",
                       error);
    cr_assert_null(loaded.library);
    free(path);
}

Test(load, a_plugin_is_loaded_by_its_path)
{
    cr_assert_eq(load_open(&loaded, SCRIPTED_PLUGIN, error), 0, "%s", error);
    cr_assert_str_eq(loaded.plugin.name, "scripted");
    cr_assert_not_null(loaded.library);
    load_close(&loaded);
}

/* ---- descriptions */
static int open_nothing(const struct avocet_host *host,
                        const struct avocet_option *options,
                        size_t option_count, void **state, char *why,
                        size_t why_size)
{
    return 0;
}

static struct avocet_plugin good = {.struct_size = sizeof good,
                                    .abi = AVOCET_PLUGIN_ABI,
                                    .name = "good",
                                    .open = open_nothing};

Test(load, a_description_of_another_version_is_refused)
{
    struct avocet_plugin taken;
    struct avocet_plugin theirs = good;
    cr_assert_eq(load_take(&taken, NULL, "p", error), ERR_VERSION);
    cr_assert_str_eq(error, "plugin p does not support plugin ABI version 1");
    theirs.abi = 2;
    cr_assert_eq(load_take(&taken, &theirs, "p", error), ERR_VERSION);
    theirs.abi = AVOCET_PLUGIN_ABI;
    theirs.struct_size = offsetof(struct avocet_plugin, event);
    cr_assert_eq(load_take(&taken, &theirs, "p", error), ERR_VERSION);
    theirs.struct_size = 0;
    cr_assert_eq(load_take(&taken, &theirs, "p", error), ERR_VERSION);
    cr_assert_eq(load_take(&taken, &good, "p", error), 0);
}

Test(load, what_an_older_plugin_does_not_have_is_null)
{
    struct avocet_plugin taken;
    struct avocet_plugin theirs;
    memset(&theirs, 0xFF, sizeof theirs);
    memcpy(&theirs, &good, offsetof(struct avocet_plugin, publish));
    theirs.struct_size = offsetof(struct avocet_plugin, publish);
    cr_assert_eq(load_take(&taken, &theirs, "p", error), 0);
    cr_assert(taken.publish == NULL && taken.welcome == NULL);
}

Test(load, what_a_newer_plugin_has_more_is_left_out)
{
    struct {
        struct avocet_plugin plugin;
        void *more;
    } newer = {.plugin = good, .more = &good};
    struct {
        struct avocet_plugin plugin;
        void *guard;
    } taken = {.guard = &taken};
    newer.plugin.struct_size = sizeof newer;
    cr_assert_eq(load_take(&taken.plugin, &newer.plugin, "p", error), 0);
    cr_assert_eq(taken.guard, &taken);
}

Test(load, a_description_without_what_is_needed_is_refused)
{
    struct avocet_plugin taken;
    struct avocet_plugin theirs = good;
    theirs.open = NULL;
    cr_assert_eq(load_take(&taken, &theirs, "p", error), ERR_INVALID);
    cr_assert_str_eq(error, "plugin p has no open()");
    theirs = good;
    theirs.name = NULL;
    cr_assert_eq(load_take(&taken, &theirs, "p", error), ERR_INVALID);
    cr_assert_str_eq(error, "plugin p has no name");
    theirs = good;
    theirs.exchange_start = (int (*)(
        void *, const struct avocet_client *, const struct avocet_step *,
        void **, struct avocet_result *, uint64_t))(uintptr_t)1;
    cr_assert_eq(load_take(&taken, &theirs, "p", error), ERR_INVALID);
    cr_assert_str_eq(error, "plugin p has no exchange_next()");
}
