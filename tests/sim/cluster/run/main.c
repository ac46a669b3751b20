/* One run of the simulation. scripts/simulate is its front end. */
#include <getopt.h>
#include <limits.h>
#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/admin/scenario.h"
#include "tests/sim/cluster/classes/classes.h"
#include "tests/sim/cluster/classes/full.h"
#include "tests/sim/cluster/classes/moves.h"
#include "tests/sim/cluster/conduct/calm.h"
#include "tests/sim/cluster/os/image.h"
#include "tests/sim/cluster/os/thread.h"
#include "tests/sim/cluster/patterns/patterns.h"
#include "tests/sim/cluster/run/lane.h"
#include "tests/sim/cluster/run/report.h"
#include "tests/sim/cluster/scale/scale.h"
#include "tests/sim/cluster/server/server.h"

[[noreturn]] static void usage(void)
{
    (void)fputs("usage: simulation [--trace TOPIC,...] [--set NAME=NUMBER]... "
                "[--keep LANE=STEPS]...\n"
                "                  [--stop SECONDS] [--debug] [--image FILE] "
                "[--patterns GLOB | --nodes N] SEED\n"
                "topics: steps, logs, messages, files, threads, stacks\n",
                stderr);
    exit(2);
}

static int64_t parse_number(const char *text)
{
    char *end = nullptr;
    int64_t number = text != nullptr ? strtoll(text, &end, 10) : 0;

    if (end == text || *end != '\0') {
        usage();
    }
    return number;
}

static unsigned parse_topics(char *list)
{
    static const char *const names[] = { "steps", "logs",    "messages",
                                         "files", "threads", "stacks" };
    unsigned topics = 0;

    while (list != nullptr) {
        const char *name = strsep(&list, ",");
        size_t i = 0;

        while (strcmp(names[i], name) != 0) {
            if (++i == sizeof names / sizeof *names) {
                usage();
            }
        }
        topics |= 1u << i;
    }
    return topics;
}

static void parse_choice(char *text)
{
    const char *pattern = strsep(&text, "=");

    choice_override(pattern, parse_number(text));
}

static void stop(void *)
{
    sim_fail("stopped", "by --stop");
}

static void run(void *context)
{
    const char *patterns = context;

    if (patterns != nullptr) {
        patterns_run(patterns);
    } else if (scale_is_chosen()) {
        scale_run();
    } else if (moves_are_chosen()) {
        moves_scenario_run();
    } else if (full_is_chosen()) {
        full_scenario_run();
    } else if (server_is_chosen()) {
        server_scenario_run();
    } else if (classes_are_chosen()) {
        classes_scenario_run();
    } else {
        scenario_run();
    }
    sim_pass();
}

int main(int argc, char **argv)
{
    static const struct option options[] = {
        { "trace", required_argument, nullptr, 't' },
        { "set", required_argument, nullptr, 's' },
        { "keep", required_argument, nullptr, 'k' },
        { "stop", required_argument, nullptr, 'e' },
        { "image", required_argument, nullptr, 'i' },
        { "patterns", required_argument, nullptr, 'p' },
        { "nodes", required_argument, nullptr, 'n' },
        { "debug", no_argument, nullptr, 'd' },
        { nullptr, 0, nullptr, 0 },
    };
    static struct timer stop_timer = { .fire = stop };
    const char *image = nullptr;
    char *patterns = nullptr;
    unsigned topics = 0;
    bool is_debugged = false;
    int option;

    while ((option = getopt_long(argc, argv, "", options, nullptr)) != -1) {
        if (option == 't') {
            topics |= parse_topics(optarg);
        } else if (option == 's') {
            parse_choice(optarg);
        } else if (option == 'k') {
            lane_keep(optarg);
        } else if (option == 'e') {
            timer_set(&stop_timer, (int64_t)(strtod(optarg, nullptr) * SECOND));
        } else if (option == 'i') {
            image = optarg;
        } else if (option == 'p') {
            patterns = optarg;
            patterns_fix_choices();
        } else if (option == 'n') {
            scale_choose(parse_number(optarg));
        } else if (option == 'd') {
            is_debugged = true;
        } else {
            usage();
        }
    }
    /* Memory that goes back to the kernel costs page faults when it returns. */
    (void)mallopt(M_MMAP_MAX, 0);
    (void)mallopt(M_TRIM_THRESHOLD, INT_MAX);
    (void)mallopt(M_TOP_PAD, 16 << 20);
    seed_init(parse_number(argv[optind]));
    report_init(topics);
    image_init(image, is_debugged);
    calm_choose();
    threads_run(run, patterns);
}
