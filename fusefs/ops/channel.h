/* Intercepts the traffic between the kernel's FUSE device and libfuse.
 *
 * libfuse 3.14 does not expose some features that this filesystem needs: the
 * INIT capability FUSE_HANDLE_KILLPRIV_V2, without which the kernel requests
 * security.capability before every write; the related per-request flags;
 * the capabilities FUSE_DIRECT_IO_ALLOW_MMAP, FUSE_ALLOW_IDMAP,
 * FUSE_SETXATTR_EXT and FUSE_HAS_SYNCFS; and the requests SYNCFS, STATX and
 * TMPFILE. So this module reads requests and writes replies
 * (fuse_session_custom_io), and counts them. It adds those flags to the INIT
 * reply, and gives those requests a form that libfuse knows. INTERRUPT requests
 * go to fusefs/ops/inflight.h instead of libfuse. */
#pragma once

#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "client/api/client_load.h"

/* FUSE_HAS_SYNCFS of protocol 7.47 (bit 44), as a bit of `flags2`. */
constexpr unsigned CHANNEL_HAS_SYNCFS = 1u << 12;

/* The opcode FUSE_STATX of Linux 6.6. */
constexpr int CHANNEL_STATX = 52;

struct fuse_in_header;
struct inflight;
struct intake;
struct metric_table;
struct sync_gate;
struct writebacks;

struct channel {
    uint64_t init_unique REBUILT; /* of the INIT request; 0 before it */
    uint64_t init[32] REBUILT;    /* a copy of that request */
    size_t init_size REBUILT;
    uint32_t minor REBUILT;       /* of the kernel's protocol */
    uint32_t max_write REBUILT;   /* of its reply */
    bool is_inherited REBUILT;    /* an earlier process has replied to INIT */
    bool refuses_changes REBUILT; /* although the kernel allows them */
    bool kills_priv REBUILT;      /* FUSE_HANDLE_KILLPRIV_V2 was negotiated */
    bool maps_direct REBUILT;     /* FUSE_DIRECT_IO_ALLOW_MMAP was negotiated */
    bool expires_entries REBUILT; /* the kernel has FUSE_EXPIRE_ONLY */
    bool wants_syncfs REBUILT;    /* accept FUSE_HAS_SYNCFS; set before INIT */
    bool has_syncfs REBUILT;      /* it was negotiated */
    bool allows_idmap REBUILT;    /* INIT clears it if the kernel lacks that */
    bool serves_statx REBUILT;    /* otherwise libfuse replies with ENOSYS */
    /* Called once, when the kernel has received the INIT reply and the mount is
     * usable. May be NULL. */
    void (*ready)(void *context);
    void *context REBUILT; /* borrowed, for ready */
    /* Borrowed: counts requests by operation, from reading to reply; may be
     * NULL. */
    struct metric_table *requests HINT;
    /* Borrowed: requests without a reply; may be NULL. */
    struct inflight *inflight TRANSIENT;
    /* Borrowed; NULL if the kernel keeps write-backs in order itself. */
    struct writebacks *writebacks TRANSIENT;
    struct intake *intake;                 /* borrowed; may be NULL */
    struct sync_gate *gate REBUILT;        /* borrowed; may be NULL */
    _Atomic unsigned n_replying TRANSIENT; /* threads in channel_writev() */
    /* Called with each node of a request. An error becomes its reply. May be
     * NULL. */
    int (*admit)(void *context,
                 const struct fuse_in_header *header,
                 uint64_t node);
    void *admit_context REBUILT;  /* borrowed */
    struct client_load load HINT; /* the requests that have been replied to */
};

/* As read(2) and writev(2) on the device, for struct fuse_custom_io. */
ssize_t channel_read(struct channel *channel, int fd, void *buf, size_t size);
ssize_t channel_writev(struct channel *channel,
                       int fd,
                       struct iovec *iov,
                       int n_iov);

/* Take the INIT request that an earlier process has served. The caller passes
 * `channel->init` to libfuse, whose reply is dropped. */
void channel_repeat_init(struct channel *channel,
                         const void *request,
                         size_t size);

/* intake_pause(), which also parks the waits for locks. Returns whether only
 * the calling thread's request is still in progress. */
bool channel_pause(struct channel *channel);

/* Reply to a request with 0 or a negative errno, bypassing libfuse. */
void channel_reply(int fd, uint64_t unique, int rc);

/* Whether the kernel waits for the reply to a request that has been read. If
 * its caller has had a signal, the kernel sends INTERRUPT again. */
bool channel_is_awaited(int fd, uint64_t unique);

/* Have the kernel send all such requests again.
 * Errors: -EINVAL Linux before 6.9 */
int channel_resend(int fd);

/* Have the kernel take and release the inode lock of this regular file. */
void channel_await_inode_lock(int fd, uint64_t node);

/* Raise the size that the kernel has of a file to `size`, which is not 0. Waits
 * for the lock of the page that then is the last, but changes no page. */
void channel_raise_size(int fd, uint64_t node, uint64_t size);

/* Request that the kernel drop the nodes' unused directory entries, and so
 * forget those that are not in use. Takes no directory lock, unlike the
 * notifications that libfuse offers. Errors: -EINVAL Linux before 6.18; those
 * of write(2) */
int channel_prune(int fd, const uint64_t *nodes, size_t n);

/* The kernel's number of the request that the calling thread read last. */
uint64_t channel_unique(void);

/* Whether the request that the calling thread read last (a write, truncation or
 * open) requires the filesystem to clear set-user-ID, set-group-ID (if the
 * group may execute) and security.capability. For an ACL from a caller without
 * IDs: whether it clears set-group-ID. */
bool channel_must_kill_suidgid(void);

/* Whether the request that the calling thread read last is a STATX. libfuse
 * receives it as a GETATTR, whose arguments are the start of its own. */
bool channel_is_statx(void);

/* Whether the request that the calling thread read last is a TMPFILE. libfuse
 * receives it as a CREATE. */
bool channel_is_tmpfile(void);

/* Whether the request that the calling thread read last is a SYNCFS. libfuse
 * receives it as an FSYNCDIR without a handle. */
bool channel_is_syncfs(void);
