/* Replicas of one Raft group on simulated nodes: clocks, network, disks and
 * state machines in one process, driven by one seed, and a checker that looks
 * on.
 *
 * What is checked, at each step:
 *   - all replicas apply the same entry at the same index, in order, each once;
 *     so nothing that was acknowledged is ever lost or altered;
 *   - at most one leader in a term;
 *   - no linearizable read is confirmed at an index below that of an entry that
 *     had been acknowledged when the read began;
 *   - no replica stops itself, and what its disk has makes sense;
 * and, after all faults have been mended, that the group works again, and all
 * members of it catch up. */
#pragma once

#include <stdint.h>

/* Bugs of the driver; those of raft_group are RAFT_PLANT_*. */
/* A write is called durable before it is. */
constexpr unsigned SIM_PLANT_LYING_SYNC = 1;

/* Reads are answered without asking. */
constexpr unsigned SIM_PLANT_NO_TERM_CHECK = 2;

/* What worlds can be. */
enum : unsigned {
    SIM_HARSH = 1,    /* slow disks, many and quick crashes */
    SIM_LATE = 2,     /* messages of earlier connections arrive late */
    SIM_RESTLESS = 4, /* members change all the time */
};

struct sim_options {
    uint64_t seed;
    unsigned n_voters;     /* at first: 1..5 */
    uint64_t faults_ms;    /* how long there are faults */
    unsigned worlds;       /* SIM_* in any case; else of one seed in four */
    unsigned batch_ms;     /* as in struct raft_group_config */
    unsigned group_plants; /* RAFT_PLANT_* */
    unsigned plants;       /* SIM_PLANT_* */
    const char *log_path;  /* not NULL: keep real Raft logs here, too, in a new
                              file, and compare them at each start */
    bool is_quiet;         /* do not print the state at a violation */
};

struct sim_result {
    char violation[512]; /* "" when there is none */
    uint64_t n_events;
    uint64_t n_acked;
    uint64_t n_reads; /* confirmed */
    uint64_t n_leaders;
    uint64_t n_crashes;
    uint64_t n_snapshots;
    uint64_t n_installs;
    uint64_t n_changes; /* applied */
    uint64_t n_transfers;
};

/* Run one seed to its end, or to the first violation. Equal options give equal
 * results. */
void sim_run(const struct sim_options *options, struct sim_result *ret_result);
