#include "tests/sim/cluster/classes/pieces.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/admin/administrator.h"
#include "tests/sim/cluster/admin/cluster.h"
#include "tests/sim/cluster/classes/mishaps.h"
#include "tests/sim/cluster/mount/syscall.h"

constexpr unsigned CALL_PIECES = 256;

struct model {
    uint32_t pieces[PIECES_MAX]; /* 0: preallocated */
    unsigned length;
    bool is_granted;
};

static struct model files[N_FILES];
static struct model snapshot[N_FILES];
static char *paths[N_FILES]; /* owned */
static uint32_t last_piece;
static struct mount *mounts[2];
static struct program *writers[N_FILES]; /* owned: the last of each file */

static struct mount *start_mount(const char *name)
{
    struct mount *mount = mount_new(name, MOUNT_PLAIN);

    if (!mount_await(mount, now_ns() + SETTLE_NS)) {
        sim_fail("mount fails", "%s", mount->process->last_error);
    }
    return mount;
}

static void require(int rc, const char *what)
{
    if (rc < 0) {
        sim_fail("call fails in a full cluster", "%s: %s", what,
                 strerrorname_np(-rc));
    }
}

void pieces_start(void)
{
    struct program *user;

    mounts_set_seeds(sim_cluster.seeds);
    mounts[0] = start_mount("first");
    mounts[1] =
        choose_flag("full.two_mounts", 50) ? start_mount("second") : mounts[0];
    user = program_new(mounts[0], 0);
    require(sys_mkdir(user, "/d", 0755), "mkdir");
    require(sys_syncfs(user), "syncfs");
    program_free(user);
    for (unsigned i = 0; i < N_FILES; i++) {
        paths[i] = sim_format("/d/%u", i);
    }
}

static void fill(uint8_t *bytes, const uint32_t *pieces, unsigned n)
{
    for (size_t i = 0; i < n; i++) {
        struct rng content = rng_named("piece", pieces[i]);

        if (pieces[i] != 0) {
            rng_fill(&content, bytes + i * PIECE_SIZE, PIECE_SIZE);
        } else {
            memset(bytes + i * PIECE_SIZE, 0, PIECE_SIZE);
        }
    }
}

/* ---------------------------------------------------------------- the model */

unsigned pieces_length(unsigned file)
{
    return files[file].length;
}

bool pieces_is_written(unsigned file, unsigned offset)
{
    return files[file].pieces[offset] != 0;
}

/* Mark the pieces of the files, and return the bytes of those that were new. */
static uint64_t mark(const struct model models[N_FILES], bool *is_seen)
{
    uint64_t size = 0;

    for (const struct model *file = models; file < models + N_FILES; file++) {
        for (unsigned i = 0; i < file->length; i++) {
            size += is_seen[file->pieces[i]] ? 0 : PIECE_SIZE;
            is_seen[file->pieces[i]] = true;
        }
    }
    return size;
}

struct piece_sums pieces_sum(void)
{
    bool *is_seen = sim_alloc(last_piece + 1);
    struct piece_sums sums = {};

    is_seen[0] = true;
    sums.distinct = mark(files, is_seen);
    sums.snapshot = mark(snapshot, is_seen);
    free(is_seen);
    for (const struct model *file = files; file < files + N_FILES; file++) {
        for (unsigned i = 0; i < file->length; i++) {
            sums.written += file->pieces[i] != 0 ? PIECE_SIZE : 0;
            sums.unwritten += file->pieces[i] == 0 ? PIECE_SIZE : 0;
        }
    }
    return sums;
}

void pieces_set_snapshot(bool exists)
{
    if (exists) {
        memcpy(snapshot, files, sizeof snapshot);
    } else {
        memset(snapshot, 0, sizeof snapshot);
    }
}

/* ------------------------------------------------------------------ changes */

static int begin_change(unsigned file, struct rng *rng)
{
    mishaps_begin_work();
    if (writers[file] != nullptr) {
        program_free(writers[file]);
    }
    writers[file] = program_new(PICK(rng, mounts), 0);
    return sys_open(writers[file], paths[file], O_WRONLY | O_CREAT, 0644);
}

/* `rc` is the result of the change so far. */
static bool end_change(unsigned file, int fd, int rc, const char *what)
{
    if (fd >= 0) {
        int close_rc;

        rc = rc < 0 ? rc : sys_fsync(writers[file], fd);
        close_rc = sys_close(writers[file], fd);
        rc = rc < 0 ? rc : close_rc;
    }
    mishaps_end_work();
    require(rc == -ENOSPC ? 0 : rc, what);
    return rc >= 0;
}

