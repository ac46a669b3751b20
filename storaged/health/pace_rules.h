/* When a disk or a link counts as slow (docs/design/network-faults.md). It must
 * be slower than any sound hardware, and than that of other nodes, and its load
 * must not explain that. These functions use no clock and do no I/O. */
#pragma once

#include <stdint.h>

/* The figure of other nodes when none has reported one. */
constexpr double PACE_UNKNOWN = -1.0;

/* A link is tested with echoes of this size. */
constexpr unsigned PACE_ECHO_SIZE = 512u << 10;

struct disk_sample {
    double busy_ms; /* with I/O in progress */
    double work_ms; /* pace_rules_work_ms() of the I/O that has completed */
    double tested;  /* the slowness during a large probe; 0: none has ended */
};

/* How long an ordinary hard disk takes if each request needs a seek. */
double pace_rules_work_ms(double n_requests, double bytes);

enum disk_pace_state {
    DISK_PACE_SOUND,
    DISK_PACE_SUSPECT,
    DISK_PACE_SLOW
};

/* The record of one disk. The caller zeroes it. */
struct disk_pace {
    enum disk_pace_state state;
    double slowness; /* recent busy time per work: about 1 for a hard disk */
    bool wants_test; /* probes are to be large */

    /* Private. */
    double excess_ms;  /* busy time that the work does not explain */
    int64_t bad_ms;    /* when a sample last showed that it is still slow */
    int64_t hold_ms;   /* it stays slow for this long after `bad_ms` */
    int64_t rested_ms; /* when it may be tested again */
    double tested;     /* the result of the last test, if it failed */
    unsigned n_failed; /* tests in a row */
};

/* Add a sample. Returns whether pace_rules_compare_disk() must follow. */
bool pace_rules_add_sample(struct disk_pace *pace,
                           struct disk_sample sample,
                           int64_t now_ms);

/* Update the state. `others` is the median slowness of other nodes' disks. */
void pace_rules_compare_disk(struct disk_pace *pace,
                             double others,
                             int64_t now_ms);

/* The result of testing a link. */
struct link_sample {
    double echo_ms;      /* the fastest echo from another host */
    double local_ms;     /* the mean echo from this process: its own delays */
    double others_ms;    /* the median `echo_ms` of other nodes */
    double bytes_per_ms; /* all traffic of this host meanwhile */
    double distance_ms;  /* the shortest round trip ever to those hosts */
};

/* Whether `echo_ms` is more than a sound link needs for `distance_ms`. */
bool pace_rules_is_echo_poor(const struct link_sample *sample);

bool pace_rules_is_link_slow(const struct link_sample *sample, bool was_slow);
