/* What all operations share: the request that a thread serves, conversions,
 * notifications to the kernel, and the table of operations. */
#include "fusefs/ops/ops.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"
#include "fusefs/ops/caller.h"
#include "fusefs/ops/echo_gate.h"
#include "fusefs/ops/inflight.h"
#include "fusefs/ops/shrink.h"
#include "fusefs/ops/writebacks.h"

#include "client/api/fs_known.h"

/* How many of a caller's supplementary groups are considered. */
constexpr int GROUPS_MAX = 1024;

/* Read-ahead and asynchronous direct I/O requests in flight. */
constexpr unsigned BACKGROUND_MAX = 64;

/* Longer than a write waits for the leases of a dead mount. */
constexpr int WRITEBACK_STALL_MS = 20000;

constexpr unsigned READAHEAD_MAX = 1u << 20;

/* ---------------------------------------------------------------- requests */

/* The request that the thread serves, for ops_is_interrupted(). */
static thread_local struct {
    struct inflight *inflight; /* borrowed; NULL: no request */
    const void *req;           /* only compared: it may have been freed */
    bool is_lock_wait;
    int64_t deadline_ms; /* see ops_set_deadline() */
    uint64_t aliased[2]; /* the inodes of its aliases, or 0 */
} current;

static int invalidate_attr(void *context, uint64_t ino);

struct ops_context *ops_context(fuse_req_t req)
{
    return fuse_req_userdata(req);
}

struct client *ops_begin(fuse_req_t req)
{
    struct ops_context *context = ops_context(req);

    inflight_enter(context->channel.inflight, req);
    writebacks_await(context->channel.writebacks);
    current.inflight = context->channel.inflight;
    current.req = req;
    current.is_lock_wait = false;
    return context->client;
}

void ops_leave(void)
{
    current.inflight = nullptr;
}

fuse_req_t ops_end(fuse_req_t req)
{
    for (size_t i = 0; i < 2 && current.aliased[i] != 0; i++) {
        (void)invalidate_attr(ops_context(req), current.aliased[i]);
        current.aliased[i] = 0;
    }
    ops_leave();
    return req;
}

void ops_set_deadline(int64_t deadline_ms)
{
    current.deadline_ms = deadline_ms;
}

bool ops_is_interrupted(void)
{
    if (current.deadline_ms != 0 && clock_mono_ms() >= current.deadline_ms) {
        return true;
    }
    return current.is_lock_wait
               ? inflight_is_signaled(current.inflight, current.req)
               : inflight_is_cancelled(current.inflight, current.req);
}

struct fs_caller ops_identify(struct fs_caller caller)
{
    if (caller.uid == FS_UNKNOWN_ID) {
        (void)caller_ids((uint32_t)caller.pid, &caller.uid, &caller.gid);
    }
    return caller;
}

/* fs_caller.is_in_group. fuse_req_getgroups() fails for a process in another
 * PID namespace. */
static bool is_in_group(void *req, gid_t gid)
{
    gid_t groups[GROUPS_MAX];
    int n = fuse_req_getgroups(req, GROUPS_MAX, groups);

    for (int i = 0; i < n && i < GROUPS_MAX; i++) {
        if (groups[i] == gid) {
            return true;
        }
    }
    return false;
}

/* fs_caller.bind_thread */
static void bind_thread(void *req)
{
    if (req != nullptr) {
        (void)ops_begin(req);
    } else {
        ops_leave();
    }
}

static void bind_lock_wait(void *req)
{
    bind_thread(req);
    current.is_lock_wait = true;
}

struct fs_caller ops_begin_caller(fuse_req_t req)
{
    const struct fuse_ctx *ctx = fuse_req_ctx(req);

    return (struct fs_caller){ .client = ops_begin(req),
                               .uid = ctx->uid,
                               .gid = ctx->gid,
                               .pid = ctx->pid,
                               .umask = ctx->umask,
                               .keeps_setid = !channel_must_kill_suidgid(),
                               .identify = ops_identify,
                               .is_in_group = is_in_group,
                               .bind_thread = bind_thread,
                               .context = req };
}

struct fs_caller ops_begin_lock_wait(fuse_req_t req)
{
    struct fs_caller caller = ops_begin_caller(req);

    current.is_lock_wait = true;
    caller.bind_thread = bind_lock_wait;
    return caller;
}

int ops_errno(int rc)
{
    switch (rc) {
    case -EHOSTUNREACH:
        return -ETIMEDOUT;
    case -EBADMSG:
    case -EPROTO:
    case -EAGAIN:
        return -EIO;
    case -ECANCELED:
        return -EINTR;
    default:
        return rc;
    }
}

