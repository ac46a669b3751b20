#include "fusefs/ops/channel.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <sched.h>
#include <stdatomic.h>
#include <stddef.h>
#include <string.h>
#include <sys/param.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/metrics.h"
#include "fusefs/ops/echo_reply.h"
#include "fusefs/ops/inflight.h"
#include "fusefs/ops/intake.h"
#include "fusefs/ops/kept_entry.h"
#include "fusefs/ops/sync_gate.h"
#include "fusefs/ops/writebacks.h"

/* FUSE_HAS_EXPIRE_ONLY of Linux 6.5, as a bit of `flags2`. */
constexpr unsigned EXPIRES_ENTRIES = 1u << 3;

/* FUSE_DIRECT_IO_ALLOW_MMAP of Linux 6.6, as a bit of `flags2`. */
constexpr unsigned MAPS_DIRECT = 1u << 4;

/* FUSE_ALLOW_IDMAP of Linux 6.12, as a bit of `flags2`. */
constexpr unsigned ALLOWS_IDMAP = 1u << 8;

constexpr int NOTIFY_RESEND = 7; /* FUSE_NOTIFY_RESEND of Linux 6.9 */

/* FUSE_TMPFILE of Linux 6.1, which has the arguments and reply of CREATE. */
constexpr int OPCODE_TMPFILE = 51;

/* An INTERRUPT has the number of its request with this bit. */
constexpr unsigned INTERRUPT_BIT = 1;

/* FUSE_NOTIFY_PRUNE of Linux 6.18. The node ids follow it. */
constexpr int NOTIFY_PRUNE = 9;
struct prune_message {
    struct fuse_out_header header;
    uint32_t count;
    uint32_t padding;
    uint64_t reserved;
};

/* The kernel wakes a reader for each inode that it prunes, which adds half
 * to the cost. So a thread that reads a FORGET meanwhile pauses, and the
 * following ones arrive in a batch. */
constexpr int FORGET_PAUSE_NS = 1000000;
static atomic_uint n_pruning TRANSIENT;

/* A libfuse thread serves each request before it reads the next. */
static thread_local bool must_kill_suidgid;
static thread_local struct {
    uint64_t unique; /* 0: it has its reply, or needs none */
    uint32_t opcode;
    int64_t begin_ns; /* clock_mono_ns() */
} serving;

static_assert(INFLIGHT_LOCK_WAIT_SIZE ==
                  sizeof(struct fuse_in_header) + sizeof(struct fuse_lk_in),
              "a SETLKW fits");

/* By opcode. */
static const char *const names[] = {
    [FUSE_LOOKUP] = "lookup",
    [FUSE_GETATTR] = "getattr",
    [CHANNEL_STATX] = "statx",
    [FUSE_IOCTL] = "ioctl",
    [FUSE_SETATTR] = "setattr",
    [FUSE_READLINK] = "readlink",
    [FUSE_SYMLINK] = "symlink",
    [FUSE_MKNOD] = "mknod",
    [FUSE_MKDIR] = "mkdir",
    [FUSE_UNLINK] = "unlink",
    [FUSE_RMDIR] = "rmdir",
    [FUSE_RENAME] = "rename",
    [FUSE_RENAME2] = "rename",
    [FUSE_LINK] = "link",
    [FUSE_OPEN] = "open",
    [FUSE_READ] = "read",
    [FUSE_WRITE] = "write",
    [FUSE_STATFS] = "statfs",
    [FUSE_RELEASE] = "release",
    [FUSE_FSYNC] = "fsync",
    [FUSE_SETXATTR] = "setxattr",
    [FUSE_GETXATTR] = "getxattr",
    [FUSE_LISTXATTR] = "listxattr",
    [FUSE_REMOVEXATTR] = "removexattr",
    [FUSE_FLUSH] = "flush",
    [FUSE_OPENDIR] = "opendir",
    [FUSE_READDIR] = "readdir",
    [FUSE_READDIRPLUS] = "readdirplus",
    [FUSE_RELEASEDIR] = "releasedir",
    [FUSE_FSYNCDIR] = "fsyncdir",
    [FUSE_GETLK] = "getlk",
    [FUSE_SETLK] = "setlk",
    [FUSE_SETLKW] = "setlkw",
    [FUSE_CREATE] = "create",
    [OPCODE_TMPFILE] = "tmpfile",
    [FUSE_FALLOCATE] = "fallocate",
    [FUSE_LSEEK] = "lseek",
    [FUSE_COPY_FILE_RANGE] = "copy_file_range",
    [FUSE_SYNCFS] = "syncfs",
};

