/* The processes of a mount. This does the work of gabion-respawn and
 * gabion-guard. */
#include <assert.h>
#include <stdlib.h>

#include "tests/sim/cluster/disk/disk.h"
#include "tests/sim/cluster/mount/kernel.h"
#include "tests/sim/cluster/mount/life.h"
#include "tests/sim/cluster/mount/orphans.h"
#include "tests/sim/cluster/run/report.h"

constexpr int64_t PAUSE_NS = 100 * MILLISECOND;

static struct fusefs *newest;

static struct fusefs *find_self(void)
{
    struct fusefs *fusefs = newest;

    while (fusefs != nullptr && fusefs->process != process_self()) {
        fusefs = fusefs->next;
    }
    return fusefs;
}

struct fusefs *fusefs_self(void)
{
    struct fusefs *self = find_self();

    assert(self != nullptr);
    return self;
}

struct fusefs *fusefs_serving(void)
{
    struct fusefs *self = find_self();

    return self != nullptr && self->has_taken_over &&
                   self->mount->process == self->process
               ? self
               : nullptr;
}

bool fusefs_is_device(int fd)
{
    const struct fusefs *self = find_self();

    return self != nullptr && fd == self->fds.device;
}

struct fusefs_fds fusefs_inherited(void)
{
    return fusefs_self()->fds;
}

/* Replace `*kept` by the caller's descriptor, or by nothing for -1. */
static void keep(struct description **kept, int fd)
{
    if (*kept != nullptr) {
        description_release(*kept);
    }
    *kept = fd >= 0 ? description_hold(process_self(), fd) : nullptr;
}

static int give(struct description *description, const struct fusefs *to)
{
    return description != nullptr ? description_give(description, to->process)
                                  : -1;
}

static int pass(int fd, const struct fusefs *to)
{
    struct description *description = nullptr;

    keep(&description, fd);
    fd = give(description, to);
    keep(&description, -1);
    return fd;
}

/* An empty file stands for the device in the table of descriptors. */
static struct fusefs *start(struct mount *mount)
{
    const char *argv[] = {
        "gabion-fusefs",          mounts_source(), "/mnt", "-o",
        mount->life->option_text, nullptr
    };
    struct description *device = description_new_memory();
    struct fusefs *fusefs = sim_alloc(sizeof *fusefs);

    fusefs->process =
        process_run(mount->machine, mount->name, "fusefs_main", argv);
    fusefs->mount = mount;
    fusefs->fds = (struct fusefs_fds){ give(device, fusefs), -1, -1, -1, -1 };
    fusefs->next = newest;
    newest = fusefs;
    description_release(device);
    return fusefs;
}

pid_t fusefs_spawn(struct fusefs_fds fds)
{
    struct fusefs *old = fusefs_self();
    struct fusefs *next = start(old->mount);

    next->fds.origin = pass(fds.origin, next);
    next->fds.ledger = pass(fds.ledger, next);
    next->fds.peer = pass(fds.peer, next);
    next->fds.state = pass(fds.state, next);
    next->peer = old;
    old->peer = next;
    old->message_size = 0;
    return next->process->pid;
}

void fusefs_announce(struct fusefs_fds fds, pid_t pid)
{
    struct fusefs *self = fusefs_self();
    struct mount *mount = self->mount;

    keep(&mount->life->origin, fds.origin);
    keep(&mount->life->ledger, fds.ledger);
    if (pid != self->process->pid) {
        mount->process = self->peer->process;
        self->peer->has_taken_over = true;
    }
    self->has_taken_over = true;
    orphans_forget(mount);
    mount_set_up(mount);
}

void fusefs_guard(int fd)
{
    keep(&fusefs_self()->mount->life->marker, fd);
}

/* Returns the status of the last one, if upgrades have replaced it. */
static int run_process(struct mount *mount)
{
    struct fusefs *fusefs = start(mount);

    fusefs->fds.origin = give(mount->life->origin, fusefs);
    fusefs->fds.ledger = give(mount->life->ledger, fusefs);
    mount->process = fusefs->process;
    thread_wake_all(&mount->changed);
    while (mount->process->is_alive) {
        (void)process_wait(mount->process, NEVER);
    }
    return mount->process->status;
}

static bool may_respawn(const struct mount *mount, unsigned n_boots)
{
    return mount->life->has_parent && mount->life->ledger != nullptr &&
           mount->machine->is_on && mount->machine->n_boots == n_boots;
}

bool fusefs_supervise(struct mount *mount)
{
    struct mount_life *life = mount->life;
    unsigned n_boots = mount->machine->n_boots;
    int status;

    life->kernel = kernel_new();
    life->has_parent = mount->options.respawn;
    status = run_process(mount);
    while (status == PROCESS_KILLED && may_respawn(mount, n_boots)) {
        mount->n_respawns++;
        mount->crashed_ns = now_ns();
        thread_wake_all(&mount->changed);
        report_count("mount.respawn");
        thread_sleep(PAUSE_NS);
        status = may_respawn(mount, n_boots) ? run_process(mount) : status;
    }
    if (status != PROCESS_KILLED && mount->is_up) {
        sim_fail("client exits", "%s, with %d: %s", mount->name, status,
                 mount->process->last_error);
    }
    for (struct fusefs *fusefs = newest; fusefs != nullptr;
         fusefs = fusefs->next) {
        if (fusefs->mount == mount) {
            process_kill(fusefs->process);
        }
    }
    keep(&life->origin, -1);
    keep(&life->ledger, -1);
    keep(&life->marker, -1);
    kernel_disconnect(life->kernel);
    return status == 0;
}
