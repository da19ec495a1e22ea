/* avocetctl: inspects and manages a node or cluster through the HTTP API. */
#include "admin/avocetctl/cli/commands.h"
#include "admin/avocetctl/cli/help.h"
#include "admin/avocetctl/deploy/deploy.h"
#include "base/tls/ca_store.h"

#include <errno.h>
#include <locale.h>
#include <stdio.h>
#include <string.h>

#define PASSWORD_SIZE 1024

static int read_password(const char *path, char *out)
{
    FILE *f = fopen(path, "re");
    if (f == NULL) {
        (void)control_error("cannot read %s: %s", path, strerror(errno));
        return USAGE;
    }
    bool read = fgets(out, PASSWORD_SIZE, f) != NULL;
    (void)fclose(f);
    if (!read) {
        (void)control_error("%s does not contain a password", path);
        return USAGE;
    }
    out[strcspn(out, "\r\n")] = '\0';
    return DONE;
}

static int run(int argc, char **argv, char *password)
{
    struct control c;
    uint64_t given = 0;
    if (options_parse(&c, argc, argv, &given) != DONE) {
        return USAGE;
    }
    if (c.version) {
        puts("avocetctl " AVOCET_VERSION VERSION_SUFFIX);
        return DONE;
    }
    if (c.count > 0 && strcmp(c.words[0], "help") == 0) {
        return help_show(c.words + 1, c.count - 1, c.json);
    }
    if (c.help) {
        return help_show(c.words, c.count, false);
    }
    deploy_use_local_node(&c);
    if (c.password_file != NULL) {
        c.api.password = password;
        if (read_password(c.password_file, password) != DONE) {
            return USAGE;
        }
    }
    return commands_run(&c, given);
}

int main(int argc, char **argv)
{
    char password[PASSWORD_SIZE] = {0};
    /* MQTT strings are UTF-8, and tables need the width of their characters. */
    (void)setlocale(LC_CTYPE, "C.UTF-8");
    ca_store_locate();
    int status = run(argc, argv, password);
    explicit_bzero(password, sizeof password);
    if ((fflush(stdout) != 0 || ferror(stdout)) && status == DONE) {
        return control_error("cannot write to standard output");
    }
    return status;
}