static void begin_request(const struct channel *channel,
                          const struct fuse_in_header *header)
{
    serving.unique = header->unique;
    serving.opcode = header->opcode;
    if (channel->requests != nullptr) {
        serving.begin_ns = clock_mono_ns();
    }
}

/* The reply to READ is the data, and the reply to WRITE has its size. */
static void count_load(struct channel *channel,
                       const struct iovec *iov,
                       int n_iov)
{
    const struct fuse_out_header *header = iov->iov_base;
    struct fuse_write_out written = { 0 };
    size_t n_read = 0;

    for (int i = 1; i < n_iov && serving.opcode == FUSE_READ; i++) {
        n_read += iov[i].iov_len;
    }
    if (serving.opcode == FUSE_WRITE && header->error == 0 && n_iov > 1 &&
        iov[1].iov_len == sizeof written) {
        memcpy(&written, iov[1].iov_base, sizeof written);
    }
    client_load_add(&channel->load, n_read, written.size);
}

/* Count the request to which this message replies. */
static void end_request(struct channel *channel,
                        const struct iovec *iov,
                        int n_iov)
{
    const struct fuse_out_header *header = iov->iov_base;
    const char *name = nullptr;

    if (header->unique != serving.unique) {
        return;
    }
    serving.unique = 0;
    count_load(channel, iov, n_iov);
    if (channel->requests == nullptr) {
        return;
    }
    if (serving.opcode < sizeof names / sizeof *names) {
        name = names[serving.opcode];
    }
    metric_table_add(channel->requests, name != nullptr ? name : "other",
                     header->error, clock_mono_ns() - serving.begin_ns);
}

/* The argument of a request, or NULL if it is too short. */
static const void *argument(const void *buf, size_t size, size_t wanted)
{
    return size >= sizeof(struct fuse_in_header) + wanted
               ? (const uint8_t *)buf + sizeof(struct fuse_in_header)
               : nullptr;
}

static void parse_init(struct channel *channel,
                       const void *buf,
                       size_t size,
                       uint64_t unique)
{
    /* Older kernels send a shorter fuse_init_in. */
    const struct fuse_init_in *init =
        argument(buf, size, offsetof(struct fuse_init_in, flags2));

    channel->init_unique = unique;
    channel->init_size = MIN(size, sizeof channel->init);
    memcpy(channel->init, buf, channel->init_size);
    channel->minor = init != nullptr ? init->minor : 0;
    channel->kills_priv =
        init != nullptr && (init->flags & FUSE_HANDLE_KILLPRIV_V2) != 0;
    init = argument(buf, size, sizeof *init);
    channel->maps_direct = init != nullptr && (init->flags2 & MAPS_DIRECT) != 0;
    channel->expires_entries =
        init != nullptr && (init->flags2 & EXPIRES_ENTRIES) != 0;
    channel->allows_idmap = channel->allows_idmap && init != nullptr &&
                            (init->flags2 & ALLOWS_IDMAP) != 0;
    channel->has_syncfs = channel->wants_syncfs && init != nullptr &&
                          (init->flags2 & CHANNEL_HAS_SYNCFS) != 0;
}

void channel_repeat_init(struct channel *channel,
                         const void *request,
                         size_t size)
{
    const struct fuse_in_header *header = request;

    assert(size >= sizeof *header);
    channel->is_inherited = true;
    parse_init(channel, request, size, header->unique);
}

