#include "storaged/state/sector_count.h"

#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>

#include "common/clock.h"
#include "common/err.h"
#include "common/log.h"
#include "common/mix64.h"
#include "common/thread/lock_guard.h"

/* Its value is the members of struct sector_count, little-endian. */
#define ATTRIBUTE "user.gabion.bad_sectors"
constexpr unsigned N_WORDS = 4;

static uint64_t now_s(void)
{
    return (uint64_t)(clock_real_ns() / 1000000000);
}

/* The replacement of a damaged file often gets its inode number. */
static uint64_t identify(int fd)
{
    struct statx status = { 0 };

    (void)statx(fd, "", AT_EMPTY_PATH, STATX_INO | STATX_BTIME, &status);
    return mix64(mix64(status.stx_ino) + (uint64_t)status.stx_btime.tv_sec) +
           status.stx_btime.tv_nsec;
}

struct sector_count sector_count_get(const char *dir)
{
    struct sector_count count = { 0 };
    uint64_t words[N_WORDS];

    if (getxattr(dir, ATTRIBUTE, words, sizeof words) == sizeof words) {
        count = (struct sector_count){ le64toh(words[0]), le64toh(words[1]),
                                       le64toh(words[2]), le64toh(words[3]) };
    }
    if (now_s() >= count.last_s + DISK_ERRORS_QUIET_S) {
        count.n_recent = 0;
    }
    return count;
}

void sector_count_add(const char *dir, int fd)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    uint64_t file = identify(fd);

    LOCK_GUARD(&lock);
    const struct sector_count count = sector_count_get(dir);
    const uint64_t words[N_WORDS] = { htole64(count.n_total + 1),
                                      htole64(count.n_recent + 1),
                                      htole64(now_s()), htole64(file) };

    if (count.n_recent > 0 && count.last_file == file) {
        return;
    }
    if (setxattr(dir, ATTRIBUTE, words, sizeof words, 0) != 0) {
        log_warn("cannot count a bad sector dir=%s error=\"%s\"", dir,
                 err_text(-errno));
    }
}
