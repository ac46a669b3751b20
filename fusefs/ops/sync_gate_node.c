#include "fusefs/ops/sync_gate_node.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <unistd.h>

#include "common/thread/lock_guard.h"
#include "fusefs/ops/alias.h"
#include "fusefs/ops/intake.h"
#include "fusefs/ops/ops.h"
#include "fusefs/ops/sync_gate_call.h"

#include "client/api/fs_known.h"

/* The rest of a node id is from the token. The lowest bit is set in that of a
 * gate, and clear in that of its directory. */
constexpr uint64_t NODE_PREFIX = ALIAS_RESERVED;
constexpr uint64_t NODE_MASK = ALIAS_RESERVED_MASK;

/* Of the child's open files. The table of handles never reaches it. */
constexpr uint64_t HANDLE = UINT64_MAX - 1;

constexpr unsigned OPEN_NOFLUSH = 1u << 5; /* FOPEN_NOFLUSH of Linux 5.16 */
constexpr uint64_t VALID_S = UINT64_C(1) << 31;

static uint64_t directory_of(uint64_t token)
{
    return NODE_PREFIX | (token & ~NODE_MASK & ~UINT64_C(1));
}

/* An alias that is inherited from release 0.6.0 may have the prefix. */
static bool is_hidden(uint64_t node)
{
    return (node & NODE_MASK) == NODE_PREFIX && alias_ino(node) == 0;
}

static bool is_gate(uint64_t node)
{
    return is_hidden(node) && (node & 1) != 0;
}

/* Returns whether the kernel has taken the reply. */
static bool reply(const struct gate_nodes *nodes,
                  uint64_t unique,
                  int rc,
                  void *body,
                  size_t size)
{
    struct fuse_out_header header = { (uint32_t)(sizeof header + size), rc,
                                      unique };
    const struct iovec parts[] = { { &header, sizeof header }, { body, size } };
    bool ok = writev(fuse_session_fd(nodes->ops->session), parts, 2) >= 0;

    intake_end(nodes->ops->channel.intake, unique);
    return ok;
}

static void reply_code(const struct gate_nodes *nodes, uint64_t unique, int rc)
{
    (void)reply(nodes, unique, rc, nullptr, 0);
}

static void reply_open(const struct gate_nodes *nodes,
                       uint64_t unique,
                       uint32_t flags)
{
    struct fuse_open_out out = { .fh = HANDLE, .open_flags = flags };

    (void)reply(nodes, unique, 0, &out, sizeof out);
}

/* ------------------------------------------------------------- mapped files */

/* The kernel would drop the file's pages at a new mtime. But it discards
 * attributes that were invalidated while it waited for them. */
static void reply_mapped_entry(struct gate_nodes *nodes,
                               const struct fuse_in_header *header)
{
    struct client *client = nodes->ops->client;
    uint64_t node = strtoull((const char *)(header + 1), nullptr, 10);
    struct fuse_entry_out out = { .nodeid = node, .attr.mode = S_IFREG };
    struct fs_known known;

    if (node == 0 || node != nodes->offered || header->pid == 0 ||
        !fs_known_get(client, node, &known) ||
        fuse_lowlevel_notify_inval_inode(nodes->ops->session, node, -1, 0) !=
            0 ||
        !fs_known_ref(client, node)) {
        reply_code(nodes, header->unique, -ENOENT);
        return;
    }
    assert(S_ISREG(known.stat.st_mode));
    nodes->offered = 0;
    nodes->flushed = node;
    nodes->flusher = header->pid;
    out.generation = known.generation;
    out.attr.ino = known.stat.st_ino;
    out.attr.nlink = 1;
    if (!reply(nodes, header->unique, 0, &out, sizeof out)) {
        fs_forget(client, node, 1);
    }
}

/* Returns whether the request has its reply. */
static bool serve_mapped(struct gate_nodes *nodes,
                         const struct fuse_in_header *header)
{
    struct fuse_attr_out out = { .attr.mode = S_IFREG };

    if (header->opcode == FUSE_OPEN) {
        nodes->flushed = 0;
        reply_open(nodes, header->unique, FOPEN_KEEP_CACHE);
        return true;
    }
    if (header->opcode != FUSE_GETATTR ||
        fuse_lowlevel_notify_inval_inode(nodes->ops->session, header->nodeid,
                                         -1, 0) != 0) {
        return false;
    }
    (void)reply(nodes, header->unique, 0, &out, sizeof out);
    return true;
}

/* ------------------------------------------------------------- hidden nodes */

static struct fuse_attr hidden_attr(uint64_t node)
{
    return (struct fuse_attr){
        .ino = node,
        .size = GATE_SIZE(getpagesize()),
        .mode = is_gate(node) ? S_IFREG | S_IRUSR | S_IWUSR : S_IFDIR | S_IXUSR,
        .nlink = 1,
        .uid = geteuid(),
        .gid = getegid(),
    };
}

static void reply_entry(const struct gate_nodes *nodes,
                        uint64_t unique,
                        uint64_t node)
{
    struct fuse_entry_out out = { .nodeid = node,
                                  .entry_valid = VALID_S,
                                  .attr_valid = VALID_S,
                                  .attr = hidden_attr(node) };

    (void)reply(nodes, unique, 0, &out, sizeof out);
}