void ops_reply_error(fuse_req_t req, int rc)
{
    rc = ops_errno(rc);
    if (rc != 0 && rc != -ESTALE && rc != -ENODATA && rc != -ENOENT) {
        fs_cache_note_failure(ops_context(req)->client,
                              (uint32_t)fuse_req_ctx(req)->pid);
    }
    (void)fuse_reply_err(ops_end(req), -rc);
}

bool ops_reply_open(fuse_req_t req,
                    struct fs_handle handle,
                    const struct fuse_entry_param *entry,
                    struct fuse_file_info *fi)
{
    struct client *client = ops_context(req)->client;
    int rc = handles_add(client, handle, &fi->fh);

    if (rc != 0) {
        ops_reply_error(req, rc);
        return false;
    }
    rc = entry != nullptr ? fuse_reply_create(ops_end(req), entry, fi)
                          : fuse_reply_open(ops_end(req), fi);
    if (rc != 0) {
        (void)handles_remove(client, fi->fh);
    }
    return rc == 0;
}

/* ------------------------------------------------------------- conversions */

uint64_t ops_ino(const struct client *client, fuse_ino_t node)
{
    uint64_t ino;

    if (!alias_is(node)) {
        return node == FUSE_ROOT_ID ? fs_root(client) : node;
    }
    ino = alias_ino(node);
    if (ino != current.aliased[0]) {
        current.aliased[1] = current.aliased[0];
        current.aliased[0] = ino;
    }
    return ino;
}

fuse_ino_t ops_node(const struct client *client, uint64_t ino)
{
    return ino == fs_root(client) ? FUSE_ROOT_ID : ino;
}

double ops_seconds(int64_t ms)
{
    return (double)ms / 1000;
}

struct fuse_entry_param ops_entry(const struct client *client,
                                  const struct fs_entry *entry)
{
    return (struct fuse_entry_param){
        .ino = ops_node(client, entry->ino),
        .generation = entry->generation,
        .attr = entry->attr.stat,
        .attr_timeout = ops_seconds(echo_gate_cache_ms(&entry->attr)),
        .entry_timeout = ops_seconds(entry->cache_ms),
    };
}

/* ----------------------------------------------------------- notifications */

static int invalidate_attr(void *context, uint64_t ino)
{
    const struct ops_context *ops = context;

    /* A negative offset stands for no pages. */
    return fuse_lowlevel_notify_inval_inode(ops->session,
                                            ops_node(ops->client, ino), -1, 0);
}

static void invalidate_data(void *context,
                            uint64_t ino,
                            uint64_t offset,
                            uint64_t length)
{
    const struct ops_context *ops = context;

    (void)fuse_lowlevel_notify_inval_inode(
        ops->session, ops_node(ops->client, ino), (off_t)offset, (off_t)length);
}

/* The store leaves an empty page, which is charged to this process's control
 * group. If a mapping changed that page, reclaim under version 1 of control
 * groups could make this process wait for its own write-back. */
static void raise_size(void *context, uint64_t ino, uint64_t size)
{
    const struct ops_context *ops = context;

    if (invalidate_attr(context, ino) == 0 && size > 0) {
        channel_raise_size(fuse_session_fd(ops->session),
                           ops_node(ops->client, ino), size);
        invalidate_data(context, ino, size - 1, 1);
    }
}

static int prune(void *context, const uint64_t *inos, size_t n)
{
    const struct ops_context *ops = context;
    uint64_t *nodes = calloc(n, sizeof *nodes);
    int rc;

    if (nodes == nullptr) {
        return -ENOMEM;
    }
    for (size_t i = 0; i < n; i++) {
        nodes[i] = ops_node(ops->client, inos[i]);
    }
    rc = channel_prune(fuse_session_fd(ops->session), nodes, n);
    free(nodes);
    return rc;
}

int ops_attach_cache(struct ops_context *context, dev_t device)
{
    const struct fs_cache_hooks hooks = { .invalidate_attr = invalidate_attr,
                                          .invalidate_data = invalidate_data,
                                          .raise_size = raise_size,
                                          .lower_size = shrink_kernel_size,
                                          .prune = prune,
                                          .context = context,
                                          .device = device };

    context->device = device;
    return fs_cache_attach(context->client, &hooks);
}

/* ---------------------------------------------------- INIT, and the table */

static void want(struct fuse_conn_info *conn, unsigned capability)
{
    conn->want |= conn->capable & capability;
}

static bool may_be_mapped(void *userdata, uint64_t node)
{
    const struct ops_context *context = userdata;

    return fs_cache_may_be_mapped(
        context->client, node != 0 ? ops_ino(context->client, node) : 0);
}

