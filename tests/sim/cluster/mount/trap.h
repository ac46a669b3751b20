/* Catching a client in the middle of a request of a given kind. At a random
 * moment it would nearly always be idle, or serve one of the few common kinds.
 */
#pragma once

#include "tests/sim/cluster/mount/mount.h"

struct trap {
    /* The caller sets these. */
    const char *kind; /* borrowed: from trap_pick_kind() */
    bool (*accepts)(const struct mount *mount);
    bool lets_reply_out; /* see trap_await() */
    unsigned n_records;  /* see trap_await(); 0: no limit */

    /* What it has caught. */
    struct mount *mount;     /* borrowed */
    struct process *process; /* borrowed */

    /* Only trap.c uses the rest. */
    uint64_t request;
    const struct thread *thread; /* borrowed: it serves the request */
    struct wait_queue sprung;
    LIST_ENTRY(trap) link;
};

/* Whether the run has a lane that sets traps. More of its mounts then have
 * `respawn`, and its programs make more kinds of calls. */
bool traps_are_used(void);

/* A FUSE request or a request of a gateway. All are equally likely. */
const char *trap_pick_kind(struct rng *rng);

/* Wait until a client has received such a request, and pause its process there.
 * Returns false if none has by `until_ns`. Otherwise the caller must call
 * trap_remove(). If it resumes the process before that, the process is killed
 * just before its reply, or with `lets_reply_out` just after it. With
 * `n_records`, it is killed earlier, when the request is about to make that put
 * into the ledger. */
bool trap_await(struct trap *trap, int64_t until_ns);
void trap_remove(struct trap *trap);

/* For a branch, in which the threads that have set the traps no longer run. */
void traps_forget(void);

/* ---------------------------------------------- for the threads of a client */

/* `request` is a number that identifies the request within the process. */
void traps_note_fuse(struct mount *mount, uint32_t opcode, uint64_t request);
void traps_note_job(struct mount *gateway, const char *name, uint64_t request);

/* Call it before and after sending the reply. It may end the process. */
void traps_note_reply(uint64_t request, bool is_sent);

/* Call it before each put into the ledger. It may end the process. */
void traps_note_record(void);