static bool wants_kill(uint32_t opcode, const void *buf, size_t size)
{
    const struct fuse_write_in *write;
    const struct fuse_setattr_in *setattr;
    const struct fuse_open_in *open;

    switch (opcode) {
    case FUSE_WRITE:
        write = argument(buf, size, sizeof *write);
        return write != nullptr &&
               (write->write_flags & FUSE_WRITE_KILL_SUIDGID) != 0;
    case FUSE_SETATTR:
        setattr = argument(buf, size, sizeof *setattr);
        return setattr != nullptr && (setattr->valid & FATTR_KILL_SUIDGID) != 0;
    case FUSE_OPEN:
        open = argument(buf, size, sizeof *open);
        return open != nullptr &&
               (open->open_flags & FUSE_OPEN_KILL_SUIDGID) != 0;
    default:
        return false;
    }
}

static int send_header(int fd, uint64_t unique, int error)
{
    const struct fuse_out_header header = { .len = sizeof header,
                                            .error = error,
                                            .unique = unique };

    return write(fd, &header, sizeof header) >= 0 ? 0 : -errno;
}

/* It fails if the request has ended meanwhile. */
void channel_reply(int fd, uint64_t unique, int rc)
{
    (void)send_header(fd, unique, rc);
}

/* The kernel looks up the request for a reply to its INTERRUPT, whether or not
 * it has sent one, and does not end it (fuse_dev_do_write() in fs/fuse/dev.c).
 */
bool channel_is_awaited(int fd, uint64_t unique)
{
    return send_header(fd, unique | INTERRUPT_BIT, -EAGAIN) != -ENOENT;
}

int channel_resend(int fd)
{
    return send_header(fd, 0, NOTIFY_RESEND);
}

/* The kernel locks the inode, and then finds that it is no directory
 * (fuse_reverse_inval_entry()). libfuse would log that as an error. */
void channel_await_inode_lock(int fd, uint64_t node)
{
    struct {
        struct fuse_out_header header;
        struct fuse_notify_inval_entry_out entry;
        char name[8];
    } message = {
        .header = { .len = sizeof message, .error = FUSE_NOTIFY_INVAL_ENTRY },
        .entry = { .parent = node, .namelen = sizeof message.name - 1 },
        .name = "nothing",
    };
    ssize_t n = write(fd, &message, sizeof message);

    (void)n;
}

/* The kernel raises the size before it copies the data (fuse_notify_store()).
 * The copy is made to fail, because the last byte may be about to change. */
void channel_raise_size(int fd, uint64_t node, uint64_t size)
{
    struct {
        struct fuse_out_header header;
        struct fuse_notify_store_out store;
    } message = {
        .header = { .len = sizeof message + 1, .error = FUSE_NOTIFY_STORE },
        .store = { .nodeid = node, .offset = size - 1, .size = 1 },
    };
    const struct iovec parts[] = { { &message, sizeof message },
                                   { nullptr, 1 } };
    ssize_t n = writev(fd, parts, 2);

    (void)n;
}

int channel_prune(int fd, const uint64_t *nodes, size_t n)
{
    struct prune_message message = {
        .header = { .len = (uint32_t)(sizeof message + n * sizeof *nodes),
                    .error = NOTIFY_PRUNE },
        .count = (uint32_t)n,
    };
    const struct iovec parts[] = { { &message, sizeof message },
                                   { (void *)(uintptr_t)nodes,
                                     n * sizeof *nodes } };
    int rc;

    n_pruning += n > 1;
    rc = writev(fd, parts, 2) >= 0 ? 0 : -errno;
    n_pruning -= n > 1;
    return rc;
}

