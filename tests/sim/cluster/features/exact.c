#include "tests/sim/cluster/features/exact.h"

#include <inttypes.h>
#include <string.h>

#include "tests/sim/cluster/admin/history.h"

/* A late commit raises the ctime by a nanosecond (design/write-back.md). */
constexpr int RAISED_NS_MAX = 10;

struct exact_time exact_time_since(int64_t began_ns)
{
    return (struct exact_time){ EPOCH_NS + began_ns, EPOCH_NS + now_ns() };
}

bool exact_can_open(const struct exact_inode *inode)
{
    return S_ISREG(inode->mode) || S_ISDIR(inode->mode);
}

static int64_t ns_of(struct timespec time)
{
    return time.tv_sec * SECOND + time.tv_nsec;
}

/* consistency.md, "Times": once shown, it stays until the next change. */
static void check_time(struct episode *episode,
                       const char *path,
                       const char *check,
                       int64_t ns,
                       struct exact_time *time)
{
    int64_t slack_ns = episode_has_faults(episode) ? RAISED_NS_MAX : 0;

    if (events_between(EVENT_CLOCK, nullptr, 0, now_ns())) {
        return;
    }
    episode_claim(episode, time->from_ns <= ns && ns <= time->to_ns + slack_ns,
                  check, "%s has %" PRId64 ", not %" PRId64 " to %" PRId64,
                  path, ns, time->from_ns, time->to_ns);
    *time = (struct exact_time){ ns, ns };
}

static void check_stat(struct episode *episode,
                       struct program *program,
                       const char *path,
                       struct exact_inode *inode)
{
    struct stat stat = { 0 };
    int64_t birth_ns = 0;

    if (rng_one_in(&episode->rng, 3)) {
        MUST(episode, sys_statx(program, path, &stat, &birth_ns));
        check_time(episode, path, "wrong birth time", birth_ns, &inode->birth);
    } else {
        MUST(episode, sys_stat(program, path, &stat));
    }
    inode->ino = inode->ino != 0 ? inode->ino : stat.st_ino;
    episode_claim(episode,
                  stat.st_ino == inode->ino && stat.st_mode == inode->mode &&
                      stat.st_uid == inode->uid && stat.st_gid == inode->gid &&
                      stat.st_nlink == inode->n_links &&
                      (S_ISDIR(inode->mode) || stat.st_size == inode->size),
                  "wrong attributes",
                  "%s has ino=%lu mode=%o owner=%u:%u links=%lu size=%ld, "
                  "not ino=%lu mode=%o owner=%u:%u links=%lu size=%ld",
                  path, stat.st_ino, stat.st_mode, stat.st_uid, stat.st_gid,
                  stat.st_nlink, stat.st_size, inode->ino, inode->mode,
                  inode->uid, inode->gid, inode->n_links, inode->size);
    check_time(episode, path, "wrong mtime", ns_of(stat.st_mtim),
               &inode->mtime);
    check_time(episode, path, "wrong ctime", ns_of(stat.st_ctim),
               &inode->ctime);
    if (!inode->was_read) {
        check_time(episode, path, "wrong atime", ns_of(stat.st_atim),
                   &inode->atime);
    }
}

/* Without a buffer, with one that just fits, and with one that does not. */
static void check_xattr(struct episode *episode,
                        struct program *program,
                        const char *path,
                        int size)
{
    char bytes[EXACT_XATTR_MAX];
    int list_size = MUST(episode, sys_listxattr(program, path, nullptr, 0));

    EXPECT(episode, sys_listxattr(program, path, bytes, (size_t)list_size),
           size > 0 ? (int)sizeof EXACT_XATTR : 0);
    EXPECT(episode, sys_getxattr(program, path, EXACT_XATTR, nullptr, 0),
           size > 0 ? size : -ENODATA);
    if (size > 1) {
        EXPECT(episode,
               sys_listxattr(program, path, bytes, strlen(EXACT_XATTR)),
               -ERANGE);
        EXPECT(episode,
               sys_getxattr(program, path, EXACT_XATTR, bytes, (size_t)size),
               size);
        EXPECT(
            episode,
            sys_getxattr(program, path, EXACT_XATTR, bytes, (size_t)size - 1),
            -ERANGE);
    }
}

void exact_check(struct episode *episode,
                 struct program *program,
                 const char *path,
                 struct exact_inode *inode)
{
    if (inode == nullptr) {
        struct stat unused;

        EXPECT(episode, sys_stat(program, path, &unused), -ENOENT);
        return;
    }
    check_stat(episode, program, path, inode);
    if (exact_can_open(inode) && rng_one_in(&episode->rng, 3)) {
        check_xattr(episode, program, path, inode->xattr_size);
    }
}
