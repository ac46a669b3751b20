#include "tests/sim/cluster/mount/trap.h"

#include <assert.h>
#include <string.h>

#include "tests/sim/cluster/mount/kernel.h"

#define JOB(verb)                            \
    {                                        \
        "whole_" verb, 0, "gateway_do_" verb \
    }

/* Every request that the simulated kernel sends after INIT. */
static const struct {
    const char *name;
    uint32_t opcode; /* 0: a gateway serves it */
    const char *job; /* as for gateway_run(), or NULL */
} kinds[] = {
    { "lookup", FUSE_LOOKUP, NULL },
    { "forget", FUSE_FORGET, NULL },
    { "getattr", FUSE_GETATTR, NULL },
    { "setattr", FUSE_SETATTR, NULL },
    { "readlink", FUSE_READLINK, NULL },
    { "symlink", FUSE_SYMLINK, NULL },
    { "mknod", FUSE_MKNOD, NULL },
    { "mkdir", FUSE_MKDIR, NULL },
    { "unlink", FUSE_UNLINK, NULL },
    { "rmdir", FUSE_RMDIR, NULL },
    { "rename2", FUSE_RENAME2, NULL },
    { "link", FUSE_LINK, NULL },
    { "open", FUSE_OPEN, NULL },
    { "create", FUSE_CREATE, NULL },
    { "tmpfile", FUSE_TMPFILE, NULL },
    { "read", FUSE_READ, NULL },
    { "write", FUSE_WRITE, NULL },
    { "flush", FUSE_FLUSH, NULL },
    { "release", FUSE_RELEASE, NULL },
    { "fsync", FUSE_FSYNC, NULL },
    { "opendir", FUSE_OPENDIR, NULL },
    { "readdirplus", FUSE_READDIRPLUS, NULL },
    { "fsyncdir", FUSE_FSYNCDIR, NULL },
    { "releasedir", FUSE_RELEASEDIR, NULL },
    { "statfs", FUSE_STATFS, NULL },
    { "syncfs", FUSE_SYNCFS, NULL },
    { "setxattr", FUSE_SETXATTR, NULL },
    { "getxattr", FUSE_GETXATTR, NULL },
    { "listxattr", FUSE_LISTXATTR, NULL },
    { "removexattr", FUSE_REMOVEXATTR, NULL },
    { "getlk", FUSE_GETLK, NULL },
    { "setlk", FUSE_SETLK, NULL },
    { "setlkw", FUSE_SETLKW, NULL },
    { "interrupt", FUSE_INTERRUPT, NULL },
    { "fallocate", FUSE_FALLOCATE, NULL },
    { "ioctl", FUSE_IOCTL, NULL },
    { "lseek", FUSE_LSEEK, NULL },
    { "copy_file_range", FUSE_COPY_FILE_RANGE, NULL },
    { "statx", OPCODE_STATX, NULL },
    JOB("put"),
    JOB("get"),
    JOB("remove"),
    JOB("list"),
};

#define N_KINDS (sizeof kinds / sizeof *kinds)

static LIST_HEAD(, trap) traps;

bool traps_are_used(void)
{
    return choose_flag("fault.requests", 45);
}

const char *trap_pick_kind(struct rng *rng)
{
    return kinds[rng_below(rng, N_KINDS)].name;
}

bool trap_await(struct trap *trap, int64_t until_ns)
{
    assert(trap->process == NULL);
    LIST_INSERT_HEAD(&traps, trap, link);
    (void)thread_wait(&trap->sprung, until_ns);
    if (trap->process == NULL) {
        trap_remove(trap);
    }
    return trap->process != NULL;
}

void trap_remove(struct trap *trap)
{
    LIST_REMOVE(trap, link);
}

void traps_forget(void)
{
    LIST_INIT(&traps);
}

/* The trap that has caught the current process, or NULL. */
static struct trap *find_own(void)
{
    struct trap *trap = LIST_FIRST(&traps);

    while (trap != NULL && trap->process != process_self()) {
        trap = LIST_NEXT(trap, link);
    }
    return trap;
}

static void spring(struct mount *mount, const char *kind, uint64_t request)
{
    struct trap *trap;

    if (mount->process != process_self() || find_own() != NULL) {
        return;
    }
    LIST_FOREACH (trap, &traps, link) {
        if (trap->process == NULL && trap->kind == kind &&
            trap->accepts(mount)) {
            trap->mount = mount;
            trap->process = mount->process;
            trap->request = request;
            trap->thread = thread_self();
            thread_wake_all(&trap->sprung);
            process_pause(trap->process);
            thread_sleep(0);
            return;
        }
    }
}

void traps_note_fuse(struct mount *mount, uint32_t opcode, uint64_t request)
{
    for (size_t i = 0; i < N_KINDS; i++) {
        if (kinds[i].opcode == opcode) {
            spring(mount, kinds[i].name, request);
            return;
        }
    }
    assert(opcode == FUSE_INIT); /* or else `kinds` lacks a row */
}

void traps_note_job(struct mount *gateway, const char *name, uint64_t request)
{
    for (size_t i = 0; i < N_KINDS; i++) {
        if (kinds[i].job != NULL && strcmp(kinds[i].job, name) == 0) {
            spring(gateway, kinds[i].name, request);
        }
    }
}

void traps_note_reply(uint64_t request, bool is_sent)
{
    const struct trap *trap = find_own();

    if (trap != NULL && trap->request == request &&
        (is_sent || !trap->lets_reply_out)) {
        process_exit(PROCESS_KILLED);
    }
}

void traps_note_record(void)
{
    struct trap *trap = find_own();

    if (trap != NULL && trap->thread == thread_self() && trap->n_records > 0 &&
        --trap->n_records == 0) {
        process_exit(PROCESS_KILLED);
    }
}