/* The node that a request concerns besides that of its header, or 0. */
static uint64_t second_node(uint32_t opcode, const void *buf, size_t size)
{
    const struct fuse_rename_in *rename;
    const struct fuse_link_in *link;
    const struct fuse_copy_file_range_in *copy;

    switch (opcode) {
    case FUSE_RENAME:
    case FUSE_RENAME2: /* its arguments have the same prefix */
        rename = argument(buf, size, sizeof *rename);
        return rename != nullptr ? rename->newdir : 0;
    case FUSE_LINK:
        link = argument(buf, size, sizeof *link);
        return link != nullptr ? link->oldnodeid : 0;
    case FUSE_COPY_FILE_RANGE:
        copy = argument(buf, size, sizeof *copy);
        return copy != nullptr ? copy->nodeid_out : 0;
    default:
        return 0;
    }
}

/* An INTERRUPT may overtake its request, which another thread has just read.
 * EAGAIN makes the kernel send it again if the request is still open. */
static void note_interrupt(const struct channel *channel,
                           int fd,
                           const struct fuse_in_header *header,
                           size_t size)
{
    const struct fuse_interrupt_in *in = argument(header, size, sizeof *in);

    if (in != nullptr && !inflight_interrupt(channel->inflight, in->unique)) {
        (void)sched_yield();
        channel_reply(fd, header->unique, -EAGAIN);
    }
}

static bool is_change(const struct fuse_in_header *header, size_t size)
{
    const struct fuse_open_in *open = argument(header, size, sizeof *open);

    switch (header->opcode) {
    case FUSE_OPEN:
        return open != nullptr &&
               (open->flags & (O_ACCMODE | O_TRUNC)) != O_RDONLY;
    case FUSE_SETATTR:
    case FUSE_SYMLINK:
    case FUSE_MKNOD:
    case FUSE_MKDIR:
    case FUSE_UNLINK:
    case FUSE_RMDIR:
    case FUSE_RENAME:
    case FUSE_RENAME2:
    case FUSE_LINK:
    case FUSE_SETXATTR:
    case FUSE_REMOVEXATTR:
    case FUSE_CREATE:
    case OPCODE_TMPFILE:
    case FUSE_WRITE:
    case FUSE_FALLOCATE:
    case FUSE_COPY_FILE_RANGE:
        return true;
    default:
        return false;
    }
}

/* The kernel has the reply. */
static void forget_request(const struct channel *channel, uint64_t unique)
{
    writebacks_remove(channel->writebacks, unique);
    intake_end(channel->intake, unique);
}

/* Its pages would be lost if it ended with the thread that has sent it. */
static bool is_writeback(const struct fuse_in_header *header, size_t size)
{
    const struct fuse_write_in *write = (const void *)(header + 1);

    return header->opcode == FUSE_WRITE &&
           size >= sizeof *header + sizeof *write &&
           (write->write_flags & FUSE_WRITE_CACHE) != 0;
}

static bool has_no_reply(const struct fuse_in_header *header)
{
    return header->opcode == FUSE_INTERRUPT || header->opcode == FUSE_FORGET ||
           header->opcode == FUSE_BATCH_FORGET ||
           header->opcode == FUSE_NOTIFY_REPLY;
}

/* Enter the request in the table. Returns whether libfuse is to serve it. */
static bool track(const struct channel *channel,
                  int fd,
                  struct fuse_in_header *header,
                  size_t size)
{
    struct inflight_request request = {
        .unique = header->unique,
        .opcode = header->opcode,
        .tid = is_writeback(header, size) ? 0 : header->pid,
        .nodes = { header->nodeid, second_node(header->opcode, header, size) },
        .is_change = is_change(header, size),
        .is_writeback = is_writeback(header, size),
    };
    int rc;

    if (header->opcode == FUSE_INTERRUPT) {
        note_interrupt(channel, fd, header, size);
        return false;
    }
    if (header->opcode == FUSE_FORGET || header->opcode == FUSE_BATCH_FORGET) {
        if (n_pruning > 0) {
            (void)nanosleep(&(struct timespec){ .tv_nsec = FORGET_PAUSE_NS },
                            nullptr);
        }
        return true; /* they get no reply */
    }
    rc = writebacks_add(channel->writebacks, header, request.is_change);
    if (echo_reply_intercept(header)) {
        forget_request(channel, header->unique);
        return false;
    }
    if (header->opcode == FUSE_SETLKW) {
        memcpy(request.lock_wait, header, MIN(size, sizeof request.lock_wait));
    }
    rc = channel->refuses_changes && request.is_change ? -EROFS : rc;
    rc = rc != 0 ? rc : kept_entry_take_refusal(header);
    for (size_t i = 0; rc == 0 && channel->admit != nullptr && i < 2; i++) {
        rc = channel->admit(channel->admit_context, header, request.nodes[i]);
    }
    rc = rc != 0 ? rc : inflight_add(channel->inflight, &request);
    if (rc != 0) {
        channel_reply(fd, header->unique, rc);
        forget_request(channel, header->unique);
    }
    return rc == 0;
}

