#include "tests/sim/cluster/server/notes.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/mount/syscall.h"
#include "tests/sim/cluster/run/report.h"

constexpr unsigned FILES_MAX = 4096;
constexpr int FILE_SIZE_MAX = 256 << 10;
constexpr unsigned N_HURRIED = 4;

constexpr int64_t PAUSE_NS = 4 * SECOND;
constexpr int64_t RETRY_NS = 200 * MILLISECOND;
constexpr int64_t LATE_NS = 8 * SECOND;
constexpr int64_t MOUNT_NS = 60 * SECOND;
constexpr int64_t WRITE_NS = 90 * SECOND;

static bool is_note[FILES_MAX];
static unsigned n_begun;
static unsigned n_to_last_note; /* the index of the last note plus 1 */
static unsigned n_hurried;
static int last_error;
static bool has_late_maps;
static struct wait_queue hurried, synced;

/* Returns the size. Half of the files are small enough to be metadata. */
static size_t make_content(unsigned index, char *ret_bytes)
{
    struct rng rng = rng_named("note", index);
    size_t size = (size_t)rng_scale(&rng, 1024, FILE_SIZE_MAX);

    rng_fill(&rng, ret_bytes, size);
    return size;
}

static int write_file(struct program *program, unsigned index)
{
    static char bytes[FILE_SIZE_MAX];
    size_t size = make_content(index, bytes);
    char *path = sim_format("/note%u", index);
    int fd = sys_open(program, path, O_WRONLY | O_CREAT | O_EXCL, 0644);
    int rc;

    free(path);
    if (fd < 0) {
        return fd;
    }
    rc = sys_pwrite(program, fd, bytes, size, 0);
    if (rc >= 0) {
        rc = (size_t)rc == size ? sys_fsync(program, fd) : -EIO;
    }
    (void)sys_close(program, fd);
    return rc;
}

static void keep_writing(void *mount)
{
    struct program *program = program_new(mount, 0);
    struct rng rng = rng_named("notes", 0);

    while (n_begun < FILES_MAX) {
        unsigned index = n_begun++;

        last_error = write_file(program, index);
        if (last_error == 0) {
            is_note[index] = true;
            n_to_last_note = index + 1;
            thread_wake_all(&synced);
        }
        if (n_hurried == 0) {
            (void)thread_wait(&hurried,
                              now_ns() + (int64_t)rng_below(&rng, PAUSE_NS));
        } else {
            n_hurried--;
            thread_sleep(last_error != 0 ? RETRY_NS : 0);
        }
    }
}

static struct mount *start_mount(const char *name, enum mount_kind kind)
{
    struct mount *mount = mount_new(name, kind);

    if (!mount_await(mount, now_ns() + MOUNT_NS)) {
        sim_fail("mount fails", "%s: %s", name, mount->process->last_error);
    }
    return mount;
}

void notes_start(const char *seeds)
{
    has_late_maps = choose_flag("server.late_maps", 20);
    mounts_set_seeds(seeds);
    (void)thread_start(nullptr, "writer", keep_writing,
                       start_mount("mount1", MOUNT_BY_SEED));
}

void notes_delay_map(void)
{
    if (has_late_maps && strcmp(process_self()->name, "mount1") == 0) {
        report_count("fault.server_late_map");
        thread_sleep(LATE_NS);
    }
}

void notes_hurry(void)
{
    n_hurried = N_HURRIED;
    thread_wake_all(&hurried);
}

static void check_note(struct program *program,
                       unsigned index,
                       const char *occasion)
{
    static char expected[FILE_SIZE_MAX], found[FILE_SIZE_MAX + 1];
    size_t size = make_content(index, expected);
    char *path = sim_format("/note%u", index);
    int fd = sys_open(program, path, O_RDONLY, 0);
    int rc = fd < 0 ? fd : sys_pread(program, fd, found, size + 1, 0);

    if (rc < 0) {
        sim_fail("synced file is unreadable", "%s, %s: %s", path, occasion,
                 strerrorname_np(-rc));
    }
    if ((size_t)rc != size || memcmp(found, expected, size) != 0) {
        sim_fail("synced file differs", "%s, %s: %d of %zu bytes", path,
                 occasion, rc, size);
    }
    (void)sys_close(program, fd);
    free(path);
}

static void await_new_note(const char *occasion)
{
    int64_t end_ns = now_ns() + WRITE_NS;

    for (unsigned n_before = n_begun; n_to_last_note <= n_before;) {
        thread_wake_all(&hurried);
        if (!thread_wait(&synced, end_ns)) {
            sim_fail("server accepts no file", "%s: the last result is %d",
                     occasion, last_error);
        }
    }
}

void notes_await_if_late(void)
{
    static char bytes[FILE_SIZE_MAX];

    for (size_t size = 0; has_late_maps && size < FILE_SIZE_MAX / 4;) {
        await_new_note("with late maps");
        size = make_content(n_to_last_note - 1, bytes);
    }
}

void notes_check(const char *occasion)
{
    struct program *program;
    struct mount *mount;
    int rc;

    trace(TRACE_STEPS, "check: %s", occasion);
    await_new_note(occasion);
    mount = start_mount("cold", MOUNT_PLAIN);
    program = program_new(mount, 0);
    for (unsigned i = 0, n = n_to_last_note; i < n; i++) {
        if (is_note[i]) {
            check_note(program, i, occasion);
        }
    }
    program_free(program);
    rc = mount_unmount(mount);
    if (rc != 0) {
        sim_fail("unmount fails", "%s: %s", occasion, strerrorname_np(-rc));
    }
    report_count("server.check");
}
