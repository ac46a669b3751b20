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
    { "lookup", FUSE_LOOKUP, nullptr },
    { "forget", FUSE_FORGET, nullptr },
    { "getattr", FUSE_GETATTR, nullptr },
    { "setattr", FUSE_SETATTR, nullptr },
    { "readlink", FUSE_READLINK, nullptr },
    { "symlink", FUSE_SYMLINK, nullptr },
    { "mknod", FUSE_MKNOD, nullptr },
    { "mkdir", FUSE_MKDIR, nullptr },
    { "unlink", FUSE_UNLINK, nullptr },
    { "rmdir", FUSE_RMDIR, nullptr },
    { "rename2", FUSE_RENAME2, nullptr },
    { "link", FUSE_LINK, nullptr },
    { "open", FUSE_OPEN, nullptr },
    { "create", FUSE_CREATE, nullptr },
    { "tmpfile", FUSE_TMPFILE, nullptr },
    { "read", FUSE_READ, nullptr },
    { "write", FUSE_WRITE, nullptr },
    { "flush", FUSE_FLUSH, nullptr },
    { "release", FUSE_RELEASE, nullptr },
    { "fsync", FUSE_FSYNC, nullptr },
    { "opendir", FUSE_OPENDIR, nullptr },
    { "readdirplus", FUSE_READDIRPLUS, nullptr },
    { "fsyncdir", FUSE_FSYNCDIR, nullptr },
    { "releasedir", FUSE_RELEASEDIR, nullptr },
    { "statfs", FUSE_STATFS, nullptr },
    { "syncfs", FUSE_SYNCFS, nullptr },
    { "setxattr", FUSE_SETXATTR, nullptr },
    { "getxattr", FUSE_GETXATTR, nullptr },
    { "listxattr", FUSE_LISTXATTR, nullptr },
    { "removexattr", FUSE_REMOVEXATTR, nullptr },
    { "getlk", FUSE_GETLK, nullptr },
    { "setlk", FUSE_SETLK, nullptr },
    { "setlkw", FUSE_SETLKW, nullptr },
    { "interrupt", FUSE_INTERRUPT, nullptr },
    { "fallocate", FUSE_FALLOCATE, nullptr },
    { "ioctl", FUSE_IOCTL, nullptr },
    { "lseek", FUSE_LSEEK, nullptr },
    { "copy_file_range", FUSE_COPY_FILE_RANGE, nullptr },
    { "statx", OPCODE_STATX, nullptr },
    JOB("put"),
    JOB("get"),
    JOB("remove"),
    JOB("list"),
};

constexpr size_t N_KINDS = sizeof kinds / sizeof *kinds;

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
    assert(trap->process == nullptr);
    LIST_INSERT_HEAD(&traps, trap, link);
    (void)thread_wait(&trap->sprung, until_ns);
    if (trap->process == nullptr) {
        trap_remove(trap);
    }
    return trap->process != nullptr;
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

    while (trap != nullptr && trap->process != process_self()) {
        trap = LIST_NEXT(trap, link);
    }
    return trap;
}

static void spring(struct mount *mount, const char *kind, uint64_t request)
{
    struct trap *trap;

    if (mount->process != process_self() || find_own() != nullptr) {
        return;
    }
    LIST_FOREACH (trap, &traps, link) {
        if (trap->process == nullptr && trap->kind == kind &&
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
        if (kinds[i].job != nullptr && strcmp(kinds[i].job, name) == 0) {
            spring(gateway, kinds[i].name, request);
        }
    }
}

void traps_note_reply(uint64_t request, bool is_sent)
{
    const struct trap *trap = find_own();

    if (trap != nullptr && trap->request == request &&
        (is_sent || !trap->lets_reply_out)) {
        process_exit(PROCESS_KILLED);
    }
}

void traps_note_record(void)
{
    struct trap *trap = find_own();

    if (trap != nullptr && trap->thread == thread_self() &&
        trap->n_records > 0 && --trap->n_records == 0) {
        process_exit(PROCESS_KILLED);
    }
}
