/* A simulated computer. Machines last until the run ends. */
#pragma once

#include <stdint.h>
#include <time.h>

#include "tests/sim/cluster/os/timer.h"

/* A run begins on 15 January 2027. */
constexpr int64_t EPOCH_NS = 1800000000 * SECOND;

struct machine {
    char name[16];
    /* It begins with 127, because the product allows plain text only there. */
    char address[16];
    unsigned number; /* from 1 */
    bool is_on;
    unsigned n_boots;
    int64_t booted_ns;
    int64_t wall_error_ns;       /* change it to step the wall clock */
    struct machine_files *files; /* owned by disk/; NULL at first */
};

struct machine *machine_new(const char *name);

/* The machine whose address begins `text`, or NULL. */
struct machine *machine_at(const char *text);

/* Its processes end, its peers are not told, and unsynced writes are torn. */
void machine_cut_power(struct machine *machine);
void machine_boot(struct machine *machine);

int64_t machine_clock_ns(const struct machine *machine, clockid_t clock);

/* The true time at which the caller's clock will show `time`. */
int64_t machine_deadline_ns(clockid_t clock, const struct timespec *time);
