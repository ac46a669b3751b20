#include "storaged/block/index_stamp.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/fd_io.h"
#include "common/log.h"
#include "common/random.h"
#include "storaged/block/block_index_internal.h"
#include "storaged/state/bad_sector.h"

/* The run of a stamp to which no index has been attached. */
constexpr uint64_t RUN_ANY = UINT64_MAX;

/* The stamp has the first N_STAMPED of these, in little-endian order. */
enum variable {
    RUN,
    N_SYNCS,
    OLD_RUN, /* what the stamp has until it is known to have RUN */
    N_VARIABLES,
    N_STAMPED = OLD_RUN
};

static int set(struct block_index *index, enum variable which, uint64_t value)
{
    return block_index_set_variable(index, BLOCK_VAR_STAMP + (uint32_t)which,
                                    value);
}

/* Overwriting works on a full disk, and one sector is written atomically. */
static int write_stamp(const struct block_index *index, int fd)
{
    uint64_t stamp[N_STAMPED] = { htole64(index->run),
                                  htole64(index->n_syncs) };

    return bad_sector_overwrite(fd, stamp, sizeof stamp);
}

int index_stamp_create(const char *path)
{
    const uint64_t stamp[N_STAMPED] = { RUN_ANY, 0 };

    return fd_replace_file(AT_FDCWD, path, stamp, sizeof stamp);
}

static int compare(struct block_index *index, uint64_t run, uint64_t n_syncs)
{
    uint64_t own[N_VARIABLES] = { 0 };
    int rc = 0;

    for (uint32_t i = 0; i < N_VARIABLES && rc == 0; i++) {
        rc = block_index_get_variable(index, BLOCK_VAR_STAMP + i, &own[i]);
    }
    if (rc == 0 && (run == 0 || (run != own[RUN] && run != own[OLD_RUN]) ||
                    n_syncs > own[N_SYNCS])) {
        log_warn("the block index is outdated or belongs to other segments "
                 "path=%s",
                 index->path);
        return -EBADMSG;
    }
    index->was_stamp_behind = n_syncs < own[N_SYNCS];
    return rc;
}

/* After each step the index matches the stamp, if it did before. */
static int begin_run(struct block_index *index, int fd, uint64_t old_run)
{
    int rc;

    index->run = random_id();
    rc = set(index, OLD_RUN, old_run);
    if (rc == 0) {
        rc = set(index, RUN, index->run);
    }
    if (rc == 0) {
        rc = block_index_sync(index);
    }
    if (rc == 0) {
        rc = write_stamp(index, fd);
    }
    if (rc == 0) {
        rc = fdatasync(fd) == 0 ? set(index, OLD_RUN, 0) : -errno;
    }
    return rc;
}

int index_stamp_attach(struct block_index *index, int dir, bool is_new)
{
    uint64_t stamp[N_STAMPED];
    int fd = openat(dir, INDEX_STAMP_NAME, O_RDWR | O_CLOEXEC);
    ssize_t n;
    int rc;

    if (fd < 0) {
        return -errno;
    }
    n = bad_sector_pread(fd, stamp, sizeof stamp, 0);
    if (n != sizeof stamp) {
        stamp[RUN] = stamp[N_SYNCS] = 0;
    }
    rc = n == -EIO
             ? -EIO
             : block_index_get_variable(
                   index, BLOCK_VAR_STAMP + (uint32_t)N_SYNCS, &index->n_syncs);
    if (rc == 0 && !is_new && stamp[RUN] != RUN_ANY) {
        rc = compare(index, le64toh(stamp[RUN]), le64toh(stamp[N_SYNCS]));
    }
    if (rc == 0) {
        rc = begin_run(index, fd, le64toh(stamp[RUN]));
    }
    if (rc != 0) {
        (void)close(fd);
        return rc;
    }
    index->stamp_fd = fd;
    return 0;
}

bool index_stamp_was_behind(const struct block_index *index)
{
    return index->was_stamp_behind;
}

void index_stamp_before_sync(struct block_index *index)
{
    if (index->stamp_fd >= 0 && set(index, N_SYNCS, index->n_syncs + 1) == 0) {
        index->n_syncs++;
    }
}

void index_stamp_after_sync(struct block_index *index)
{
    if (index->stamp_fd >= 0) {
        (void)write_stamp(index, index->stamp_fd);
    }
}
