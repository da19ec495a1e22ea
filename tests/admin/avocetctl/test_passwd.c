#include "admin/avocetctl/passwd.h"

#include "base/bytes.h"
#include "plugins/passwd/record.h"
#include "tests/plugins/text_file.h"

TestSuite(passwd, .fini = text_files_remove, .timeout = 60);

/* What stands on standard input. */
static void type(const char *text)
{
    cr_assert_not_null(freopen(text_file(text), "re", stdin));
}

static char content[8192];

static const char *content_of(const char *path)
{
    FILE *f = fopen(path, "re");
    cr_assert_not_null(f);
    size_t n = fread(content, 1, sizeof content - 1, f);
    (void)fclose(f);
    content[n] = '\0';
    return content;
}

static mode_t mode_of(const char *path)
{
    struct stat st;
    cr_assert_eq(stat(path, &st), 0);
    return st.st_mode & 07777;
}

static int edit(const char *file, const char *user, bool remove_user)
{
    struct passwd_edit e = {.file = file, .user = user, .remove = remove_user};
    return passwd_edit(&e);
}

/* Is `line` "USER:HASH" with this password's hash? */
static bool holds(const char *line, const char *user, const char *password)
{
    struct record r;
    bool same = false;
    size_t n = strlen(user);
    size_t len = strcspn(line, "\n");
    return strncmp(line, user, n) == 0 && line[n] == ':' &&
           record_parse(&r, bytes_of(line + n + 1, len - n - 1)) == NULL &&
           record_verify(&r, bytes_str(password), &same) == 0 && same;
}

Test(passwd, a_new_file_is_its_owners_only)
{
    const char *path = text_file("");
    cr_assert_eq(unlink(path), 0);
    type("geheim\n");
    struct passwd_edit e = {.create = true, .file = path, .user = "alice"};
    cr_assert_eq(passwd_edit(&e), 0);
    cr_assert_eq(mode_of(path), 0600);
    cr_assert(holds(content_of(path), "alice", "geheim"));
}

Test(passwd, other_lines_stay_as_they_are)
{
    const char *path =
        text_file("# users\r\n\nbob:$7$101$x$y  \n  alice:old\ncarl:z");
    type("neu");
    cr_assert_eq(chmod(path, 0640), 0);
    cr_assert_eq(edit(path, "alice", false), 0);
    const char *text = content_of(path);
    const char *before = "# users\r\n\nbob:$7$101$x$y  \n";
    cr_assert_eq(strncmp(text, before, strlen(before)), 0);
    cr_assert(holds(text + strlen(before), "alice", "neu"));
    cr_assert_str_eq(strstr(text, "carl"), "carl:z");
    cr_assert_eq(mode_of(path), 0640);
}

Test(passwd, a_new_user_goes_to_the_end_on_a_line_of_its_own)
{
    const char *path = text_file("carl:z");
    type("pw\n");
    struct passwd_edit e = {.scram = true, .file = path, .user = "al"};
    cr_assert_eq(passwd_edit(&e), 0);
    const char *text = content_of(path);
    cr_assert_eq(strncmp(text, "carl:z\nal:$scram-sha-256$", 25), 0);
    cr_assert(holds(text + 7, "al", "pw"));
}

Test(passwd, a_user_is_taken_out_wherever_it_stands)
{
    const char *path = text_file("al:1\nalice:2\nal:3\n");
    cr_assert_eq(edit(path, "al", true), 0);
    cr_assert_str_eq(content_of(path), "alice:2\n");
    cr_assert_eq(edit(path, "al", true), 1);
    cr_assert_str_eq(content_of(path), "alice:2\n");
}

Test(passwd, nothing_changes_without_a_password_or_a_name)
{
    static const char *const names[] = {"", "a:b", "#a", " a", "a\n", "a\x7f"};
    const char *path = text_file("alice:2\n");
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        cr_expect_eq(edit(path, names[i], false), 2, "%s", names[i]);
    }
    type("");
    cr_assert_eq(edit(path, "alice", false), 1);
    type("\n");
    cr_assert_eq(edit(path, "alice", false), 1);
    char large[3000];
    memset(large, 'x', sizeof large - 1);
    large[sizeof large - 1] = '\0';
    type(large);
    cr_assert_eq(edit(path, "alice", false), 1);
    cr_assert_str_eq(content_of(path), "alice:2\n");
    cr_assert_eq(edit("/nowhere/pw", "alice", true), 1);
    cr_assert_eq(edit("/tmp", "alice", true), 1);
}

Test(passwd, a_symbolic_link_goes_on_pointing_to_the_file)
{
    char link[64];
    struct stat st;
    const char *path = text_file("a:1\nb:2\n");
    (void)snprintf(link, sizeof link, "%s.link", path);
    cr_assert_eq(symlink(path, link), 0);
    int rc = edit(link, "a", true);
    bool still = lstat(link, &st) == 0 && S_ISLNK(st.st_mode);
    (void)unlink(link);
    cr_assert_eq(rc, 0);
    cr_assert(still);
    cr_assert_str_eq(content_of(path), "b:2\n");
}
