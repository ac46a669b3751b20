#include "tests/sim/cluster/audit/churn.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/run/report.h"

/* With several, the rate does not fall when the cluster is slow. */
constexpr unsigned N_WRITERS = 8;

constexpr int64_t MOUNT_NS = 60 * SECOND;

static struct {
    struct mount *mount; /* borrowed */
    unsigned n_mounts;
    int64_t gap_ns;
    int64_t turn_ns; /* the last that a writer has taken */
    struct wait_queue waiting;
    unsigned n_started;
    unsigned n_running;
    bool is_stopping;
    struct wait_queue ended;
} churn;

static void require(int rc, const char *call)
{
    if (rc < 0) {
        sim_fail("call fails without a fault", "%s in " CHURN_DIRECTORY ": %s",
                 call, strerrorname_np(-rc));
    }
}

struct program *churn_prepare(void)
{
    struct program *program;

    churn.mount =
        mount_new(sim_format("churn%u", ++churn.n_mounts), MOUNT_PLAIN);
    (void)mount_await(churn.mount, now_ns() + MOUNT_NS);
    program = program_new(churn.mount, 0);
    require(sys_mkdir(program, CHURN_DIRECTORY, 0755), "mkdir");
    return program;
}

bool churn_store(struct program *program,
                 const char *path,
                 size_t size,
                 struct rng *rng)
{
    int fd = sys_open(program, path, O_WRONLY | O_CREAT, 0644);
    uint8_t *bytes;
    bool is_stored;

    if (fd < 0) {
        return false;
    }
    bytes = sim_alloc(size);
    rng_fill(rng, bytes, size);
    is_stored = sys_pwrite(program, fd, bytes, size, 0) == (int)size &&
                sys_fsync(program, fd) == 0;
    free(bytes);
    return sys_close(program, fd) == 0 && is_stored;
}

int churn_verify(struct program *program,
                 const char *path,
                 size_t size,
                 struct rng *rng)
{
    uint8_t *expected = sim_alloc(size);
    uint8_t *bytes = sim_alloc(size);
    int fd = sys_open(program, path, O_RDONLY, 0);
    int n = fd < 0 ? fd : sys_pread(program, fd, bytes, size, 0);
    int rc;

    rng_fill(rng, expected, size);
    rc = n < 0                                                  ? n
         : n == (int)size && memcmp(bytes, expected, size) == 0 ? 0
                                                                : -EBADMSG;
    if (fd >= 0) {
        (void)sys_close(program, fd);
    }
    free(expected);
    free(bytes);
    return rc;
}

static bool await_turn(void)
{
    churn.turn_ns = MAX(churn.turn_ns + churn.gap_ns, now_ns());
    (void)thread_wait(&churn.waiting,
                      churn.is_stopping ? now_ns() : churn.turn_ns);
    return !churn.is_stopping;
}

static void write_on(void *context)
{
    unsigned number = churn.n_started++;
    struct rng rng = rng_named("churn", number);
    struct program *program = program_new(context, 0);
    size_t size = (size_t)choose("churn.size", 64000, 80000);
    bool removes = choose_flag("churn.removes", 30);
    char *path = sim_format(CHURN_DIRECTORY "/churn-%u", number);

    while (await_turn()) {
        if (removes) {
            (void)sys_unlink(program, path);
        }
        (void)churn_store(program, path, size, &rng);
    }
    free(path);
    program_free(program);
    churn.n_running--;
    thread_wake_all(&churn.ended);
}

void churn_start(int64_t gap_ns)
{
    churn.gap_ns = gap_ns;
    churn.turn_ns = 0;
    churn.is_stopping = false;
    churn.n_running = N_WRITERS;
    for (unsigned i = 0; i < churn.n_running; i++) {
        (void)thread_start(nullptr, "churn", write_on, churn.mount);
    }
}

void churn_stop(void)
{
    churn.is_stopping = true;
    thread_wake_all(&churn.waiting);
    while (churn.n_running > 0) {
        (void)thread_wait(&churn.ended, NEVER);
    }
}

void churn_remove(struct program *program)
{
    struct sys_entry *entries;
    int n = sys_list(program, CHURN_DIRECTORY, &entries);

    require(n, "readdir");
    for (int i = 0; i < n; i++) {
        char *path = sim_format(CHURN_DIRECTORY "/%s", entries[i].name);

        require(sys_unlink(program, path), "unlink");
        free(path);
    }
    free(entries);
    require(sys_rmdir(program, CHURN_DIRECTORY), "rmdir");
    program_free(program);
    require(mount_unmount(churn.mount), "umount");
}
