/* The device between kernel and libfuse, with a look at what passes.
 *
 * libfuse 3.14 keeps things to itself that this filesystem needs: the offer
 * FUSE_HANDLE_KILLPRIV_V2 at INIT, without which the kernel asks for
 * security.capability before every write, the flags of single requests that go
 * with it, and the offer FUSE_DIRECT_IO_ALLOW_MMAP. So requests and replies are
 * read and written here (fuse_session_custom_io), unchanged but for those flags
 * of the INIT reply, and counted. INTERRUPT requests go to
 * fusefs/ops/inflight.h instead of libfuse. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/uio.h>

struct inflight;
struct metric_table;

struct channel {
    uint64_t init_unique; /* of the INIT request; 0 before it */
    bool kills_priv;      /* FUSE_HANDLE_KILLPRIV_V2 is offered, and taken */
    bool maps_direct;     /* likewise FUSE_DIRECT_IO_ALLOW_MMAP */
    /* Called once, when the kernel has got the INIT reply: from then on the
     * mount can be used. May be NULL. */
    void (*ready)(void *context);
    void *context;                 /* borrowed, for ready */
    struct metric_table *requests; /* borrowed: counts requests by operation,
                                      from reading to reply; may be NULL */
    struct inflight
        *inflight; /* borrowed: requests without a reply; may be NULL */
};

/* As read(2) and writev(2) on the device, for struct fuse_custom_io. */
ssize_t channel_read(struct channel *channel, int fd, void *buf, size_t size);
ssize_t channel_writev(struct channel *channel,
                       int fd,
                       struct iovec *iov,
                       int n_iov);

/* Reply to a request with 0 or a negative errno, bypassing libfuse. */
void channel_reply(int fd, uint64_t unique, int rc);

/* Ask the kernel to drop the node's unused directory entries, and so to forget
 * it unless it is in use. Takes no directory lock, unlike the notifications
 * that libfuse offers. Errors: -EINVAL Linux before 6.18; those of write(2) */
int channel_prune(int fd, uint64_t node);

/* Of the request that the calling thread has read last: the kernel leaves it to
 * us to clear set-user-ID, set-group-ID (if the group may execute) and
 * security.capability for this write, truncation or open. */
bool channel_must_kill_suidgid(void);
