/* sim [--first N] [--seeds N] [--seconds S] [--nodes 3|5|7]
 *     [--machine append|mqtt|jobs|streams|clocks|mistakes|elections|order|
 *                shortages|sets]
 *     [--disks] [--damage] [--flaps] [--verbose]
 * sim --machine progress [--scenario WORDS]     see tests/sim/README.md
 * sim --file FILE     runs what FILE lists, see tests/sim/seeds.txt
 * sim --minutes M     goes on with new seeds until then
 * sim --twice         runs each seed again: it must be the same run
 * sim --skip N        starts N seeds after the first
 *
 * The default of --first is AVOCET_TEST_SEED, or 1 if that is not set.
 *
 * What is not said is drawn from the seed: two of five run whole MQTT nodes,
 * every third five nodes, every 13th three voters and four replicas, every
 * fourth has disks that hang and fail, every
 * eighth torn and corrupt records as well. Every tenth is a progress run, every
 * tenth a jobs run, about every tenth a mistakes run, and every 25th a streams
 * run. Clocks, elections, order and sets runs each have every 20th seed. Links
 * flap in every fourth. A run that fails is printed as a line for the file.
 */
#include "tests/sim/sim.h"

#include "base/clock.h"
#include "base/log.h"
#include "tests/sim/pauses.h"
#include "tests/support/logging.h"

#include <getopt.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static const struct option long_options[] = {
    {"first", required_argument, NULL, 'f'},
    {"skip", required_argument, NULL, 's'},
    {"seeds", required_argument, NULL, 'n'},
    {"seconds", required_argument, NULL, 't'},
    {"nodes", required_argument, NULL, 'k'},
    {"machine", required_argument, NULL, 'm'},
    {"scenario", required_argument, NULL, 'o'},
    {"disks", no_argument, NULL, 'd'},
    {"damage", no_argument, NULL, 'c'},
    {"flaps", no_argument, NULL, 'p'},
    {"verbose", no_argument, NULL, 'v'},
    {"file", required_argument, NULL, 'l'},
    {"minutes", required_argument, NULL, 'e'},
    {"twice", no_argument, NULL, '2'},
    {NULL, 0, NULL, 0},
};

/* As the command line has it; 0 or NULL: drawn from the seed. */
struct wish {
    struct sim_options opt;
    uint64_t first, skip, seeds, minutes;
    const char *file;
    bool twice;
};

static uint64_t passed, failed;

static const struct sim_machine *machine_named(const char *name)
{
    static const struct sim_machine *const machines[] = {
        &sim_append, &sim_mqtt,     &sim_jobs,     &sim_streams,
        &sim_clocks, &sim_mistakes, &sim_progress, &sim_elections,
        &sim_order,  &sim_shortages, &sim_sets};
    for (size_t i = 0; i < sizeof machines / sizeof *machines; i++) {
        if (strcmp(name, machines[i]->name) == 0) {
            return machines[i];
        }
    }
    return NULL;
}

/* The run as a line for the file, which an assertion may end. */
static char line[128];

static void on_abort(int signal)
{
    (void)!write(STDOUT_FILENO, line, strlen(line));
    (void)!write(STDOUT_FILENO, "# aborted\n", 10);
}

static void run(const struct sim_options *wished, bool twice)
{
    char error[256] = "";
    char scenario[SIM_SCENARIO_SIZE] = "";
    struct sim_options drawn = *wished;
    const struct sim_options *opt = &drawn;
    if (opt->machine == &sim_progress &&
        !sim_progress_scenario(opt->scenario, opt->seed, scenario)) {
        (void)fprintf(stderr,
                      "sim: no scenario matches '%s'; see "
                      "tests/sim/README.md\n",
                      opt->scenario);
        exit(2);
    }
    drawn.scenario = scenario;
    (void)snprintf(line, sizeof line, "%-6s %u %" PRIu64 " %u %-5s ",
                   opt->machine->name, opt->nodes, opt->seed, opt->seconds,
                   scenario[0] != '\0' ? scenario
                   : opt->damage       ? "damage"
                   : opt->disks        ? "disks"
                   : opt->flaps        ? "flaps"
                                       : "-");
    bool good = sim_run(opt, error);
    uint64_t digest = sim_digest;
    if (good && twice) {
        good = sim_run(opt, error) && sim_digest == digest;
        (void)snprintf(error, sizeof error, "is another run the second time");
    }
    if (good) {
        passed++;
        return;
    }
    failed++;
    printf("%s# %s\n", line, error);
    (void)fflush(stdout);
}

