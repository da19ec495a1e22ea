/* The example as its first comment says it is built, loaded by its path. */
#include "tests/plugins/host/host_fixture.h"

#include "base/error.h"

#include <sys/wait.h>

static char library[64];

static void setup(void)
{
    (void)snprintf(library, sizeof library, "/tmp/plugins-example-XXXXXX");
    int fd = mkstemp(library);
    cr_assert_geq(fd, 0);
    (void)close(fd);
    pid_t pid = fork();
    cr_assert_geq(pid, 0);
    if (pid == 0) {
        (void)execlp("gcc", "gcc", "-shared", "-fPIC", "-O2", "-Wall",
                     "-Wextra", "-Werror", "-I" EXAMPLE_DIR "/../api", "-o",
                     library, EXAMPLE_DIR "/example.c", (char *)NULL);
        _exit(127);
    }
    int status = 0;
    cr_assert_eq(waitpid(pid, &status, 0), pid);
    cr_assert(WIFEXITED(status) && WEXITSTATUS(status) == 0);
}

static void teardown(void)
{
    host_end();
    (void)unlink(library);
}

TestSuite(example, .init = setup, .fini = teardown, .timeout = 120);

Test(example, keeps_everybody_from_its_topic)
{
    const struct plugin_line line = {library, NULL, NULL};
    cr_assert_eq(host_with(&line, 1), 0, "%s", error);
    cr_assert_eq(right("u", AVOCET_PUBLISH, "forbidden", 1), AVOCET_DENY);
    cr_assert_eq(right("u", AVOCET_PUBLISH, "forbidden/a", 1), AVOCET_DENY);
    cr_assert_eq(right("u", AVOCET_PUBLISH, "forbidden2", 1), AVOCET_ALLOW);
    cr_assert_eq(right("u", AVOCET_DELIVER, "a/forbidden", 0), AVOCET_ALLOW);
    cr_assert_eq(login("u", "p", 1), AVOCET_IGNORE);
}

Test(example, takes_its_option)
{
    const struct plugin_line line = {library, "topic", "secret"};
    const struct plugin_line wrong = {library, "topics", "secret"};
    cr_assert_eq(host_with(&wrong, 1), ERR_INVALID);
    cr_assert_str_eq(error, "example: unknown option \"topics\"");
    cr_assert_eq(host_with(&line, 1), 0, "%s", error);
    cr_assert_eq(right("u", AVOCET_PUBLISH, "secret/a", 1), AVOCET_DENY);
    cr_assert_eq(right("u", AVOCET_PUBLISH, "forbidden", 1), AVOCET_ALLOW);
}

/* What an answer comes to, whether at once or later. */
static int awaited(int answer, unsigned before)
{
    if (answer != AVOCET_LATER) {
        return answer;
    }
    await_late(before + 1);
    return late.v[before].answer;
}

Test(example, takes_its_time_over_slow_users)
{
    const struct plugin_line line = {library, NULL, NULL};
    cr_assert_eq(host_with(&line, 1), 0, "%s", error);
    cr_assert_eq(awaited(login("slow one", "p", 7), late.count), AVOCET_ALLOW);
    cr_assert_eq(
        awaited(right("slow", AVOCET_PUBLISH, "forbidden/x", 8), late.count),
        AVOCET_DENY);
    cr_assert_eq(awaited(right("slow", AVOCET_PUBLISH, "x", 9), late.count),
                 AVOCET_ALLOW);
    cr_assert_eq(right("slow", AVOCET_PUBLISH, "x", 0), AVOCET_ALLOW);
    cr_assert_eq(host_errors(host), 0);
}

Test(example, marks_messages)
{
    const struct plugin_line line = {library, NULL, NULL};
    const struct avocet_client c = client_named("u");
    struct avocet_message m = {.struct_size = sizeof m,
                               .topic = text_of("a"),
                               .payload = text_of("x"),
                               .properties = {.data = "\1\1", .size = 2}};
    struct buf parts[3] = {{0}};
    cr_assert_eq(host_with(&line, 1), 0, "%s", error);
    cr_assert_eq(host_hooks(host, 0),
                 1u << HOST_HOOK_PUBLISH | 1u << HOST_HOOK_PUBLISHED);
    cr_assert(host_publish(host, 0, &c, &m, parts));
    cr_assert_eq(m.properties.size, 21);
    cr_assert_eq(memcmp(m.properties.data, "\1\1\x26\0\7seen-by", 12), 0);
    cr_assert_str_eq(m.topic.data, "a");
    host_published(host, 0, &c, &m);
    buf_close(&parts[AVOCET_PROPERTIES]);
}

Test(example, is_unloaded_while_it_takes_its_time)
{
    const struct plugin_line line = {library, NULL, NULL};
    unsigned at_once = 0;
    cr_assert_eq(host_with(&line, 1), 0, "%s", error);
    for (unsigned i = 0; i < 500; i++) {
        at_once += login("slow", "p", 1) != AVOCET_LATER ? 1 : 0;
    }
    host_close(host);
    host = NULL;
    cr_assert_eq(late.count + at_once, 500);
}