/* FUSE_SETXATTR_EXT is negotiated together with ALLOWS_IDMAP, perhaps by an
 * earlier process. So exactly the requests without IDs have the long form. */
static bool is_long_setxattr(const struct fuse_in_header *header, size_t size)
{
    return header->opcode == FUSE_SETXATTR && header->uid == UINT32_MAX &&
           argument(header, size, sizeof(struct fuse_setxattr_in)) != nullptr;
}

/* Take the kernel's decision on set-group-ID, and give the request the form
 * that libfuse knows. Returns its length. */
static ssize_t shorten_setxattr(struct fuse_in_header *header, size_t size)
{
    struct fuse_setxattr_in *in = (void *)(header + 1);
    size_t rest = size - sizeof *header - sizeof *in;

    must_kill_suidgid = (in->setxattr_flags & FUSE_SETXATTR_ACL_KILL_SGID) != 0;
    memmove((uint8_t *)in + FUSE_COMPAT_SETXATTR_IN_SIZE, in + 1, rest);
    header->len =
        (uint32_t)(sizeof *header + FUSE_COMPAT_SETXATTR_IN_SIZE + rest);
    return header->len;
}

/* Rewrite a SYNCFS as a request that libfuse knows. Returns its length. */
static ssize_t translate_syncfs(struct fuse_in_header *header, size_t capacity)
{
    header->opcode = FUSE_FSYNCDIR;
    header->len = sizeof *header + sizeof(struct fuse_fsync_in);
    assert(header->len <= capacity);
    memset(header + 1, 0, sizeof(struct fuse_fsync_in));
    return header->len;
}

ssize_t channel_read(struct channel *channel, int fd, void *buf, size_t size)
{
    struct fuse_in_header *header = buf;
    bool is_for_libfuse = false;
    ssize_t n = 0;

    while (!is_for_libfuse) {
        n = intake_read(channel->intake, fd, buf, size);
        if (n < (ssize_t)sizeof *header) {
            return n;
        }
        is_for_libfuse = (has_no_reply(header) ||
                          !sync_gate_intercept(channel->gate, header)) &&
                         track(channel, fd, buf, (size_t)n);
        if (channel->writebacks != nullptr) {
            intake_noted(channel->intake, header->unique);
        }
    }
    intake_admit(channel->intake, buf, size);
    if (header->opcode == FUSE_INIT) {
        parse_init(channel, buf, (size_t)n, header->unique);
    }
    begin_request(channel, header);
    if (channel_is_statx() && channel->serves_statx) {
        header->opcode = FUSE_GETATTR;
    }
    if (channel_is_tmpfile()) {
        header->opcode = FUSE_CREATE;
    }
    if (is_long_setxattr(header, (size_t)n)) {
        return shorten_setxattr(header, (size_t)n);
    }
    must_kill_suidgid =
        channel->kills_priv && wants_kill(header->opcode, buf, (size_t)n);
    return channel_is_syncfs() ? translate_syncfs(buf, size) : n;
}

static bool is_init_reply(const struct channel *channel,
                          const struct iovec *iov,
                          int n_iov)
{
    const struct fuse_out_header *header = iov[0].iov_base;

    return channel->init_unique != 0 && n_iov == 2 &&
           iov[0].iov_len == sizeof *header &&
           header->unique == channel->init_unique && header->error == 0 &&
           iov[1].iov_len >= offsetof(struct fuse_init_out, max_background);
}

