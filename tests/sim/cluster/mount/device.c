/* The queue of /dev/fuse, and the client's notifications. */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/mount/kernel.h"
#include "tests/sim/cluster/run/report.h"

/* These are newer than the header of Debian 12. */
constexpr unsigned FLAG2_DIRECT_IO_ALLOW_MMAP = 1u << 4;
constexpr unsigned FLAG2_HAS_SYNCFS = 1u << 12;
constexpr int NOTIFY_PRUNE = 9;

constexpr uint64_t INTERRUPT_BIT = 1;

/* After a longer stall, Linux may cache a reply for too long
 * (docs/consistency.md). */
constexpr int64_t STALL_NS = 200 * MILLISECOND;

int64_t request_until_ns(const struct request *request, uint64_t s, uint32_t ns)
{
    bool is_late = now_ns() - request->sent_ns > STALL_NS;

    return (is_late ? request->sent_ns : now_ns()) + (int64_t)s * SECOND + ns;
}

/* ----------------------------------------------------------------- requests */

static void end(struct kernel *kernel, struct request *request, int result)
{
    TAILQ_REMOVE(&kernel->requests, request, link);
    request->result = result;
    request->state = REQUEST_ENDED;
    thread_wake_all(&request->caller);
    if (request->is_posted) {
        knode_unref(request->held);
        free(request);
    }
}

static void enqueue(struct kernel *kernel, struct request *request)
{
    struct fuse_in_header *header = &request->header;

    kernel->last_unique += 2;
    header->unique = kernel->last_unique;
    header->len = sizeof *header;
    for (unsigned i = 0; i < REQUEST_PARTS; i++) {
        header->len += (uint32_t)request->in[i].iov_len;
    }
    request->state = REQUEST_QUEUED;
    request->sent_ns = now_ns();
    request->attr_version = kernel->attr_version;
    request->n_evictions = kernel->n_evictions;
    trace(TRACE_FILES, "FUSE request %" PRIu64 " opcode=%u node=%#" PRIx64,
          header->unique, header->opcode, header->nodeid);
    TAILQ_INSERT_TAIL(&kernel->requests, request, link);
    thread_wake_one(&kernel->readers);
}

int kernel_request(struct kernel *kernel, struct request *request)
{
    if (!kernel->is_connected) {
        return -ENOTCONN;
    }
    enqueue(kernel, request);
    if (request->alarm_ns != 0 &&
        !thread_wait(&request->caller, request->alarm_ns)) {
        request->is_interrupted = true;
        request->needs_interrupt = true;
        thread_wake_one(&kernel->readers);
    }
    while (request->state != REQUEST_ENDED) {
        (void)thread_wait(&request->caller, NEVER);
    }
    return request->result;
}

void kernel_post(struct knode *knode, uint32_t opcode, struct iovec in)
{
    struct request *request;

    if (!knode->kernel->is_connected) {
        return;
    }
    request = sim_alloc(sizeof *request + in.iov_len);
    memcpy(request + 1, in.iov_base, in.iov_len);
    request->header.opcode = opcode;
    request->header.nodeid = knode->id;
    request->in[0] = part(request + 1, in.iov_len);
    request->is_posted = true;
    request->held = opcode != FUSE_FORGET ? knode_ref(knode) : nullptr;
    enqueue(knode->kernel, request);
}

struct kernel *kernel_new(void)
{
    static const struct fuse_init_in init = {
        .major = FUSE_KERNEL_VERSION,
        .minor = 39,
        .flags = FUSE_ASYNC_READ | FUSE_POSIX_LOCKS | FUSE_ATOMIC_O_TRUNC |
                 FUSE_DONT_MASK | FUSE_FLOCK_LOCKS | FUSE_AUTO_INVAL_DATA |
                 FUSE_DO_READDIRPLUS | FUSE_PARALLEL_DIROPS | FUSE_POSIX_ACL |
                 FUSE_MAX_PAGES | FUSE_HANDLE_KILLPRIV_V2 | FUSE_INIT_EXT,
        .flags2 = FLAG2_DIRECT_IO_ALLOW_MMAP | FLAG2_HAS_SYNCFS,
    };
    struct kernel *kernel = sim_alloc(sizeof *kernel);

    TAILQ_INIT(&kernel->requests);
    kernel->is_connected = true;
    kernel->readahead_pages =
        (unsigned)choose_scale("kernel.readahead_pages", 1, REQUEST_PAGES);
    kernel->root = knode_new(kernel, FUSE_ROOT_ID, S_IFDIR);
    kernel_post(kernel->root, FUSE_INIT, PART(init));
    return kernel;
}

void kernel_disconnect(struct kernel *kernel)
{
    struct request *next;

    kernel->is_connected = false;
    for (struct request *r = TAILQ_FIRST(&kernel->requests); r != nullptr;
         r = next) {
        next = TAILQ_NEXT(r, link);
        end(kernel, r, -ENOTCONN);
    }
    thread_wake_all(&kernel->readers);
}

/* ------------------------------------------------------------------ reading */

static struct request *find_readable(const struct kernel *kernel)
{
    struct request *request;

    TAILQ_FOREACH (request, &kernel->requests, link) {
        if (request->state == REQUEST_QUEUED || request->needs_interrupt) {
            break;
        }
    }
    return request;
}

bool kernel_is_readable(const struct kernel *kernel)
{
    return find_readable(kernel) != nullptr;
}

