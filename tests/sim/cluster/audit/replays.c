#include "tests/sim/cluster/audit/replays.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/sim/cluster/audit/churn.h"
#include "tests/sim/cluster/mount/journal.h"
#include "tests/sim/cluster/net/network.h"
#include "tests/sim/cluster/run/report.h"

constexpr int64_t SETUP_NS = 150 * SECOND;

constexpr unsigned N_DIRECTORIES = 3;
constexpr unsigned N_FILES = 12;
constexpr unsigned N_STALE = 3;
constexpr unsigned N_ROUNDS = 3;
constexpr unsigned ATTEMPTS_MAX = 8;
constexpr size_t FILE_SIZE_MAX = (size_t)6 << 20;

#define EXPECT(call) expect(call, #call)

struct model_file {
    char *path;     /* owned */
    uint8_t *bytes; /* owned, with room for FILE_SIZE_MAX; NULL: it is absent */
    size_t size;
};

struct mover {
    struct mount *mount;     /* borrowed */
    struct program *program; /* owned */
    struct rng rng;
    struct model_file files[N_FILES];    /* the first stays open */
    struct journal_copy *stale[N_STALE]; /* owned, or NULL */
    char *directories[N_DIRECTORIES];    /* owned */
};

static int expect(int rc, const char *call)
{
    if (rc < 0) {
        sim_fail("replay: call fails", "%s gives %s", call,
                 strerrorname_np(-rc));
    }
    return rc;
}

/* ------------------------------------------------------------------ changes */

static int open_file(struct mover *mover, struct model_file *file)
{
    if (file->bytes == nullptr) {
        file->bytes = sim_alloc(FILE_SIZE_MAX);
        file->size = 0;
    }
    return EXPECT(sys_open(mover->program, file->path, O_RDWR | O_CREAT, 0644));
}

static void write_some(struct mover *mover, struct model_file *file, int fd)
{
    struct rng *rng = &mover->rng;
    size_t offset =
        rng_one_in(rng, 2) ? file->size : rng_below(rng, file->size + 1);
    size_t size =
        (size_t)rng_scale(rng, 10, rng_one_in(rng, 20) ? 5 << 20 : 200 << 10);

    size = MIN(size, FILE_SIZE_MAX - offset);
    rng_fill(rng, file->bytes + offset, size);
    file->size = MAX(file->size, offset + size);
    if (size > 0) {
        EXPECT(
            sys_pwrite(mover->program, fd, file->bytes + offset, size, offset));
    }
}

static void forget(struct model_file *file)
{
    free(file->bytes);
    file->bytes = nullptr;
}

static void change(struct mover *mover)
{
    struct program *program = mover->program;
    struct rng *rng = &mover->rng;
    struct model_file *file = &mover->files[1 + rng_below(rng, N_FILES - 1)];
    struct model_file *other = &mover->files[1 + rng_below(rng, N_FILES - 1)];
    uint64_t kind = file->bytes != nullptr ? rng_below(rng, 8) : 0;

    if (kind < 3) {
        int fd = open_file(mover, file);

        write_some(mover, file, fd);
        EXPECT(rng_one_in(rng, 12) ? sys_fsync(program, fd) : 0);
        EXPECT(sys_close(program, fd));
    } else if (kind < 6 && other != file) {
        EXPECT(sys_rename(program, file->path, other->path, 0));
        forget(other);
        other->bytes = file->bytes;
        other->size = file->size;
        file->bytes = nullptr;
    } else if (kind == 6) {
        EXPECT(sys_unlink(program, file->path));
        forget(file);
    } else {
        file->size = rng_one_in(rng, 2) ? 0 : rng_below(rng, file->size + 1);
        EXPECT(sys_truncate(program, file->path, file->size));
    }
}

/* Leaves the first file open. */
static void work(struct mover *mover)
{
    struct rng *rng = &mover->rng;
    int fd = open_file(mover, mover->files);

    for (int64_t n = rng_scale(rng, 10, 120); n > 0; n--) {
        if (rng_one_in(rng, 10)) {
            write_some(mover, mover->files, fd);
        }
        change(mover);
        if (rng_one_in(rng, 12)) {
            size_t i = rng_below(rng, N_STALE);

            journal_copy_free(mover->stale[i]);
            mover->stale[i] = journal_copy_new(mover->mount);
        }
        if (rng_one_in(rng, 10)) {
            thread_sleep(rng_scale(rng, MILLISECOND, SECOND));
        }
    }
}

/* ----------------------------------------------------------------- checking */

