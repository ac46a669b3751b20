#include "tests/sim/cluster/mount/mount.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "fusefs/ops/flush_request.h"
#include "fusefs/ops/upgrade_request.h"
#include "tests/sim/cluster/admin/distance.h"
#include "tests/sim/cluster/admin/permit.h"
#include "tests/sim/cluster/mount/kernel.h"
#include "tests/sim/cluster/mount/life.h"
#include "tests/sim/cluster/mount/trap.h"
#include "tests/sim/cluster/run/report.h"

constexpr int64_t START_NS = 60 * SECOND;
constexpr int64_t RESTART_NS = 100 * MILLISECOND;

static struct mount *mounts[CLIENTS_MAX];
static unsigned n_mounts;
static char *source;

void mounts_set_seeds(const char *seeds)
{
    free(source);
    source = sim_format("%s:/", seeds);
}

const char *mounts_source(void)
{
    return source;
}

/* ------------------------------------------------------------------ options */

/* The name of a choice. It is valid until the next call. */
static const char *key(const struct mount *mount, const char *option)
{
    static char name[64];

    (void)snprintf(name, sizeof name, "%s.%s", mount->name, option);
    return name;
}

static void choose_options(struct mount *mount)
{
    static const char *const atimes[] = { "relatime", "noatime",
                                          "strictatime" };
    struct mount_options *options = &mount->options;
    int64_t atime = choose(key(mount, "atime"), 0, 2);
    int64_t cache_mib = choose_scale(key(mount, "cache_mib"), 32, 256);
    bool spreads = choose_flag(key(mount, "spread"), 60);
    bool is_verbose = choose_flag(key(mount, "debug"), 0);

    options->leases = choose_flag(key(mount, "leases"), 75);
    options->sync = !options->leases && choose_flag(key(mount, "sync"), 25);
    options->hard = choose_flag(key(mount, "hard"), 30);
    options->respawn =
        choose_flag(key(mount, "respawn"), traps_are_used() ? 85 : 40);
    options->writeback_ns =
        choose_scale(key(mount, "writeback_ms"), 100, 3000) * MILLISECOND;
    options->attr_ns = choose(key(mount, "attr_s"), 0, 3) * SECOND;
    mount->life->option_text = sim_format(
        "btime,%s,cache_size=%" PRId64 "M,timeout=%" PRId64
        "s,writeback_time=%" PRId64 "ms,attr_timeout=%" PRId64 "s%s%s%s%s%s",
        atimes[atime], cache_mib, options->timeout_ns / SECOND,
        options->writeback_ns / MILLISECOND, options->attr_ns / SECOND,
        options->leases ? "" : ",dirsync", options->sync ? ",sync" : "",
        options->hard ? ",hard" : ",soft",
        spreads ? ",dir_placement=spread" : "",
        is_verbose ? ",log_level=debug" : "");
}

/* ----------------------------------------------------------------- starting */

void mount_set_up(struct mount *mount)
{
    if (!mount->is_up && !mount->life->is_ending) {
        trace(TRACE_STEPS, "%s is up", mount->name);
        mount->is_up = true;
        mount->life->holds_calls = false;
    }
    thread_wake_all(&mount->changed);
}

static void supervise(void *context)
{
    struct mount *mount = context;
    struct mount_life *life = mount->life;

    while (!life->is_final) {
        bool has_saved = mount->kind == MOUNT_GATEWAY ? gateway_supervise(mount)
                                                      : fusefs_supervise(mount);

        if (!has_saved && (mount->is_up || life->is_ending)) {
            trace(TRACE_STEPS, "%s has ended without saving", mount->name);
            mount->n_losses++;
            mount->lost_ns = now_ns();
        }
        mount->is_up = false;
        life->is_ending = false;
        life->holds_calls &= !life->is_final;
        life->n_ends++;
        thread_wake_all(&mount->changed);
        do {
            thread_sleep(RESTART_NS);
        } while (!mount->machine->is_on);
    }
}

struct mount *mount_new(const char *name, enum mount_kind kind)
{
    struct mount *mount = sim_alloc(sizeof *mount);

    mount->machine = machine_new(name);
    mount->name = mount->machine->name;
    mount->kind = kind;
    mount->life = sim_alloc(sizeof *mount->life);
    mount->options = (struct mount_options){ .leases = kind != MOUNT_GATEWAY,
                                             .respawn = kind == MOUNT_PLAIN,
                                             .timeout_ns = 30 * SECOND,
                                             .writeback_ns = SECOND,
                                             .attr_ns = SECOND };
    if (kind == MOUNT_PLAIN) {
        mount->life->option_text = sim_format("defaults");
    } else if (!run_is_tolerant()) {
        mount->options.timeout_ns =
            choose_scale(key(mount, "timeout_s"), 4, 30) * SECOND;
    } else {
        mount->options.timeout_ns = distance_tolerated_wait_ns();
    }
    if (kind == MOUNT_BY_SEED) {
        choose_options(mount);
    }
    (void)thread_start(nullptr, name, supervise, mount);
    (void)thread_wait(&mount->changed, NEVER); /* until it has a process */
    return mount;
}

