/* The reply to STATX (Linux 6.6), which libfuse 3.14 does not know. The kernel
 * sends that request only if a program asks for the birth time. */
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "common/timespec.h"
#include "fusefs/ops/echo_gate.h"
#include "fusefs/ops/ops.h"

/* struct fuse_statx_out. Its struct fuse_statx has the layout of statx(2). */
struct statx_reply {
    uint64_t valid_s;
    uint32_t valid_ns;
    uint32_t flags;
    uint64_t spare[2];
    struct statx stat;
};

static_assert(sizeof(struct statx_reply) == 288, "as the kernel expects");

static struct statx_timestamp encode_time(struct timespec time)
{
    return (struct statx_timestamp){ .tv_sec = time.tv_sec,
                                     .tv_nsec = (uint32_t)time.tv_nsec };
}

static struct statx encode(const struct stat *stat, int64_t birth_ns)
{
    return (struct statx){
        .stx_mask = STATX_BASIC_STATS | (birth_ns != 0 ? STATX_BTIME : 0),
        .stx_blksize = (uint32_t)stat->st_blksize,
        .stx_nlink = (uint32_t)stat->st_nlink,
        .stx_uid = stat->st_uid,
        .stx_gid = stat->st_gid,
        .stx_mode = (uint16_t)stat->st_mode,
        .stx_ino = stat->st_ino,
        .stx_size = (uint64_t)stat->st_size,
        .stx_blocks = (uint64_t)stat->st_blocks,
        .stx_atime = encode_time(stat->st_atim),
        .stx_btime = encode_time(timespec_of_ns(birth_ns)),
        .stx_ctime = encode_time(stat->st_ctim),
        .stx_mtime = encode_time(stat->st_mtim),
        .stx_rdev_major = major(stat->st_rdev),
        .stx_rdev_minor = minor(stat->st_rdev),
    };
}

void ops_reply_statx(void *req, int rc, const struct fs_attr *attr)
{
    struct statx_reply reply;

    if (rc != 0) {
        ops_reply_error(req, rc);
        return;
    }
    reply = (struct statx_reply){ .stat = encode(&attr->stat, attr->birth_ns) };
    if (echo_gate_cache_ms(attr) > 0) {
        reply.valid_s = (uint64_t)(attr->cache_ms / 1000);
        reply.valid_ns = (uint32_t)(attr->cache_ms % 1000) * 1000000u;
    }
    (void)fuse_reply_buf(ops_end(req), (const char *)&reply, sizeof reply);
}

void ops_reply_alias_statx(void *req, int rc, const struct fs_attr *attr)
{
    ops_reply_statx(req, rc,
                    rc == 0 ? &(struct fs_attr){ .stat = attr->stat,
                                                 .birth_ns = attr->birth_ns }
                            : nullptr);
}
