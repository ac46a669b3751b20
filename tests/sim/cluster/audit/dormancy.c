#include "tests/sim/cluster/audit/dormancy.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>

#include "tests/sim/cluster/admin/command.h"
#include "tests/sim/cluster/admin/service.h"
#include "tests/sim/cluster/audit/churn.h"
#include "tests/sim/cluster/audit/verdict.h"
#include "tests/sim/cluster/net/network.h"

constexpr int64_t SETUP_NS = 150 * SECOND;

/* A session times out within this, and a call that is not delayed ends. */
constexpr int64_t TIMEOUT_NS = 17 * SECOND;
constexpr int64_t PROMPT_NS = 2500 * MILLISECOND;

/* Longer than the grace period of orphans. */
constexpr int64_t LONG_NS = 200 * SECOND;

#define OWN_DIRECTORY CHURN_DIRECTORY "/sleeper"
#define LOCKED_PATH   OWN_DIRECTORY "/locked"
#define STREAM_PATH   OWN_DIRECTORY "/stream"
#define REMOVED_PATH  OWN_DIRECTORY "/removed"

constexpr size_t SMALL_SIZE = 30000;
constexpr size_t STEP_SIZE = (size_t)1 << 20;

#define EXPECT(call, wanted) expect(call, wanted, #call)

/* What the other mount does meanwhile. */
enum claim_kind {
    CLAIM_NONE,
    CLAIM_TRY,
    CLAIM_WAIT,
    CLAIM_TEST,
    N_CLAIMS
};

struct sleeper {
    struct mount *mount;     /* borrowed */
    struct program *program; /* owned */
    int locked_fd;
    int stream_fd;
    int removed_fd;
    size_t stream_size;
    bool is_isolated; /* and not paused */
    struct link_fault cut;
};

static void expect(int rc, int wanted, const char *call)
{
    if (rc != wanted) {
        sim_fail("dormant session", "%s gives %d (%s), not %d", call, rc,
                 rc < 0 ? strerrorname_np(-rc) : "success", wanted);
    }
}

static struct flock whole_file(void)
{
    return (struct flock){ .l_type = F_WRLCK };
}

/* The content of a file follows from its path. */
static void fill(struct program *program, int fd, const char *path, size_t size)
{
    struct rng rng = rng_named(path, 0);
    uint8_t *bytes = sim_alloc(size);

    rng_fill(&rng, bytes, size);
    for (size_t at = 0; at < size; at += STEP_SIZE) {
        size_t n = size - at < STEP_SIZE ? size - at : STEP_SIZE;

        EXPECT(sys_pwrite(program, fd, bytes + at, n, at), (int)n);
    }
    free(bytes);
}

static int verify(struct program *program, const char *path, size_t size)
{
    struct rng rng = rng_named(path, 0);

    return churn_verify(program, path, size, &rng);
}

static int create(struct program *program, const char *path, int flags)
{
    int fd = sys_open(program, path, O_RDWR | O_CREAT | flags, 0644);

    EXPECT(fd < 0 ? fd : 0, 0);
    return fd;
}

/* The directory's lease and those of the synced files have had time to end or
 * not, so the lock is at the shard, leased or covered. */
static void begin_work(struct sleeper *sleeper, struct rng *rng)
{
    struct program *program = sleeper->program;
    struct flock lock = whole_file();

    EXPECT(sys_mkdir(program, OWN_DIRECTORY, 0755), 0);
    sleeper->locked_fd = create(program, LOCKED_PATH, 0);
    sleeper->stream_fd = create(program, STREAM_PATH, 0);
    sleeper->removed_fd = create(program, REMOVED_PATH, O_DIRECT);
    fill(program, sleeper->removed_fd, REMOVED_PATH, SMALL_SIZE);
    EXPECT(sys_unlink(program, REMOVED_PATH), 0);
    EXPECT(sys_fsync(program, sleeper->removed_fd), 0);
    EXPECT(sys_syncfs(program), 0);
    thread_sleep(rng_one_in(rng, 3) ? 12 * SECOND : MILLISECOND);
    EXPECT(sys_fcntl(program, sleeper->locked_fd, F_SETLK, &lock), 0);
    sleeper->stream_size = rng_one_in(rng, 2) ? 20 * STEP_SIZE : 3 * STEP_SIZE;
    fill(program, sleeper->stream_fd, STREAM_PATH, sleeper->stream_size);
    thread_sleep(rng_scale(rng, MILLISECOND, 300 * MILLISECOND));
    fill(program, sleeper->locked_fd, LOCKED_PATH, SMALL_SIZE);
}

static void set_away(struct sleeper *sleeper, bool is_away)
{
    if (sleeper->is_isolated) {
        sleeper->cut.loss_percent = 100;
        sleeper->cut.from = sleeper->mount->machine;
        (is_away ? network_add_fault : network_remove_fault)(&sleeper->cut);
    } else {
        (is_away ? process_pause : process_resume)(sleeper->mount->process);
    }
}

static void expect_within(int64_t since_ns, int64_t limit_ns, const char *what)
{
    if (now_ns() - since_ns > limit_ns) {
        sim_fail("dormant session delays others", "%s takes %.1f s", what,
                 (double)(now_ns() - since_ns) / SECOND);
    }
}

/* The new leaders know only what the databases record. */
static void restart_nodes(void)
{
    for (unsigned i = 0; i < sim_cluster.n_nodes; i++) {
        if (cluster_has(&sim_cluster.nodes[i])) {
            process_kill(sim_cluster.nodes[i].process);
        }
    }
    thread_sleep(SECOND);
    services_await();
    (void)gabion_require(SETUP_NS, "fsck --metadata");
}

