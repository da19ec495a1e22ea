#include "broker/replica/crash/crash.h"

#include "base/log.h"
#include "base/mem.h"
#include "broker/state/ground/command_name.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* In the state's directory, so that it goes wherever that state goes. */
#define CRASH_FILE "%s/state/crashed"
#define RUNBOOK                                                                \
    "follow \"Recover from a command that crashes every node\" in "            \
    "docs/operations/recovery.md"
#define LINE_SIZE   512U
#define STACK_BYTES (64U << 10)

/* SIGBUS is a fault of the disk. */
static const int signals[] = {SIGABRT, SIGFPE, SIGILL, SIGSEGV, SIGTRAP};
#define SIGNAL_COUNT (sizeof signals / sizeof *signals)

static struct {
    bool active;
    char *path; /* NULL in a salvage */
    struct sigaction previous[SIGNAL_COUNT];
    struct command_place last_crash; /* index 0: none */
    /* What is being applied. 0: no entry, no command, or no message. */
    _Atomic uint64_t index;
    _Atomic uint32_t number, message, type;
} watch;

static _Thread_local bool is_machine_thread;

/* ---- the handler, which must not allocate, lock or use stdio */

struct line {
    char text[LINE_SIZE];
    size_t length;
};

static void add_text(struct line *line, const char *text)
{
    while (*text != '\0' && line->length < sizeof line->text) {
        line->text[line->length++] = *text++;
    }
}

static void add_number(struct line *line, uint64_t number)
{
    char digits[24] = {0};
    size_t first = sizeof digits - 1;
    do {
        digits[--first] = (char)('0' + number % 10);
        number /= 10;
    } while (number > 0);
    add_text(line, digits + first);
}

static void add_place(struct line *line)
{
    add_number(line, watch.index);
    add_text(line, ".");
    add_number(line, watch.number);
    if (watch.message != 0) {
        add_text(line, ".");
        add_number(line, watch.message);
    }
}

static bool is_repeat(void)
{
    return watch.index == watch.last_crash.index &&
           watch.number == watch.last_crash.number;
}

static void add_description(struct line *line)
{
    add_place(line);
    add_text(line, " (");
    add_text(line, watch.number != 0
                       ? command_name((enum command_type)watch.type)
                       : "the entry itself");
    add_text(line, is_repeat() ? ") again" : ")");
}

static void write_line(int fd, struct line *line)
{
    add_text(line, "\n");
    ssize_t ignored = write(fd, line->text, line->length);
    (void)ignored;
}

static void print_crash(void)
{
    struct line line = {0};
    add_text(&line, "avocetd: crashed while applying command ");
    add_description(&line);
    if (is_repeat()) {
        add_text(&line, "; a restart will not help: " RUNBOOK);
    } else if (watch.path == NULL && watch.number != 0) {
        add_text(&line, "; nothing was salvaged. To leave out ");
        add_text(&line, watch.message != 0 ? "the message that it was handling"
                                           : "this command");
        add_text(&line, " and lose it, run avocetd --salvage again, and add "
                        "--skip ");
        add_place(&line);
    } else if (watch.path == NULL) {
        add_text(&line, "; it cannot be skipped, so restore a backup");
    }
    write_line(STDERR_FILENO, &line);
}

static void record_crash(void)
{
    int fd = open(watch.path,
                  O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd >= 0) {
        struct line line = {0};
        add_description(&line);
        write_line(fd, &line);
        (void)close(fd);
    }
}

/* A SIGABRT from another process names a command that never returns. */
static void on_crash(int sig, siginfo_t *info, void *context)
{
    bool was_sent = info->si_code <= 0;
    if (watch.index != 0 &&
        (is_machine_thread || (was_sent && info->si_pid != getpid()))) {
        print_crash();
        if (watch.path == NULL) {
            _exit(1);
        }
        record_crash();
    }
    for (size_t i = 0; i < SIGNAL_COUNT; i++) {
        (void)sigaction(signals[i], &watch.previous[i], NULL);
    }
    if (was_sent || sig == SIGTRAP) { /* a fault recurs by itself */
        (void)raise(sig);
    }
}

/* ---- starting */

static bool is_digit(char c)
{
    return c >= '0' && c <= '9';
}