/* Steps 1 to 3 of the design. A short READ lowers the kernel's size. */
static void serve_arming(struct gate_nodes *nodes,
                         const struct fuse_in_header *header)
{
    const struct gate_message held = { .verb = GATE_WRITE_HELD };
    const struct fuse_read_in *read = (const void *)(header + 1);
    struct fuse_write_out written = { .size = GATE_WRITE_SIZE };
    uint64_t page = read->offset / (unsigned)getpagesize();
    bool is_read = header->opcode == FUSE_READ;

    if (!is_read && nodes->write == 0) {
        nodes->write = header->unique;
        (void)send(nodes->socket, &held, sizeof held,
                   MSG_NOSIGNAL | MSG_DONTWAIT);
    } else if (is_read && page == 0) {
        reply_code(nodes, header->unique, 0);
    } else if (is_read && page == 2 && nodes->write != 0 && nodes->read == 0) {
        nodes->read = header->unique;
        (void)reply(nodes, nodes->write, 0, &written, sizeof written);
        nodes->write = 0;
    } else if (is_read && page == 1 && nodes->n_middle_reads++ == 1 &&
               nodes->read != 0) {
        reply_code(nodes, nodes->read, -EIO);
        nodes->read = header->unique;
    } else {
        reply_code(nodes, header->unique, -EIO);
    }
}

/* No reply may be ENOSYS, which would hold for the whole filesystem. */
static void serve_hidden(struct gate_nodes *nodes,
                         const struct fuse_in_header *header)
{
    const struct fuse_open_in *open = (const void *)(header + 1);
    struct fuse_attr_out out = { .attr_valid = VALID_S,
                                 .attr = hidden_attr(header->nodeid) };

    switch (header->opcode) {
    case FUSE_LOOKUP:
        if (strcmp((const char *)(header + 1), GATE_FILE) == 0) {
            reply_entry(nodes, header->unique, header->nodeid | 1);
        } else {
            reply_mapped_entry(nodes, header);
        }
        break;
    case FUSE_GETATTR:
        (void)reply(nodes, header->unique, 0, &out, sizeof out);
        break;
    case FUSE_OPEN:
        reply_open(nodes, header->unique,
                   (open->flags & O_ACCMODE) != O_RDONLY ? OPEN_NOFLUSH : 0);
        break;
    case FUSE_READ:
    case FUSE_WRITE:
        if (nodes->socket >= 0 &&
            header->nodeid == (directory_of(nodes->token) | 1)) {
            serve_arming(nodes, header);
        } else {
            reply_code(nodes, header->unique, -EIO);
        }
        break;
    default:
        reply_code(nodes, header->unique,
                   header->opcode == FUSE_GETXATTR ? -ENODATA : -EACCES);
        break;
    }
}

/* ----------------------------------------------------------------- requests */

static bool names_directory(const struct gate_nodes *nodes,
                            const struct fuse_in_header *header)
{
    const char *name = (const char *)(header + 1);
    char own[GATE_NAME_SIZE];

    if (header->opcode != FUSE_LOOKUP || name[0] != '.' || nodes->token == 0) {
        return false;
    }
    (void)snprintf(own, sizeof own, GATE_DIRECTORY_FORMAT,
                   (unsigned long long)nodes->token);
    return strcmp(name, own) == 0;
}

/* The arguments of both requests begin with the handle. */
static bool closes_own_handle(const struct fuse_in_header *header)
{
    return (header->opcode == FUSE_FLUSH || header->opcode == FUSE_RELEASE) &&
           *(const uint64_t *)(header + 1) == HANDLE;
}

enum gate_request gate_nodes_intercept(struct gate_nodes *nodes,
                                       const struct fuse_in_header *header)
{
    LOCK_GUARD(&nodes->lock);
    if (header->opcode == FUSE_SETATTR && is_gate(header->nodeid)) {
        return header->nodeid == (directory_of(nodes->token) | 1)
                   ? GATE_REQUEST_VISIT
                   : GATE_REQUEST_OLD_VISIT;
    }
    if (closes_own_handle(header)) {
        reply_code(nodes, header->unique, 0);
    } else if (is_hidden(header->nodeid)) {
        serve_hidden(nodes, header);
    } else if (names_directory(nodes, header)) {
        reply_entry(nodes, header->unique, directory_of(nodes->token));
    } else if (nodes->flushed == 0 || header->nodeid != nodes->flushed ||
               header->pid != nodes->flusher || !serve_mapped(nodes, header)) {
        return GATE_REQUEST_OTHER;
    }
    return GATE_REQUEST_TAKEN;
}

void gate_nodes_init(struct gate_nodes *nodes, struct ops_context *ops)
{
    *nodes = (struct gate_nodes){ .ops = ops, .socket = -1 };
    (void)pthread_mutex_init(&nodes->lock, nullptr);
}

void gate_nodes_set_token(struct gate_nodes *nodes, uint64_t token)
{
    LOCK_GUARD(&nodes->lock);
    assert(token != 0 && nodes->socket < 0);
    nodes->token = token;
}

void gate_nodes_expect_arming(struct gate_nodes *nodes, int socket)
{
    LOCK_GUARD(&nodes->lock);
    assert(nodes->write == 0 && nodes->read == 0);
    nodes->socket = socket;
    nodes->n_middle_reads = 0;
}

void gate_nodes_release(struct gate_nodes *nodes)
{
    LOCK_GUARD(&nodes->lock);
    if (nodes->write != 0) {
        reply_code(nodes, nodes->write, -EIO);
    }
    if (nodes->read != 0) {
        reply_code(nodes, nodes->read, -EIO);
    }
    nodes->write = nodes->read = 0;
    nodes->socket = -1;
}

bool gate_nodes_are_busy(struct gate_nodes *nodes)
{
    LOCK_GUARD(&nodes->lock);
    return nodes->write != 0 || nodes->read != 0;
}

void gate_nodes_offer(struct gate_nodes *nodes, uint64_t node)
{
    LOCK_GUARD(&nodes->lock);
    nodes->offered = node;
    nodes->flushed = 0;
}