static void probe(void *userdata, uint64_t node)
{
    const struct ops_context *context = userdata;

    channel_await_inode_lock(fuse_session_fd(context->session), node);
}

static bool has_name(void *userdata,
                     uint64_t node,
                     uint64_t parent,
                     const char *name)
{
    struct client *client = ((const struct ops_context *)userdata)->client;
    struct fs_known known;

    return fs_known_get(client, ops_ino(client, node), &known) &&
           known.parent == ops_ino(client, parent) &&
           strcmp(known.name, name) == 0;
}

static bool has_ended(void *userdata)
{
    const struct ops_context *context = userdata;

    return fuse_session_exited(context->session) != 0;
}

int ops_order_writebacks(struct ops_context *context, int device)
{
    const struct writebacks_config config = {
        .intake = context->channel.intake,
        .inflight = context->channel.inflight,
        .device = device,
        .n_slots = BACKGROUND_MAX,
        .stall_ms = WRITEBACK_STALL_MS,
        .may_be_mapped = may_be_mapped,
        .probe = probe,
        .has_name = has_name,
        .has_ended = has_ended,
        .context = context,
    };
    int rc = writebacks_new(&config, &context->writebacks);

    context->channel.writebacks = context->writebacks;
    return rc;
}

static void ops_init(void *userdata, struct fuse_conn_info *conn)
{
    struct ops_context *context = userdata;

    context->checks_chattr = conn->proto_minor >= 34; /* Linux 5.14 */
    if (context->channel.serves_statx && conn->proto_minor < 39) {
        log_warn("btime has no effect, it needs Linux 6.6 or later");
    }
    if (!writebacks_are_late(conn->proto_minor)) {
        context->channel.writebacks = nullptr;
    }
    want(conn, FUSE_CAP_IOCTL_DIR);
    want(conn, FUSE_CAP_ASYNC_READ);
    want(conn, FUSE_CAP_ATOMIC_O_TRUNC);
    want(conn, FUSE_CAP_DONT_MASK);
    want(conn, FUSE_CAP_AUTO_INVAL_DATA);
    want(conn, FUSE_CAP_READDIRPLUS);
    conn->want &= ~(unsigned)FUSE_CAP_READDIRPLUS_AUTO; /* fs_dir.c decides */
    want(conn, FUSE_CAP_ASYNC_DIO);
    want(conn, FUSE_CAP_POSIX_ACL);
    want(conn, FUSE_CAP_CACHE_SYMLINKS);
    want(conn, FUSE_CAP_EXPORT_SUPPORT);
    /* The first version of this capability is vaguely specified. The channel
     * negotiates the second. */
    conn->want &= ~(unsigned)FUSE_CAP_HANDLE_KILLPRIV;
    conn->max_readahead = MAX(conn->max_readahead, READAHEAD_MAX);
    conn->max_background = BACKGROUND_MAX;
    conn->congestion_threshold = BACKGROUND_MAX * 3 / 4;
}

static void fsyncdir_or_syncfs(fuse_req_t req,
                               fuse_ino_t node,
                               int datasync,
                               struct fuse_file_info *fi)
{
    if (channel_is_syncfs()) {
        ops_syncfs(req);
    } else {
        ops_fsyncdir(req, node, datasync, fi);
    }
}

const struct fuse_lowlevel_ops ops_table = {
    .init = ops_init,
    .lookup = ops_lookup,
    .forget = ops_forget,
    .forget_multi = ops_forget_multi,
    .getattr = ops_getattr,
    .setattr = ops_setattr,
    .readlink = ops_readlink,
    .mknod = ops_mknod,
    .mkdir = ops_mkdir,
    .unlink = ops_unlink,
    .rmdir = ops_rmdir,
    .symlink = ops_symlink,
    .rename = ops_rename,
    .link = ops_link,
    .open = ops_open,
    .create = ops_create,
    .read = ops_read,
    .write = ops_write,
    .flush = ops_flush,
    .release = ops_release,
    .fsync = ops_fsync,
    .opendir = ops_opendir,
    .readdir = ops_readdir,
    .readdirplus = ops_readdirplus,
    .fsyncdir = fsyncdir_or_syncfs,
    .releasedir = ops_releasedir,
    .statfs = ops_statfs,
    .setxattr = ops_setxattr,
    .getxattr = ops_getxattr,
    .listxattr = ops_listxattr,
    .removexattr = ops_removexattr,
    .getlk = ops_getlk,
    .setlk = ops_setlk,
    .flock = ops_flock,
    .fallocate = ops_fallocate,
    .ioctl = ops_ioctl,
    .lseek = ops_lseek,
    .copy_file_range = ops_copy_file_range,
};