/* Parses ".NUMBER", and returns the rest, or NULL. */
static const char *parse_part(uint32_t *out, const char *text)
{
    if (text[0] != '.' || !is_digit(text[1])) {
        return NULL;
    }
    char *end = NULL;
    unsigned long long number = strtoull(text + 1, &end, 10);
    *out = (uint32_t)number;
    return number <= UINT32_MAX ? end : NULL;
}

const char *crash_place_parse(struct command_place *out, const char *text)
{
    char *end = NULL;
    errno = 0;
    *out = (struct command_place){.index = strtoull(text, &end, 10)};
    if (!is_digit(text[0]) || errno != 0 || out->index == 0) {
        return NULL;
    }
    text = parse_part(&out->number, end);
    if (text == NULL || text[0] != '.') {
        return text;
    }
    text = parse_part(&out->message, text);
    return out->message != 0 ? text : NULL;
}

static void install_handler(void)
{
    const struct sigaction action = {.sa_sigaction = on_crash,
                                     .sa_flags = SA_SIGINFO | SA_ONSTACK};
    watch.active = true;
    for (size_t i = 0; i < SIGNAL_COUNT; i++) {
        (void)sigaction(signals[i], &action, &watch.previous[i]);
    }
}

static void recall_crash(void)
{
    FILE *file = fopen(watch.path, "re");
    if (file == NULL) {
        return;
    }
    char text[LINE_SIZE];
    struct command_place place;
    if (fgets(text, sizeof text, file) != NULL &&
        crash_place_parse(&place, text) != NULL) {
        watch.last_crash = place;
        log_error("replica",
                  "the previous run crashed while applying command %s; if "
                  "that recurs, " RUNBOOK,
                  LOG_TEXT(text, strcspn(text, "\n")));
    }
    (void)fclose(file); /* read only */
}

void crash_watch_node(const char *data_dir)
{
    watch.path = mem_printf(CRASH_FILE, data_dir);
    recall_crash();
    install_handler();
}

void crash_watch_salvage(void)
{
    install_handler();
}

/* ---- the machine's thread */

void crash_attach_thread(void)
{
    static char spare_stack[STACK_BYTES]; /* for a stack overflow */
    if (!watch.active) {
        return;
    }
    is_machine_thread = true;
    stack_t stack;
    if (sigaltstack(NULL, &stack) == 0 && stack.ss_flags == SS_DISABLE) {
        stack = (stack_t){.ss_sp = spare_stack, .ss_size = sizeof spare_stack};
        (void)sigaltstack(&stack, NULL);
    }
    /* A fault whose signal is blocked would bypass the handler. */
    sigset_t set;
    sigemptyset(&set);
    for (size_t i = 0; i < SIGNAL_COUNT; i++) {
        sigaddset(&set, signals[i]);
    }
    (void)pthread_sigmask(SIG_UNBLOCK, &set, NULL);
}

void crash_begin_entry(uint64_t index)
{
    if (is_machine_thread) {
        atomic_store_explicit(&watch.index, index, memory_order_relaxed);
    }
}

static bool begin_work(void *ctx, struct command_place place,
                       const struct command *c,
                       const struct observed_message *message)
{
    if (is_machine_thread) {
        atomic_store_explicit(&watch.type, c->type, memory_order_relaxed);
        atomic_store_explicit(&watch.number, place.number,
                              memory_order_relaxed);
        atomic_store_explicit(&watch.message, place.message,
                              memory_order_relaxed);
    }
    return true;
}

static void end_work(void *ctx)
{
    if (is_machine_thread) {
        atomic_store_explicit(watch.message != 0 ? &watch.message
                                                 : &watch.number,
                              0, memory_order_relaxed);
    }
}

const struct machine_observer crash_observer = {.begin = begin_work,
                                                .end = end_work};

void crash_end_entry(void)
{
    if (watch.last_crash.index != 0 && watch.index >= watch.last_crash.index) {
        log_notice("replica", "the crash of the previous run did not recur");
        watch.last_crash.index = 0;
        (void)unlink(watch.path); /* else the next start logs it once more */
    }
    crash_acquit();
}

void crash_acquit(void)
{
    crash_begin_entry(0);
}