bool mount_await(struct mount *mount, int64_t until_ns)
{
    while (!mount->is_up && thread_wait(&mount->changed, until_ns)) {
    }
    return mount->is_up;
}

static void add_clients(const char *prefix, enum mount_kind kind, int64_t n)
{
    for (int i = 1; i <= n; i++) {
        char *name = sim_format("%s%d", prefix, i);

        assert(n_mounts < CLIENTS_MAX);
        mounts[n_mounts++] = mount_new(name, kind);
        free(name);
    }
}

void mounts_start(void)
{
    add_clients("mount", MOUNT_BY_SEED,
                choose_scale("clients.mounts", 2, MOUNTS_MAX));
    if (choose_flag("clients.has_gateways", 50)) {
        add_clients("gateway", MOUNT_GATEWAY,
                    choose("clients.gateways", 1, GATEWAYS_MAX));
    }
    for (unsigned i = 0; i < n_mounts; i++) {
        if (!mount_await(mounts[i], now_ns() + START_NS)) {
            sim_fail("mount fails", "%s: %s", mounts[i]->name,
                     mounts[i]->process->last_error);
        }
    }
}

unsigned mounts_count(void)
{
    return n_mounts;
}

struct mount *mounts_get(unsigned index)
{
    assert(index < n_mounts);
    return mounts[index];
}

int64_t mount_longest_wait_ns(const struct mount *mount)
{
    const struct request *request;

    TAILQ_FOREACH (request, &mount->life->kernel->requests, link) {
        if (request->header.opcode != FUSE_SETLKW) {
            return now_ns() - request->sent_ns;
        }
    }
    return 0;
}

/* ----------------------------------------------------------------- commands */

void mount_kill_all(struct mount *mount)
{
    mount->life->has_parent = false;
    process_kill(mount->process);
}

/* Read an attribute of the root. Returns whether it begins with `expected`. */
static bool command(const struct mount *mount,
                    const char *name,
                    const char *expected)
{
    struct kernel *kernel = mount->life->kernel;
    char reply[4096] = "";
    const struct fuse_getxattr_in in = { .size = sizeof reply - 1 };
    struct request request = {
        .header = { .opcode = FUSE_GETXATTR, .nodeid = FUSE_ROOT_ID },
        .in = { PART(in), TEXT(name) },
        .out = part(reply, in.size),
    };
    bool is_done;
    int rc;

    kernel->n_users++;
    rc = kernel_request(kernel, &request);
    kernel->n_users--;
    is_done = strstr(reply, expected) == reply;
    trace(TRACE_STEPS, "%s: %s: %s", mount->name, name,
          rc < 0 ? strerrorname_np(-rc) : reply);
    report_count("mount.%s%s", is_done ? "" : "not_", expected);
    return is_done;
}

bool mount_upgrade(struct mount *mount)
{
    if (mount->kind == MOUNT_GATEWAY || !mount->is_up ||
        mount->life->holds_calls) {
        return false;
    }
    mount->upgraded_ns = now_ns();
    return command(mount, UPGRADE_REQUEST_XATTR, UPGRADE_REPLY_SUCCESS);
}

static int unmount(struct mount *mount, bool is_final)
{
    struct mount_life *life = mount->life;
    struct kernel *kernel = life->kernel;
    unsigned n_ends = life->n_ends;

    if (!mount->is_up) {
        return -ENOTCONN;
    }
    if (life->holds_calls ||
        (kernel != nullptr ? kernel->n_users : life->n_jobs) > 0) {
        return -EBUSY;
    }
    life->holds_calls = true;
    if (kernel != nullptr &&
        !(command(mount, FLUSH_REQUEST_XATTR, "saved") && mount->is_up)) {
        life->holds_calls = false;
        thread_wake_all(&mount->changed);
        return -EIO;
    }
    mount->is_up = false;
    life->is_ending = true;
    life->is_final = is_final;
    if (kernel != nullptr) {
        kernel_disconnect(kernel);
    } else {
        process_terminate(mount->process);
    }
    while (life->n_ends == n_ends) {
        (void)thread_wait(&mount->changed, NEVER);
    }
    return 0;
}

int mount_unmount(struct mount *mount)
{
    return unmount(mount, true);
}

int mount_remount(struct mount *mount)
{
    return unmount(mount, false);
}

void mount_drop_caches(struct mount *mount)
{
    struct kernel *kernel = mount->life->kernel;
    struct knode *knode;

    if (kernel == nullptr) {
        return;
    }
    dentries_shrink(kernel->root);
    for (unsigned i = 0; i < KNODE_BUCKETS; i++) {
        LIST_FOREACH (knode, &kernel->knodes[i], link) {
            knode_doom_pages(knode, 0, UINT64_MAX);
        }
    }
}
