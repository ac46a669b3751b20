#include "tests/sim/cluster/audit/readout.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/sim/cluster/mount/syscall.h"
#include "tests/sim/cluster/run/report.h"
#include "tests/sim/cluster/workload/work.h"

constexpr int64_t MOUNT_NS = 60 * SECOND;
constexpr int CHUNK_SIZE = 1 << 20;

/* Snapshots can expire meanwhile. */
static char *describe(const char *path, int rc)
{
    bool may_expire = strstr(path, "/.snapshots") != nullptr;

    return rc >= 0 || (may_expire && (rc == -ENOENT || rc == -ESTALE))
               ? nullptr
               : sim_format("%s gives %s", path, strerrorname_np(-rc));
}

static int read_file(struct program *program, const char *path)
{
    static char chunk[CHUNK_SIZE];
    int fd = sys_open(program, path, O_RDONLY, 0);
    int64_t offset = 0;
    int rc;

    if (fd < 0) {
        return fd;
    }
    do {
        rc = sys_pread(program, fd, chunk, sizeof chunk, (uint64_t)offset);
        if (rc == CHUNK_SIZE) {
            offset = sys_lseek(program, fd, (uint64_t)(offset + rc), SEEK_DATA);
            rc = offset < 0 ? (int)offset : rc;
        }
    } while (rc == CHUNK_SIZE);
    (void)sys_close(program, fd);
    return rc == -ENXIO ? 0 : rc;
}

static bool is_listed(struct program *program,
                      const char *path,
                      const char *name)
{
    struct sys_entry *entries;
    int n = sys_list(program, path, &entries);
    bool is_found = n < 0;

    for (int i = 0; i < n; i++) {
        is_found = is_found || strcmp(entries[i].name, name) == 0;
    }
    free(entries);
    return is_found;
}

/* NOLINTNEXTLINE(misc-no-recursion): the trees are shallow */
static char *read_tree(struct program *program, const char *path)
{
    struct sys_entry *entries;
    int n = sys_list(program, path, &entries);
    char *problem = describe(path, n);

    for (int i = 0; i < n && problem == nullptr; i++) {
        char *child =
            sim_format("%s/%s", path[1] != '\0' ? path : "", entries[i].name);

        if (entries[i].type == S_IFDIR) {
            problem = read_tree(program, child);
        } else if (entries[i].type == S_IFREG) {
            int rc = read_file(program, child);

            /* The last rename of a client that has ended may still commit. */
            if (rc != -ENOENT || is_listed(program, path, entries[i].name)) {
                problem = describe(child, rc);
            }
        }
        free(child);
    }
    free(entries);
    return problem;
}

char *readout_everything(void)
{
    struct mount *mount = mount_new("readout", MOUNT_PLAIN);
    struct program *program;
    char *problem;

    if (!mount_await(mount, now_ns() + MOUNT_NS)) {
        return sim_format("the mount fails: %s", mount->process->last_error);
    }
    program = program_new(mount, 0);
    problem = read_tree(program, "/");
    if (problem == nullptr) {
        problem = read_tree(program, WORK_DIRECTORY "/.snapshots");
    }
    program_free(program);
    return problem;
}