static int write_run(unsigned file, int fd, struct run run)
{
    static uint8_t buffers[N_FILES][CALL_PIECES * PIECE_SIZE];
    uint8_t *bytes = buffers[file];
    struct model *model = &files[file];
    uint64_t offset = (uint64_t)run.offset * PIECE_SIZE;
    size_t size = (size_t)run.length * PIECE_SIZE;
    int rc = 0;

    assert(run.offset <= model->length && run.length <= CALL_PIECES &&
           run.offset + run.length <= PIECES_MAX);
    for (unsigned i = 0; i < run.length; i++) {
        model->pieces[run.offset + i] = ++last_piece;
    }
    model->length = MAX(model->length, run.offset + run.length);
    fill(bytes, &model->pieces[run.offset], run.length);
    for (size_t done = 0; rc >= 0 && done < size; done += (size_t)rc) {
        rc = sys_pwrite(writers[file], fd, bytes + done, size - done,
                        offset + done);
    }
    return rc;
}

bool pieces_write(unsigned file,
                  const struct run *runs,
                  size_t n_runs,
                  struct rng *rng)
{
    int fd = begin_change(file, rng);
    int rc = fd;

    for (const struct run *run = runs; run < runs + n_runs; run++) {
        for (unsigned i = 0; rc >= 0 && i < run->length; i += CALL_PIECES) {
            rc = write_run(file, fd,
                           (struct run){ run->offset + i,
                                         MIN(run->length - i, CALL_PIECES) });
        }
    }
    return end_change(file, fd, rc, "write");
}

bool pieces_preallocate(unsigned file, unsigned length, struct rng *rng)
{
    int fd = begin_change(file, rng);
    int rc = fd < 0 ? fd
                    : sys_fallocate(writers[file], fd, 0, 0,
                                    (uint64_t)length * PIECE_SIZE);

    assert(files[file].length == 0 && length <= PIECES_MAX);
    files[file].length = length;
    files[file].is_granted = true;
    return end_change(file, fd, rc, "fallocate");
}

bool pieces_clone(unsigned file, unsigned original, struct rng *rng)
{
    size_t size = (size_t)files[original].length * PIECE_SIZE;
    int fd = begin_change(file, rng);
    int from = sys_open(writers[file], paths[original], O_RDONLY, 0);
    int rc = fd;

    assert(files[file].length == 0);
    require(from, "open");
    files[file] = files[original];
    for (size_t done = 0; rc >= 0 && done < size; done += (size_t)rc) {
        rc = sys_copy_range(writers[file], from, done, fd, done, size - done);
        rc = rc == 0 ? -ENODATA : rc;
    }
    require(sys_close(writers[file], from), "close");
    return end_change(file, fd, rc, "clone");
}

/* Only the last writer's mount can have refused data of the file. */
void pieces_remove(unsigned file)
{
    struct program *user = writers[file];
    int rc;

    /* It would keep a preallocated range in the trash. */
    if (files[file].is_granted) {
        rc = sys_truncate(user, paths[file], 0);
        require(rc == -ENOENT ? 0 : rc, "truncate");
    }
    rc = user != nullptr ? sys_unlink(user, paths[file]) : -ENOENT;
    require(rc == -ENOENT && files[file].length == 0 ? 0 : rc, "unlink");
    if (rc == 0) {
        int fd = sys_open(user, "/d", O_RDONLY | O_DIRECTORY, 0);

        require(fd, "open");
        require(sys_fsync(user, fd), "fsync of the directory");
        require(sys_close(user, fd), "close");
    }
    memset(&files[file], 0, sizeof files[file]);
}

/* ------------------------------------------------------------------ reading */

static void verify(struct program *reader,
                   const char *path,
                   const struct model *model)
{
    static uint8_t expected[CALL_PIECES * PIECE_SIZE];
    static uint8_t bytes[sizeof expected];
    int fd = model->length > 0 ? sys_open(reader, path, O_RDONLY, 0) : -1;

    for (unsigned i = 0; i < model->length; i += CALL_PIECES) {
        unsigned n = MIN(model->length - i, CALL_PIECES);
        int rc = fd < 0 ? fd
                        : sys_pread(reader, fd, bytes, sizeof bytes,
                                    (uint64_t)i * PIECE_SIZE);

        fill(expected, &model->pieces[i], n);
        if (rc != (int)(n * PIECE_SIZE) ||
            memcmp(bytes, expected, (size_t)rc) != 0) {
            sim_fail("synced file is unreadable", "%s from piece %u on: %s",
                     path, i, rc < 0 ? strerrorname_np(-rc) : "other bytes");
        }
    }
    if (fd >= 0) {
        require(sys_close(reader, fd), "close");
    }
}

void pieces_verify(void)
{
    struct program *reader = program_new(start_mount("reader"), 0);

    for (unsigned i = 0; i < N_FILES; i++) {
        char *old = sim_format("/d/.snapshots/s/%u", i);

        verify(reader, paths[i], &files[i]);
        verify(reader, old, &snapshot[i]);
        free(old);
    }
    program_free(reader);
}