static int read_interrupt(struct request *request, void *buffer)
{
    const struct fuse_interrupt_in in = { request->header.unique };
    const struct fuse_in_header header = { .len = sizeof header + sizeof in,
                                           .opcode = FUSE_INTERRUPT,
                                           .unique =
                                               in.unique | INTERRUPT_BIT };

    request->needs_interrupt = false;
    memcpy(mempcpy(buffer, &header, sizeof header), &in, sizeof in);
    return (int)header.len;
}

int kernel_read(struct kernel *kernel, void *buffer, size_t size)
{
    struct request *request = find_readable(kernel);

    if (request == nullptr) {
        return kernel->is_connected ? 0 : -ENODEV;
    }
    if (request->state == REQUEST_READ) {
        return read_interrupt(request, buffer);
    }
    assert(request->header.len <= size);
    size = request->header.len;
    buffer = mempcpy(buffer, &request->header, sizeof request->header);
    for (unsigned i = 0; i < REQUEST_PARTS && request->in[i].iov_len > 0; i++) {
        buffer =
            mempcpy(buffer, request->in[i].iov_base, request->in[i].iov_len);
    }
    request->state = REQUEST_READ;
    if (request->header.opcode == FUSE_FORGET) {
        end(kernel, request, 0);
    }
    return (int)size;
}

/* ------------------------------------------------------------------ writing */

/* The thread may be killed while it waits, so it holds no reference. */
static int invalidate(struct kernel *kernel,
                      const struct fuse_notify_inval_inode_out *out)
{
    struct knode *knode = knode_find(kernel, out->ino);

    trace(TRACE_FILES, "FUSE invalidation node=%#" PRIx64 " offset=%" PRId64,
          out->ino, out->off);
    if (knode == nullptr) {
        return -ENOENT;
    }
    knode_invalidate(knode, STALE_ALL);
    if (out->off < 0) {
        return 0;
    }
    knode_doom_pages(knode, (uint64_t)out->off,
                     out->len > 0 ? (uint64_t)(out->off + out->len)
                                  : UINT64_MAX);
    while (knode != nullptr && knode->n_doomed > 0) {
        (void)thread_wait(&kernel->unlocked, NEVER);
        knode = knode_find(kernel, out->ino);
    }
    return 0;
}

/* The client passes no readable data, so only the size changes. */
static int store(struct kernel *kernel, const struct fuse_notify_store_out *out)
{
    struct knode *knode = knode_find(kernel, out->nodeid);

    trace(TRACE_FILES, "FUSE store node=%#" PRIx64 " offset=%" PRIu64,
          out->nodeid, out->offset);
    if (knode != nullptr && out->offset + out->size > knode->attr.size) {
        knode->attr.size = out->offset + out->size;
        knode_invalidate(knode, STALE_SIZE);
    }
    return knode != nullptr ? -EFAULT : -ENOENT;
}

static int notify(struct kernel *kernel, int code, const struct iovec *body)
{
    const uint64_t *ids = body->iov_base;

    if (code == FUSE_NOTIFY_INVAL_INODE) {
        return invalidate(kernel, body->iov_base);
    }
    if (code ==
        FUSE_NOTIFY_INVAL_ENTRY) { /* a probe; no write-back is held here */
        return -ENOTDIR;
    }
    if (code != NOTIFY_PRUNE) { /* only a damaged ledger leads to a RESEND */
        sim_fail("unexpected FUSE notification", "code %d", code);
    }
    for (size_t i = 0; i < body->iov_len / sizeof *ids; i++) {
        struct knode *knode = knode_find(kernel, ids[i]);

        if (knode != nullptr) {
            dentries_prune(knode);
        }
    }
    return 0;
}

static int take_reply(struct kernel *kernel, const struct iovec *parts, int n)
{
    const struct fuse_out_header *header = parts[0].iov_base;
    struct request *request = TAILQ_FIRST(&kernel->requests);
    size_t size = 0;

    while (request != nullptr &&
           request->header.unique != (header->unique & ~INTERRUPT_BIT)) {
        request = TAILQ_NEXT(request, link);
    }
    if (request == nullptr || request->state != REQUEST_READ) {
        return -ENOENT;
    }
    if ((header->unique & INTERRUPT_BIT) != 0) {
        request->needs_interrupt =
            request->is_interrupted && header->error == -EAGAIN;
        thread_wake_one(&kernel->readers);
        return 0;
    }
    if (header->error > 0 || header->error <= -512 ||
        (!request->is_posted &&
         header->len > sizeof *header + request->out.iov_len)) {
        sim_fail("invalid FUSE reply", "opcode %u, error %d, %u bytes",
                 request->header.opcode, header->error, header->len);
    }
    for (int i = 1; i < n && request->out.iov_len > 0; i++) {
        memcpy((char *)request->out.iov_base + size, parts[i].iov_base,
               parts[i].iov_len);
        size += parts[i].iov_len;
    }
    trace(TRACE_FILES, "FUSE reply %" PRIu64 " error=%d size=%zu",
          header->unique, header->error, size);
    end(kernel, request, header->error != 0 ? header->error : (int)size);
    return 0;
}

int kernel_write(struct kernel *kernel, const struct iovec *parts, int n)
{
    const struct fuse_out_header *header = parts[0].iov_base;
    int rc = -ENOENT;

    if (kernel->is_connected && header->unique == 0 &&
        header->error == FUSE_NOTIFY_STORE) {
        rc = store(kernel, (const void *)(header + 1));
    } else if (kernel->is_connected) {
        rc = header->unique != 0 ? take_reply(kernel, parts, n)
                                 : notify(kernel, header->error, &parts[n - 1]);
    }
    return rc != 0 ? rc : (int)header->len;
}
