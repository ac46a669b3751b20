#include "storaged/sql/page_seal.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "common/checksum.h"
#include "storaged/state/bad_sector.h"

constexpr uint64_t SEAL_MAGIC = 0x316c616553626147; /* "GabSeal1" */

constexpr unsigned FLAG_WAL_RETIRED = 1;
constexpr unsigned FLAG_DAMAGED = 2;

/* The file consists of these little-endian 64-bit words. */
enum word {
    WORD_MAGIC,
    WORD_FLAGS,
    WORD_PAGE,
    WORD_GENERATION,
    WORD_SALT,
    WORD_FRAMES,
    WORD_NEXT_SALT,
    WORD_CHECKSUM, /* CRC32C of the words before it */
    N_WORDS
};

static uint64_t checksum_of(const uint64_t words[N_WORDS])
{
    return htole64(checksum_crc32c(words, WORD_CHECKSUM * sizeof words[0]));
}

static int name_of(const char *path, char ret_name[PATH_MAX])
{
    int n = snprintf(ret_name, PATH_MAX, "%s" PAGE_SEAL_SUFFIX, path);

    return n < PATH_MAX ? 0 : -ENAMETOOLONG;
}

int page_seal_open(const char *path, int flags)
{
    char name[PATH_MAX];
    int rc = name_of(path, name);
    int fd;

    if (rc != 0) {
        return rc;
    }
    fd = open(name, flags | O_CLOEXEC, 0600);
    if (fd < 0) {
        return -errno;
    }
    return fd;
}

int page_seal_read(int fd, struct page_seal *ret_seal)
{
    uint64_t words[N_WORDS];
    ssize_t n = bad_sector_pread(fd, words, sizeof words, 0);
    uint64_t flags;

    if (n != (ssize_t)sizeof words ||
        le64toh(words[WORD_MAGIC]) != SEAL_MAGIC ||
        words[WORD_CHECKSUM] != checksum_of(words)) {
        return n == -EIO ? -EIO : -ENOENT;
    }
    flags = le64toh(words[WORD_FLAGS]);
    *ret_seal = (struct page_seal){
        .page = (uint32_t)le64toh(words[WORD_PAGE]),
        .generation = le64toh(words[WORD_GENERATION]),
        .salt = le64toh(words[WORD_SALT]),
        .n_frames = (uint32_t)le64toh(words[WORD_FRAMES]),
        .is_wal_retired = (flags & FLAG_WAL_RETIRED) != 0,
        .next_salt = le64toh(words[WORD_NEXT_SALT]),
        .is_damaged = (flags & FLAG_DAMAGED) != 0,
    };
    return 0;
}

int page_seal_load(const char *path, struct page_seal *ret_seal)
{
    int fd = page_seal_open(path, O_RDONLY);
    int rc;

    if (fd < 0) {
        return fd;
    }
    rc = page_seal_read(fd, ret_seal);
    (void)close(fd);
    return rc;
}

int page_seal_write(int fd, const struct page_seal *seal)
{
    uint64_t words[N_WORDS] = {
        [WORD_MAGIC] = htole64(SEAL_MAGIC),
        [WORD_FLAGS] = htole64((seal->is_wal_retired ? FLAG_WAL_RETIRED : 0) |
                               (seal->is_damaged ? FLAG_DAMAGED : 0)),
        [WORD_PAGE] = htole64(seal->page),
        [WORD_GENERATION] = htole64(seal->generation),
        [WORD_SALT] = htole64(seal->salt),
        [WORD_FRAMES] = htole64(seal->n_frames),
        [WORD_NEXT_SALT] = htole64(seal->next_salt),
    };
    int rc;

    words[WORD_CHECKSUM] = checksum_of(words);
    rc = bad_sector_overwrite(fd, words, sizeof words);
    return rc == 0 || rc == -ENOSPC ? rc : -EIO;
}

int page_seal_mark_damaged(const char *path)
{
    int fd = page_seal_open(path, O_WRONLY | O_CREAT);
    int rc;

    if (fd < 0) {
        return fd;
    }
    rc = page_seal_write(fd, &(struct page_seal){ .is_damaged = true });
    if (rc == 0 && fsync(fd) != 0) {
        rc = -EIO;
    }
    (void)close(fd);
    return rc;
}

int page_seal_remove(const char *path)
{
    char name[PATH_MAX];
    int rc = name_of(path, name);

    if (rc != 0) {
        return rc;
    }
    return unlink(name) == 0 || errno == ENOENT ? 0 : -errno;
}

bool page_seal_allows(const struct page_seal *seal, const struct page_wal *wal)
{
    if (wal->n_committed == 0) {
        return seal->is_wal_retired || seal->n_frames == 0;
    }
    if (wal->salt == seal->salt) {
        return wal->n_committed >= seal->n_frames;
    }
    return seal->is_wal_retired && wal->salt == seal->next_salt;
}