static void verify(const struct mover *mover, struct program *reader)
{
    uint8_t *bytes = sim_alloc(FILE_SIZE_MAX + 1);
    int n_names = 0;

    for (size_t i = 0; i < N_FILES; i++) {
        const struct model_file *file = &mover->files[i];
        int fd = sys_open(reader, file->path, O_RDONLY, 0);
        int rc =
            fd < 0 ? fd : sys_pread(reader, fd, bytes, FILE_SIZE_MAX + 1, 0);

        if (file->bytes == nullptr
                ? rc != -ENOENT
                : rc != (int)file->size ||
                      memcmp(bytes, file->bytes, file->size) != 0) {
            sim_fail("replay: wrong file",
                     "%s gives %d, and should have %d bytes", file->path, rc,
                     file->bytes != nullptr ? (int)file->size : -1);
        }
        EXPECT(fd >= 0 ? sys_close(reader, fd) : 0);
        n_names -= file->bytes != nullptr;
    }
    for (size_t i = 0; i < N_DIRECTORIES; i++) {
        struct sys_entry *entries;

        n_names += EXPECT(sys_list(reader, mover->directories[i], &entries));
        free(entries);
    }
    if (n_names != 0) {
        sim_fail("replay: stray file", "there are %d names too many", n_names);
    }
    free(bytes);
}

static void replay(struct mover *mover, const struct journal_copy *copy)
{
    struct rng *rng = &mover->rng;

    while (rng_one_in(rng, 2)) {
        (void)journal_copy_replay(
            copy, now_ns() + rng_scale(rng, 2 * MILLISECOND, SECOND));
    }
    for (unsigned i = 0; !journal_copy_replay(copy, now_ns() + SETUP_NS); i++) {
        if (i == ATTEMPTS_MAX) {
            sim_fail("replay fails", "in %u attempts", i);
        }
    }
}

static void replay_stale(struct mover *mover)
{
    for (size_t i = 0; i < N_STALE; i++) {
        if (mover->stale[i] != nullptr && rng_one_in(&mover->rng, 2)) {
            replay(mover, mover->stale[i]);
        }
    }
}

/* A mount that is cut off stands for the original of a cloned machine. */
static void run_round(struct mover *mover, struct program *reader)
{
    struct link_fault cut = { .from = mover->mount->machine,
                              .loss_percent = 100 };
    bool survives = rng_one_in(&mover->rng, 3);
    struct journal_copy *last;

    mover->program = program_new(mover->mount, 0);
    work(mover);
    last = journal_copy_new(mover->mount);
    if (survives) {
        network_add_fault(&cut);
    } else {
        mount_kill_all(mover->mount);
    }
    replay_stale(mover);
    if (!survives || rng_one_in(&mover->rng, 2)) {
        replay(mover, last);
        verify(mover, reader);
        replay_stale(mover);
    }
    if (survives) {
        network_remove_fault(&cut);
    }
    thread_sleep(5 * SECOND);
    (void)mount_await(mover->mount, now_ns() + SETUP_NS);
    program_free(mover->program);
    mover->program = program_new(mover->mount, 0);
    EXPECT(sys_syncfs(mover->program));
    verify(mover, mover->program);
    verify(mover, reader);
    program_free(mover->program);
    journal_copy_free(last);
}

void replays_check(void)
{
    struct program *reader = churn_prepare();
    struct mover mover = { .mount = mount_new("mover", MOUNT_BY_SEED),
                           .rng = rng_named("replays", 0) };
    struct program *maker;

    (void)mount_await(mover.mount, now_ns() + SETUP_NS);
    maker = program_new(mover.mount, 0);
    for (unsigned i = 0; i < N_DIRECTORIES; i++) {
        mover.directories[i] = sim_format(CHURN_DIRECTORY "/moves%u", i);
        EXPECT(sys_mkdir(maker, mover.directories[i], 0755));
    }
    program_free(maker);
    for (unsigned i = 0; i < N_FILES; i++) {
        mover.files[i].path =
            sim_format("%s/%u", mover.directories[i % N_DIRECTORIES], i);
    }
    for (unsigned i = 0; i < N_ROUNDS; i++) {
        run_round(&mover, reader);
    }
    (void)mount_unmount(mover.mount);
    for (size_t i = 0; i < N_FILES; i++) {
        struct model_file *file = &mover.files[i];

        EXPECT(file->bytes != nullptr ? sys_unlink(reader, file->path) : 0);
        forget(file);
        free(file->path);
    }
    for (size_t i = 0; i < N_DIRECTORIES; i++) {
        EXPECT(sys_rmdir(reader, mover.directories[i]));
        free(mover.directories[i]);
    }
    for (size_t i = 0; i < N_STALE; i++) {
        journal_copy_free(mover.stale[i]);
    }
    churn_remove(reader);
}
