/* What stat(2) shows of a file with pending changes. st_blocks follows the
 * rules of ext4, and no commit changes it or the times. */
#include <fcntl.h>
#include <linux/falloc.h>
#include <stdlib.h>
#include <sys/param.h>

#include "tests/sim/cluster/features/episode.h"

constexpr uint64_t BLOCK = 4096;
constexpr unsigned N_BLOCKS = 48;
constexpr unsigned N_ROUNDS = 6;

struct shown_file {
    const char *path;
    struct program *program; /* borrowed */
    int fd;
    unsigned size;            /* in blocks */
    bool has_space[N_BLOCKS]; /* it has data, or is preallocated */
};

static void mark(struct shown_file *file,
                 unsigned first,
                 unsigned end,
                 bool has_space)
{
    for (unsigned i = first; i < end; i++) {
        file->has_space[i] = has_space;
    }
}

static void change_range(struct episode *episode, struct shown_file *file)
{
    static const int modes[] = { 0, FALLOC_FL_KEEP_SIZE, FALLOC_FL_ZERO_RANGE,
                                 FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE };
    unsigned first = (unsigned)rng_below(&episode->rng, N_BLOCKS - 8);
    unsigned end = first + 1 + (unsigned)rng_below(&episode->rng, 8);
    size_t size = (end - first) * BLOCK;
    int mode = 0;

    if (rng_one_in(&episode->rng, 2)) {
        uint8_t *bytes = episode_bytes(episode, size);

        MUST(episode,
             write_whole(file->program, file->fd, bytes, size, first * BLOCK));
        free(bytes);
    } else {
        mode = modes[rng_below(&episode->rng, sizeof modes / sizeof modes[0])];
        MUST(episode,
             sys_fallocate(file->program, file->fd, mode, first * BLOCK, size));
    }
    if ((mode & FALLOC_FL_PUNCH_HOLE) != 0) {
        mark(file, first, MIN(end, file->size), false);
    } else {
        mark(file, first, end, true);
    }
    if ((mode & FALLOC_FL_KEEP_SIZE) == 0) {
        file->size = MAX(file->size, end);
    }
}

static void change(struct episode *episode, struct shown_file *file)
{
    unsigned size = (unsigned)rng_below(&episode->rng, N_BLOCKS);

    if (rng_one_in(&episode->rng, 4)) {
        MUST(episode, sys_chmod(file->program, file->path, 0600 + size));
    } else if (rng_one_in(&episode->rng, 6)) {
        MUST(episode, sys_truncate(file->program, file->path, size * BLOCK));
        mark(file, size, size <= file->size ? N_BLOCKS : 0, false);
        file->size = size;
    } else {
        change_range(episode, file);
    }
}

static bool is_same_time(struct timespec a, struct timespec b)
{
    return a.tv_sec == b.tv_sec && a.tv_nsec == b.tv_nsec;
}

/* A fault can leave st_blocks an estimate until the commit, or make that commit
 * late. A late one raises the ctime. */
static void check(struct episode *episode, const struct shown_file *file)
{
    struct stat before = { 0 };
    struct stat after = { 0 };
    blkcnt_t blocks = 0;

    for (unsigned i = 0; i < N_BLOCKS; i++) {
        blocks += file->has_space[i] ? (blkcnt_t)(BLOCK / 512) : 0;
    }
    MUST(episode, sys_stat(file->program, file->path, &before));
    MUST(episode, sys_fsync(file->program, file->fd));
    episode_sync(episode);
    MUST(episode, sys_stat(episode_reader(episode), file->path, &after));
    episode_claim(episode, after.st_blocks == blocks, "wrong st_blocks",
                  "%ld, not %ld", after.st_blocks, blocks);
    episode_claim(episode,
                  episode_has_faults(episode) ||
                      (before.st_blocks == blocks &&
                       is_same_time(before.st_mtim, after.st_mtim) &&
                       is_same_time(before.st_ctim, after.st_ctim)),
                  "a commit has changed what stat shows",
                  "%ld blocks, ctime %ld.%09ld; then %ld, %ld.%09ld",
                  before.st_blocks, before.st_ctim.tv_sec,
                  before.st_ctim.tv_nsec, after.st_blocks, after.st_ctim.tv_sec,
                  after.st_ctim.tv_nsec);
}

static void run_stat(struct episode *episode)
{
    struct shown_file file = { .path = episode_path(episode, "file"),
                               .program = episode_writer(episode, 0) };

    file.fd = MUST(episode,
                   sys_open(file.program, file.path, O_RDWR | O_CREAT, 0644));
    for (unsigned i = 0; i < N_ROUNDS; i++) {
        (void)episode_writer(episode, 0);
        for (uint64_t n = 1 + rng_below(&episode->rng, 6); n > 0; n--) {
            change(episode, &file);
        }
        check(episode, &file);
    }
    MUST(episode, sys_close(file.program, file.fd));
}

const struct feature feature_stat = { "stat", 20, run_stat, nullptr };