static void run_seed(const struct wish *w, uint64_t seed)
{
    struct sim_options opt = w->opt;
    opt.seed = seed;
    if (opt.machine == NULL) {
        opt.machine = seed % 20 == 14   ? &sim_sets
                      : seed % 5 < 2    ? &sim_mqtt
                      : seed % 10 == 7  ? &sim_progress
                      : seed % 10 == 3  ? &sim_jobs
                      : seed % 20 == 8  ? &sim_clocks
                      : seed % 25 == 4  ? &sim_streams
                      : seed % 20 == 2  ? &sim_elections
                      : seed % 20 == 18 ? &sim_order
                      : seed % 10 == 9 ? &sim_mistakes
                                       : &sim_append;
    }
    if (opt.nodes == 0) {
        opt.nodes = seed % 13 == 0 ? 7 : seed % 3 == 0 ? 5 : 3;
    }
    opt.damage = opt.damage || seed % 8 == 0;
    opt.disks = opt.disks || opt.damage || seed % 4 == 0;
    opt.flaps = !opt.disks && (opt.flaps || seed % 4 == 2);
    run(&opt, w->twice);
}

static int run_file(const char *path, bool verbose)
{
    FILE *f = fopen(path, "r");
    if (f == NULL) {
        perror(path);
        return 2;
    }
    char text[512];
    int status = 0;
    while (status == 0 && fgets(text, sizeof(text), f) != NULL) {
        char machine[16];
        char disks[SIM_SCENARIO_SIZE];
        struct sim_options opt = {.verbose = verbose, .scenario = disks};
        int n = sscanf(text, "%15s %u %" SCNu64 " %u %63s", machine, &opt.nodes,
                       &opt.seed, &opt.seconds, disks);
        if (n <= 0 || machine[0] == '#') {
            continue;
        }
        opt.machine = machine_named(machine);
        opt.damage = strcmp(disks, "damage") == 0;
        opt.disks = opt.damage || strcmp(disks, "disks") == 0;
        opt.flaps = strcmp(disks, "flaps") == 0;
        if (n != 5 || opt.machine == NULL) {
            (void)fprintf(stderr, "%s: not a run: %s", path, text);
            status = 2;
        } else {
            run(&opt, false);
        }
    }
    (void)fclose(f);
    return status;
}

