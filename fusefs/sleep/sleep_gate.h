/* Delays the program that is about to suspend or hibernate the machine.
 *
 * Every such program opens /sys/power/state for writing, whether or not systemd
 * is involved. A read lease (fcntl(2)) on that file delays exactly these opens,
 * and the kernel limits the delay. Newer kernels have no leases on sysfs. There
 * the gate uses the permission events of fanotify(7), which not every older
 * kernel has.
 *
 *     IDLE --open--> CLOSED --sleep_gate_pass()--> PASSED --close--> IDLE
 *
 * One thread must make all calls, with SIGURG blocked. */
#pragma once

#include "common/err.h"

#include "client/ledger/handover_marks.h"

enum sleep_gate_state {
    SLEEP_GATE_IDLE,
    SLEEP_GATE_CLOSED, /* a program waits in its open(2) */
    SLEEP_GATE_PASSED, /* it has the file open */
};

struct sleep_gate {
    enum sleep_gate_state state REBUILT;
    /* Owned: readable when sleep_gate_update() has work. */
    int event_fd REBUILT;
    int leased_fd REBUILT; /* owned; -1: the gate uses fanotify */
    /* Owned: of the permission event, while CLOSED; or -1. */
    int held_fd REBUILT;
};

/* Whether the machine can sleep, and this process could make it do so. */
bool sleep_gate_is_needed(void);

/* Errors: those of open(2), fcntl(2), fanotify_init(2) and fanotify_mark(2) */
MUST_CHECK int sleep_gate_init(struct sleep_gate *gate);

/* Also lets a waiting program pass. */
void sleep_gate_close(struct sleep_gate *gate);

/* Update `state`, without blocking. While that is PASSED, no event may announce
 * the change, so call this periodically. */
void sleep_gate_update(struct sleep_gate *gate);

/* Let the waiting program go on. The state must be CLOSED. */
void sleep_gate_pass(struct sleep_gate *gate);