static void add_capabilities(const struct channel *channel,
                             struct fuse_init_out *init)
{
    /* libfuse 3.14 accepts FUSE_CAP_PARALLEL_DIROPS, but does not pass it on.
     */
    init->flags |= FUSE_PARALLEL_DIROPS;
    if (channel->kills_priv) {
        init->flags |= FUSE_HANDLE_KILLPRIV_V2;
    }
    if (channel->maps_direct) {
        init->flags |= FUSE_INIT_EXT;
        init->flags2 |= MAPS_DIRECT;
    }
    if (channel->allows_idmap) {
        init->flags |= FUSE_INIT_EXT | FUSE_SETXATTR_EXT;
        init->flags2 |= ALLOWS_IDMAP;
    }
    if (channel->has_syncfs) {
        init->flags |= FUSE_INIT_EXT;
        init->flags2 |= CHANNEL_HAS_SYNCFS;
    }
}

static ssize_t reply_to_init(struct channel *channel, int fd, struct iovec *iov)
{
    struct fuse_init_out *init = iov[1].iov_base;
    ssize_t n;

    channel->init_unique = 0;
    channel->max_write = init->max_write;
    if (channel->is_inherited) {
        return 0;
    }
    add_capabilities(channel, init);
    n = writev(fd, iov, 2);
    if (n >= 0 && channel->ready != nullptr) {
        channel->ready(channel->context);
    }
    return n;
}

/* An ioctl may change the flags of chattr(1). */
static void prepare_sync(const struct channel *channel,
                         const struct inflight_request *request)
{
    if (request->is_change || request->opcode == FUSE_IOCTL) {
        sync_gate_cover(channel->gate,
                        request->opcode == FUSE_WRITE ||
                            request->opcode == FUSE_COPY_FILE_RANGE,
                        !request->is_writeback);
    } else if (request->opcode == FUSE_RELEASE) {
        sync_gate_note_release(channel->gate);
    }
}

ssize_t channel_writev(struct channel *channel,
                       int fd,
                       struct iovec *iov,
                       int n_iov)
{
    const struct fuse_out_header *header = iov[0].iov_base;
    struct inflight_request request;
    ssize_t n = 0;
    int error;

    if (iov[0].iov_len < sizeof *header || header->unique == 0) {
        return writev(fd, iov, n_iov); /* a notification */
    }
    channel->n_replying++;
    request = inflight_remove(channel->inflight, header->unique);
    if (!request.is_recalled || header->error != -EINTR ||
        intake_park(channel->intake, request.lock_wait,
                    sizeof request.lock_wait) != 0) {
        if (header->error == 0) {
            prepare_sync(channel, &request);
        }
        end_request(channel, iov, n_iov);
        n = is_init_reply(channel, iov, n_iov) ? reply_to_init(channel, fd, iov)
                                               : writev(fd, iov, n_iov);
        error = errno;
        forget_request(channel, header->unique);
        errno = error;
    }
    channel->n_replying--;
    return n;
}

/* The checks follow a request's way, so that none slips between them. */
bool channel_pause(struct channel *channel)
{
    bool is_quiet;

    if (writebacks_need_readers(channel->writebacks)) {
        intake_resume(channel->intake);
        return false;
    }
    is_quiet = intake_pause(channel->intake);
    return inflight_recall_waits(channel->inflight) == 1 && is_quiet &&
           channel->n_replying == 0 && !sync_gate_is_busy(channel->gate);
}

uint64_t channel_unique(void)
{
    return serving.unique;
}

bool channel_must_kill_suidgid(void)
{
    return must_kill_suidgid;
}

bool channel_is_statx(void)
{
    return serving.opcode == CHANNEL_STATX;
}

bool channel_is_tmpfile(void)
{
    return serving.opcode == OPCODE_TMPFILE;
}

bool channel_is_syncfs(void)
{
    return serving.opcode == FUSE_SYNCFS;
}