static void totals_print(void)
{
    const struct sim_totals *t = &sim_totals;
    const struct {
        const char *name;
        uint64_t count;
    } rows[] = {
        {"events", t->events},
        {"commits", t->commits},
        {"elections", t->elections},
        {"crashes", t->crashes},
        {"disks lost", t->losses},
        {"disk mistakes", t->mistakes},
        {"disks hanging", t->hangs},
        {"failed syncs", t->failures},
        {"torn records", t->torn},
        {"corrupt records", t->corrupt},
        {"installs", t->installs},
        {"entries replayed", t->replayed},
        {"truncations", t->truncations},
        {"changes", t->changes},
        {"transfers", t->transfers},
        {"downs", t->downs},
        {"barriers", t->barriers},
        {"reads", t->reads},
        {"acked", t->acked},
        {"lost", t->lost},
        {"messages answered", t->answered},
        {"past the log", t->past},
        {"delivered", t->delivered},
        {"refused as another user", t->foreign},
        {"revoked", t->revoked},
        {"presence events", t->presence_events},
        {"of dead nodes", t->presence_lost},
        {"jobs", t->jobs},
        {"returns", t->returns},
        {"time-outs", t->time_outs},
        {"dead letters", t->dead_letters},
        {"steps", t->steps},
        {"late steps", t->late_steps},
        {"duplicates", t->duplicates},
        {"read from streams", t->stream_deliveries},
        {"overtaken", t->stream_skips},
        {"evicted", t->stream_evictions},
        {"scenes", t->scenes},
        {"refused payments", t->refused_payments},
        {"refused results", t->refused_results},
        {"follow-ups of job sets", t->sets},
        {"after a queue was deleted or moved", t->sets_of_two_groups},
    };
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        printf("%s%" PRIu64 " %s", i == 0 ? "" : ", ", rows[i].count,
               rows[i].name);
    }
    for (unsigned i = 0; i < SIM_PROPERTIES; i++) {
        if (t->violations[i] > 0) {
            printf(", %" PRIu64 " violate P%u", t->violations[i], i + 1);
        }
    }
    printf("\n");
}

static bool parse(int argc, char **argv, struct wish *w)
{
    int c = getopt_long(argc, argv, "", long_options, NULL);
    for (; c != -1; c = getopt_long(argc, argv, "", long_options, NULL)) {
        uint64_t number = optarg == NULL ? 0 : strtoull(optarg, NULL, 10);
        switch (c) {
        case 'f':
            w->first = number;
            break;
        case 's':
            w->skip = number;
            break;
        case 'n':
            w->seeds = number;
            break;
        case 't':
            w->opt.seconds = (unsigned)number;
            break;
        case 'k':
            w->opt.nodes = (unsigned)number;
            break;
        case 'm':
            w->opt.machine = machine_named(optarg);
            if (w->opt.machine == NULL) {
                return false;
            }
            break;
        case 'o':
            w->opt.scenario = optarg;
            break;
        case 'd':
            w->opt.disks = true;
            break;
        case 'c':
            w->opt.damage = true;
            break;
        case 'p':
            w->opt.flaps = true;
            break;
        case 'v':
            w->opt.verbose = true;
            break;
        case 'l':
            w->file = optarg;
            break;
        case '2':
            w->twice = true;
            break;
        case 'e':
            w->minutes = number;
            break;
        default:
            return false;
        }
    }
    return optind == argc &&
           (w->opt.nodes == 0 || w->opt.nodes == 3 || w->opt.nodes == 5 ||
            w->opt.nodes == 7);
}

int main(int argc, char **argv)
{
    struct wish w = {.opt = {.seconds = 60}, .first = 1, .seeds = 1};
    const char *seed = getenv("AVOCET_TEST_SEED");
    if (seed != NULL) {
        w.first = strtoull(seed, NULL, 10);
    }
    if (!parse(argc, argv, &w)) {
        (void)fprintf(stderr, "sim: see the head of tests/sim/sim_main.c\n");
        return 2;
    }
    (void)signal(SIGABRT, on_abort);
    (void)at_quick_exit(abort); /* fatal_exit() fails the run too */
    log_only(w.opt.verbose ? LOG_MASK_DEFAULT : LOG_MASK(LOG_LEVEL_ERROR));
    int status = 0;
    uint64_t end_ms = clock_mono_ms() + w.minutes * 60 * 1000;
    if (w.file != NULL) {
        status = run_file(w.file, w.opt.verbose);
    } else {
        uint64_t first = w.first + w.skip;
        uint64_t i = 0;
        for (; w.minutes == 0 ? i < w.seeds : clock_mono_ms() < end_ms; i++) {
            run_seed(&w, first + i);
        }
        printf("seeds %" PRIu64 " to %" PRIu64 "\n", first, first + i - 1);
    }
    totals_print();
    pauses_print_totals();
    printf("%" PRIu64 " passed, %" PRIu64 " failed\n", passed, failed);
    return failed == 0 ? status : 1;
}