static void take_snapshot(void)
{
    int64_t began_ns = now_ns();

    EXPECT(gabion_run(SETUP_NS, "snapshot create / dormant")->status, 0);
    expect_within(began_ns, PROMPT_NS, "a snapshot");
    (void)gabion_require(SETUP_NS, "snapshot delete /@dormant");
}

/* Returns a descriptor that has the lock. */
static int take_lock(struct program *program,
                     enum claim_kind kind,
                     int64_t limit_ns)
{
    int64_t began_ns = now_ns();
    int fd = create(program, LOCKED_PATH, 0);
    struct flock lock = whole_file();

    if (kind == CLAIM_TEST) {
        EXPECT(sys_fcntl(program, fd, F_GETLK, &lock), 0);
        EXPECT(lock.l_type, F_UNLCK);
        lock = whole_file();
    }
    EXPECT(
        sys_fcntl(program, fd, kind == CLAIM_WAIT ? F_SETLKW : F_SETLK, &lock),
        0);
    expect_within(began_ns, limit_ns, "a lock");
    return fd;
}

static void expect_no_loss(const struct sleeper *sleeper, struct program *other)
{
    struct flock lock = whole_file();
    uint8_t *bytes = sim_alloc(2 * SMALL_SIZE);
    struct rng rng = rng_named(REMOVED_PATH, 0);
    int fd;

    rng_fill(&rng, bytes, SMALL_SIZE);
    EXPECT(sys_fsync(sleeper->program, sleeper->locked_fd), 0);
    EXPECT(sys_fsync(sleeper->program, sleeper->removed_fd), 0);
    EXPECT(sys_pread(sleeper->program, sleeper->removed_fd, bytes + SMALL_SIZE,
                     SMALL_SIZE, 0),
           (int)SMALL_SIZE);
    EXPECT(memcmp(bytes, bytes + SMALL_SIZE, SMALL_SIZE), 0);
    free(bytes);
    EXPECT(verify(other, LOCKED_PATH, SMALL_SIZE), 0);
    fd = create(other, LOCKED_PATH, 0);
    EXPECT(sys_fcntl(other, fd, F_SETLK, &lock), -EAGAIN);
    EXPECT(sys_close(other, fd), 0);
}

/* Returns as take_lock() does, or -1 for CLAIM_NONE. */
static int pass_time(struct program *other, struct rng *rng)
{
    enum claim_kind kind = rng_one_in(rng, 2)
                               ? CLAIM_NONE
                               : 1 + (enum claim_kind)rng_below(rng, 3);
    int fd = kind == CLAIM_WAIT ? take_lock(other, kind, TIMEOUT_NS) : -1;

    report_count("fault.dormancy.%s", kind == CLAIM_NONE ? "kept" : "claimed");
    thread_sleep(TIMEOUT_NS);
    if (rng_one_in(rng, 2)) {
        restart_nodes();
    }
    if (rng_one_in(rng, 2)) {
        take_snapshot();
    }
    if (kind == CLAIM_TRY || kind == CLAIM_TEST) {
        fd = take_lock(other, kind, PROMPT_NS);
    }
    thread_sleep(rng_one_in(rng, 6) ? LONG_NS : 25 * SECOND);
    return fd;
}

void dormancy_check(void)
{
    struct rng rng = rng_named("dormancy", 0);
    struct sleeper sleeper = { .is_isolated = rng_one_in(&rng, 3) };
    struct program *other = churn_prepare();
    int fd;

    (void)gabion_require(SETUP_NS, "config set orphan_after 15s");
    sleeper.mount = mount_new("sleeper", MOUNT_PLAIN);
    (void)mount_await(sleeper.mount, now_ns() + SETUP_NS);
    sleeper.program = program_new(sleeper.mount, 0);
    begin_work(&sleeper, &rng);
    set_away(&sleeper, true);
    fd = pass_time(other, &rng);
    set_away(&sleeper, false);
    if (rng_one_in(&rng, 4)) { /* while it stores its data again */
        thread_sleep(rng_scale(&rng, 100 * MILLISECOND, 3 * SECOND));
        set_away(&sleeper, true);
        thread_sleep(40 * SECOND);
        set_away(&sleeper, false);
    }
    if (fd < 0) {
        expect_no_loss(&sleeper, other);
    } else {
        EXPECT(sys_pwrite(sleeper.program, sleeper.locked_fd, "x", 1, 0), -EIO);
        EXPECT(sys_close(other, fd), 0);
    }
    EXPECT(sys_fsync(sleeper.program, sleeper.stream_fd), 0);
    EXPECT(verify(other, STREAM_PATH, sleeper.stream_size), 0);
    program_free(sleeper.program);
    (void)mount_unmount(sleeper.mount);
    EXPECT(sys_unlink(other, LOCKED_PATH), 0);
    EXPECT(sys_unlink(other, STREAM_PATH), 0);
    EXPECT(sys_rmdir(other, OWN_DIRECTORY), 0);
    churn_remove(other);
}

void dormancy_evict_all(void)
{
    json_t *list;
    const json_t *mounts;

    thread_sleep(30 * SECOND); /* a mount may have died just now */
    list = gabion_json(gabion_require(SETUP_NS, "mounts --json"));
    mounts = json_object_get(list, "mounts");
    for (size_t i = 0; i < json_array_size(mounts); i++) {
        const json_t *mount = json_array_get(mounts, i);

        if (strcmp(json_string_value(json_object_get(mount, "state")),
                   "dormant") == 0) {
            report_count("audit.dormant_evicted");
            (void)gabion_run(SETUP_NS, "mounts evict %lld",
                             json_integer_value(json_object_get(mount, "id")));
        }
    }
    json_decref(list);
}
