#include "fusefs/ops/echo_reply.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <linux/fuse.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <poll.h>
#include <signal.h>
#include <stdatomic.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/mix64.h"
#include "common/thread/lock_guard.h"
#include "common/thread/process.h"
#include "fusefs/ops/echo_gate.h"
#include "fusefs/ops/inflight.h"

/* The kernel sends RELEASE without a pid, perhaps to the next process. */
constexpr uint64_t HANDLE = UINT64_MAX;

constexpr unsigned OPEN_NOFLUSH = 1u << 5; /* FOPEN_NOFLUSH of Linux 5.16 */

constexpr unsigned EXPIRE_ONLY = 1; /* FUSE_EXPIRE_ONLY of Linux 6.2 */

/* The number of the NOTIFY_REPLY after a probe. No request reaches it. */
constexpr uint64_t PROBE_UNIQUE = UINT64_C(1) << 62;

constexpr int PHANTOM_VALID_S = 86400;

/* The longest wait of a program for a call on its file, and the time that it
 * gets to start before the next one. */
constexpr int ADMIT_MS = 200;
constexpr int START_MS = 10;

constexpr unsigned PROGRAMS_MAX = 64;

constexpr int HELD_UP_MS = 10;

/* Results beside 0, which is an empty reply, and a negative errno. */
enum {
    REPLIED = 1,
    PASSED
};

static struct {
    struct ops_context *ops REBUILT; /* borrowed */
    _Atomic uint32_t pid SAVED_AS(pid);
    _Atomic uint64_t started SAVED_AS(started);
    _Atomic uint64_t new_directories[ECHO_NEW_MAX] HINT; /* by hash */
    _Atomic uint32_t listers[ECHO_NEW_MAX] HINT;
    _Atomic uint64_t last_listed HINT;
    _Atomic uint32_t last_lister HINT;
    _Atomic bool is_working HINT;
    _Atomic int64_t called_ms HINT;
    _Atomic int64_t listed_ms HINT;
    _Atomic int64_t lists_until_ms HINT;
    pthread_mutex_t lock;                       /* guards the rest */
    const struct echo_script *script TRANSIENT; /* borrowed, or NULL */
    uint32_t generation REBUILT; /* gives each call a new ECHO_DIRECTORY */
    bool is_looked_up[2] TRANSIENT;
    bool has_request TRANSIENT;
    int64_t active_ms
        TRANSIENT; /* when the call began, or last made a request */
    int64_t starts_until_ms[PROGRAMS_MAX] HINT; /* by hash of the inode */
} echo REBUILT = { .lock = PTHREAD_MUTEX_INITIALIZER };

/* The request that this thread has turned into a GETATTR. */
static thread_local struct {
    uint64_t unique;
    uint32_t opcode;
} deferred;

void echo_reply_init(struct ops_context *ops)
{
    echo.ops = ops;
    echo.generation = (uint32_t)clock_boot_ns();
}

void echo_reply_set_caller(pid_t pid, uint64_t started)
{
    echo.started = started;
    echo.pid = (uint32_t)pid;
}

/* A process cannot end while it waits for the reply to a request that has been
 * read. If /proc cannot be read, the process counts as the caller. */
bool echo_reply_has_caller(void)
{
    uint64_t expected = echo.started;
    pid_t pid = (pid_t)echo.pid;
    uint64_t started;
    int rc;

    if (pid == 0 || expected == 0) {
        return pid != 0;
    }
    rc = process_start_time(pid, &started);
    return rc == 0 ? started == expected : rc != -ESRCH && kill(pid, 0) == 0;
}

bool echo_reply_is_caller(uint32_t thread)
{
    return thread != 0 && thread == echo.pid;
}

bool echo_reply_is_held_up_in(uint64_t directory)
{
    LOCK_GUARD(&echo.lock);
    return echo.script != nullptr &&
           clock_mono_ms() >= echo.active_ms + HELD_UP_MS &&
           (echo.script->names[0].parent == directory ||
            echo.script->names[1].parent == directory);
}

void echo_reply_expect_lister(uint64_t directory)
{
    size_t index = directory % ECHO_NEW_MAX;

    echo.new_directories[index] = directory;
    echo.listers[index] = 0;
}

bool echo_reply_is_new(uint64_t directory)
{
    return echo.new_directories[directory % ECHO_NEW_MAX] == directory;
}

void echo_reply_end_new(uint64_t directory)
{
    (void)atomic_compare_exchange_strong(
        &echo.new_directories[directory % ECHO_NEW_MAX], &directory, 0);
}

uint32_t echo_reply_lister(uint64_t directory)
{
    size_t index = directory % ECHO_NEW_MAX;

    return echo.new_directories[index] == directory ? echo.listers[index] : 0;
}

uint64_t echo_reply_last_listed(int64_t *ret_ms)
{
    *ret_ms = echo.listed_ms;
    return echo.last_listed;
}

int64_t echo_reply_called_ms(uint32_t thread)
{
    return thread == echo.last_lister ? echo.called_ms : 0;
}

bool echo_reply_is_working(uint32_t thread)
{
    return thread == echo.last_lister && echo.is_working;
}

static void note_lister(const struct fuse_in_header *header)
{
    /* A thread of an outer pid namespace has no id here. */
    uint32_t thread = header->pid != 0 ? header->pid : UINT32_MAX;
    size_t index = header->nodeid % ECHO_NEW_MAX;

    if (header->opcode == FUSE_OPENDIR &&
        echo.new_directories[index] == header->nodeid &&
        atomic_exchange(&echo.listers[index], thread) == 0) {
        echo.last_listed = header->nodeid;
        echo.last_lister = thread;
        echo.is_working = false;
        echo.lists_until_ms = clock_mono_ms() + ECHO_NEW_MS;
    }
    if (thread != echo.last_lister || echo.is_working) {
        return;
    }
    echo.called_ms = clock_mono_ms();
    if (header->opcode == FUSE_OPEN || header->opcode == FUSE_CREATE) {
        echo.is_working = true;
    } else if (header->opcode == FUSE_OPENDIR &&
               clock_mono_ms() < echo.lists_until_ms) {
        echo.listed_ms = clock_mono_ms();
    }
}

static bool try_admit(uint64_t ino)
{
    LOCK_GUARD(&echo.lock);
    echo.starts_until_ms[mix64(ino) % PROGRAMS_MAX] =
        clock_mono_ms() + START_MS;
    return echo.script == nullptr || echo.script->written != ino;
}

void echo_reply_admit_program(uint64_t ino)
{
    for (int i = 0; echo.pid != 0 && i < ADMIT_MS && !try_admit(ino); i++) {
        (void)poll(nullptr, 0, 1);
    }
}

void echo_reply_begin(const struct echo_script *script)
{
    int64_t wait_ms;

    (void)pthread_mutex_lock(&echo.lock);
    echo.script = script;
    echo.generation++;
    echo.active_ms = clock_mono_ms();
    echo.is_looked_up[0] = echo.is_looked_up[1] = echo.has_request = false;
    wait_ms = echo.starts_until_ms[mix64(script->written) % PROGRAMS_MAX] -
              clock_mono_ms();
    (void)pthread_mutex_unlock(&echo.lock);
    if (script->written != 0 && wait_ms > 0) {
        (void)poll(nullptr, 0, (int)wait_ms);
    }
}

bool echo_reply_end(void)
{
    LOCK_GUARD(&echo.lock);
    echo.script = nullptr;
    return echo.has_request;
}

/* ----------------------------------------------------------------- messages */

static bool is_phantom(uint64_t node)
{
    return node >= ECHO_HIDDEN;
}

static uint64_t node_of(uint64_t ino)
{
    return ops_node(echo.ops->client, ino);
}

static int send_message(uint64_t unique, int code, void *body, size_t size)
{
    struct fuse_out_header header = { (uint32_t)(sizeof header + size), code,
                                      unique };
    const struct iovec parts[] = { { &header, sizeof header }, { body, size } };

    return writev(fuse_session_fd(echo.ops->session), parts, 2) >= 0 ? 0
                                                                     : -errno;
}

static int reply(const struct fuse_in_header *header, void *body, size_t size)
{
    (void)send_message(header->unique, 0, body, size);
    return REPLIED;
}

/* This retrieves no bytes. An invalidation would make the kernel discard the
 * attributes that other programs are waiting for. */
bool echo_reply_probe(uint64_t ino)
{
    struct fuse_notify_retrieve_out body = { .notify_unique = PROBE_UNIQUE,
                                             .nodeid = node_of(ino) };

    return send_message(0, FUSE_NOTIFY_RETRIEVE, &body, sizeof body) != -ENOENT;
}

/* An fs_known_probe. It only ends the cache time of an entry that exists. */
static bool has_entry(uint64_t parent, const char *name)
{
    struct {
        uint64_t parent;
        uint32_t length;
        uint32_t flags;
        char name[NAME_MAX + 1];
    } body = { node_of(parent), (uint32_t)strlen(name), EXPIRE_ONLY, "" };

    assert(body.length <= NAME_MAX);
    memcpy(body.name, name, body.length);
    return send_message(0, FUSE_NOTIFY_INVAL_ENTRY, &body,
                        sizeof(struct fuse_notify_inval_entry_out) +
                            body.length + 1) != -ENOENT;
}

bool echo_reply_lacks_entry(uint64_t ino)
{
    return echo.ops->channel.expires_entries &&
           !fs_known_confirm_name(echo.ops->client, ino, has_entry);
}

static struct fuse_entry_out phantom_entry(uint64_t node)
{
    return (struct fuse_entry_out){
        .nodeid = node,
        .generation = node == ECHO_DIRECTORY ? echo.generation : 0,
        .attr_valid = PHANTOM_VALID_S,
        .attr = { .ino = node,
                  .mode = S_IRWXU | (node == ECHO_FILE ? S_IFREG : S_IFDIR),
                  .nlink = 1,
                  .uid = geteuid(),
                  .gid = getegid() },
    };
}

static struct fuse_attr directory_attr(const struct stat *stat)
{
    return (struct fuse_attr){
        .ino = stat->st_ino,
        .size = (uint64_t)stat->st_size,
        .blocks = (uint64_t)stat->st_blocks,
        .atime = (uint64_t)stat->st_atim.tv_sec,
        .mtime = (uint64_t)stat->st_mtim.tv_sec,
        .ctime = (uint64_t)stat->st_ctim.tv_sec,
        .atimensec = (uint32_t)stat->st_atim.tv_nsec,
        .mtimensec = (uint32_t)stat->st_mtim.tv_nsec,
        .ctimensec = (uint32_t)stat->st_ctim.tv_nsec,
        .mode = stat->st_mode,
        .nlink = (uint32_t)stat->st_nlink,
        .uid = stat->st_uid,
        .gid = stat->st_gid,
        .blksize = (uint32_t)stat->st_blksize,
    };
}

/* --------------------------------------------------------------- attributes */

/* The kernel cuts a file's pages to the size in a reply, so that must be exact.
 * It also prefers this reply to that of a program's earlier GETATTR, and checks
 * that program's permissions with it. Fresh attributes can be cached, which
 * saves requests. */
static bool can_use_last_attr(uint64_t node, const struct fs_known *known)
{
    return S_ISDIR(known->stat.st_mode) && known->has_stat &&
           !known->is_fresh &&
           !inflight_has(echo.ops->channel.inflight, FUSE_GETATTR, node);
}

static int defer(struct fuse_in_header *header, uint64_t node)
{
    deferred.unique = header->unique;
    deferred.opcode = header->opcode;
    header->opcode = FUSE_GETATTR;
    header->nodeid = node;
    memset(header + 1, 0, sizeof(struct fuse_getattr_in));
    return PASSED;
}

bool echo_reply_serve(fuse_req_t req, uint64_t ino)
{
    struct client *client = ops_context(req)->client;
    struct fuse_entry_param entry = { .ino = ops_node(client, ino) };
    struct fs_known known = { .parent = 0 };
    bool is_lookup = deferred.opcode == FUSE_LOOKUP;
    struct fs_attr attr;
    int rc;

    if (deferred.unique == 0 || deferred.unique != channel_unique()) {
        return false;
    }
    rc = fs_known_get(client, ino, &known) ? fs_getattr(client, ino, &attr)
                                           : -ENOENT;
    known.stat.st_nlink = 0; /* for an inode that has been freed */
    entry.attr = rc == 0 ? attr.stat : known.stat;
    entry.generation = known.generation;
    if (rc == 0 && S_ISDIR(attr.stat.st_mode) &&
        deferred.opcode == FUSE_GETATTR) {
        entry.attr_timeout = ops_seconds(echo_gate_cache_ms(&attr));
    }
    if ((rc != 0 && rc != -ESTALE) ||
        (is_lookup && !fs_known_ref(client, ino))) {
        ops_reply_error(req, -ECHO_REFUSED);
    } else if (!is_lookup) {
        (void)fuse_reply_attr(ops_end(req), &entry.attr, entry.attr_timeout);
    } else if (fuse_reply_entry(ops_end(req), &entry) != 0) {
        fs_forget(client, ino, 1);
    }
    return true;
}

/* GETATTR and SETATTR have the same reply. */
static int reply_attr(struct fuse_in_header *header)
{
    struct client *client = echo.ops->client;
    struct fuse_attr_out out = { .attr_valid = 0 };
    struct fs_known known;

    if (is_phantom(header->nodeid)) {
        out.attr = phantom_entry(header->nodeid).attr;
        out.attr_valid = PHANTOM_VALID_S;
    } else if (alias_is(header->nodeid) ||
               !fs_known_get(client, ops_ino(client, header->nodeid), &known)) {
        return -ECHO_REFUSED;
    } else if (can_use_last_attr(header->nodeid, &known)) {
        out.attr = directory_attr(&known.stat);
    } else {
        return defer(header, header->nodeid);
    }
    return reply(header, &out, sizeof out);
}

/* The kernel checks the ACL of an inode that the caller does not own. Root
 * overrides EACCES. Another user gets an entry for this one check: the kernel
 * does not cache an ACL that was invalidated during its request. */
static int reply_acl(const struct fuse_in_header *header)
{
    const uint16_t all = htole16(ACL_READ | ACL_WRITE | ACL_EXECUTE);
    struct {
        struct posix_acl_xattr_header header;
        struct posix_acl_xattr_entry entries[2];
    } acl = { { htole32(POSIX_ACL_XATTR_VERSION) },
              { { htole16(ACL_USER), all, htole32(geteuid()) },
                { htole16(ACL_OTHER), 0, 0 } } };

    if (geteuid() == 0 || fuse_lowlevel_notify_inval_inode(
                              echo.ops->session, header->nodeid, -1, 0) != 0) {
        return -EACCES;
    }
    return reply(header, &acl, sizeof acl);
}

/* -------------------------------------------------------------------- names */

static int reply_known(struct fuse_in_header *header,
                       const struct echo_name *name,
                       bool is_in_place)
{
    const struct fs_known *from = name->moves_from;
    struct client *client = echo.ops->client;
    struct fuse_entry_out out = { .nodeid = name->ino };
    struct fs_known known;

    if (!fs_known_get(client, name->ino, &known)) {
        return -ECHO_REFUSED;
    }
    if (S_ISDIR(known.stat.st_mode) && !is_in_place) {
        if (from == nullptr || from->parent != known.parent ||
            from->has_name != known.has_name ||
            strcmp(from->name, known.name) != 0) {
            return -ECHO_REFUSED;
        }
        if (known.parent != name->parent) {
            fs_known_set_moving(client, name->ino, true);
        }
        if (name->parent != ECHO_HIDDEN) {
            fs_known_set_name(client, name->ino, name->parent, name->name);
        }
    }
    assert(name->attributes != ECHO_LAST || S_ISDIR(known.stat.st_mode));
    if (name->attributes == ECHO_PRESENT ||
        (name->attributes == ECHO_CHEAPEST &&
         !can_use_last_attr(name->ino, &known))) {
        return defer(header, name->ino);
    }
    if (!fs_known_ref(client, name->ino)) {
        return -ECHO_REFUSED;
    }
    out.generation = known.generation;
    out.attr = directory_attr(&known.stat);
    out.attr.nlink = MAX(out.attr.nlink, name->attributes == ECHO_LAST);
    if (send_message(header->unique, 0, &out, sizeof out) != 0) {
        fs_forget(client, name->ino, 1);
    }
    return REPLIED;
}

static int reply_name(struct fuse_in_header *header,
                      const struct echo_name *name)
{
    struct client *client = echo.ops->client;
    uint64_t occupant = fs_known_at(client, name->parent, name->name);
    struct fuse_entry_out out;

    if (name->checked_ms != 0 &&
        echo_gate_is_own_since(name->parent, name->name,
                               name->checked_ms - 1)) {
        return -ECHO_REFUSED;
    }
    if (occupant != 0 && occupant != name->ino) {
        if (occupant == name->displaces) {
            fs_known_drop_name(client, name->parent, name->name);
        } else if (echo_reply_probe(occupant)) {
            return -ECHO_REFUSED; /* E3 */
        }
    }
    if (name->ino == 0) {
        return -ENOENT;
    }
    if (!is_phantom(name->ino)) {
        return reply_known(header, name, occupant == name->ino);
    }
    out = phantom_entry(name->ino);
    return reply(header, &out, sizeof out);
}

static int reply_lookup(struct fuse_in_header *header)
{
    for (size_t i = 0; i < 2; i++) {
        const struct echo_name *name = &echo.script->names[i];

        if (node_of(name->parent) == header->nodeid &&
            strcmp(name->name, (const char *)(header + 1)) == 0) {
            echo.is_looked_up[i] = true;
            return reply_name(header, name);
        }
    }
    return -ECHO_REFUSED;
}

/* An entry from the kernel's cache may be any inode. After ESTALE, the kernel
 * repeats the call with lookups. */
static int reply_edit(const struct fuse_in_header *header,
                      const struct fuse_open_out *open)
{
    const struct echo_name *names = echo.script->names;
    bool is_rename = header->opcode == FUSE_RENAME;
    struct {
        struct fuse_entry_out entry;
        struct fuse_open_out open;
    } out = { phantom_entry(header->opcode == FUSE_MKDIR ? ECHO_DIRECTORY
                                                         : ECHO_FILE),
              *open };

    if (!echo.is_looked_up[0] || (is_rename && !echo.is_looked_up[1])) {
        return -ESTALE;
    }
    assert(is_rename || names[0].ino == 0 || is_phantom(names[0].ino)); /* E3 */
    if (is_rename && !is_phantom(names[0].ino) &&
        names[1].parent != ECHO_HIDDEN) {
        fs_known_set_name(echo.ops->client, names[0].ino, names[1].parent,
                          names[1].name);
    }
    if (is_rename || header->opcode == FUSE_UNLINK ||
        header->opcode == FUSE_RMDIR) {
        return 0;
    }
    return reply(header, &out,
                 header->opcode == FUSE_CREATE ? sizeof out : sizeof out.entry);
}

/* ----------------------------------------------------------------- requests */

static int follow_script(struct fuse_in_header *header)
{
    struct fuse_open_out open = { .fh = HANDLE,
                                  .open_flags =
                                      FOPEN_KEEP_CACHE | OPEN_NOFLUSH };
    const struct fuse_getxattr_in *getxattr = (const void *)(header + 1);

    LOCK_GUARD(&echo.lock);
    if (echo.script == nullptr) {
        return -ECHO_REFUSED;
    }
    echo.has_request = true;
    echo.active_ms = clock_mono_ms();
    switch (header->opcode) {
    case FUSE_LOOKUP:
        return echo.script->is_visit ? PASSED : reply_lookup(header);
    case FUSE_GETATTR:
        return echo.script->is_visit ? PASSED : reply_attr(header);
    case FUSE_SETATTR:
        return reply_attr(header);
    case FUSE_GETXATTR:
        return strcmp((const char *)(getxattr + 1),
                      "system.posix_acl_access") == 0
                   ? reply_acl(header)
                   : -EACCES;
    case FUSE_OPEN: /* a program may just have begun to write the file */
        return header->nodeid == echo.script->written &&
                       fs_known_is_written(echo.ops->client, header->nodeid)
                   ? -ECHO_REFUSED
                   : reply(header, &open, sizeof open);
    case FUSE_FLUSH:
    case FUSE_REMOVEXATTR:
        return 0;
    case FUSE_CREATE:
    case FUSE_MKNOD:
    case FUSE_MKDIR:
    case FUSE_UNLINK:
    case FUSE_RMDIR:
    case FUSE_RENAME:
        return reply_edit(header, &open);
    default:
        return -ECHO_REFUSED; /* E1 */
    }
}

static int decide(struct fuse_in_header *header)
{
    const struct fuse_release_in *release = (const void *)(header + 1);

    switch (header->opcode) {
    case FUSE_NOTIFY_REPLY:
        return REPLIED; /* it needs none */
    case FUSE_RELEASE:
        return release->fh == HANDLE ? 0 : PASSED;
    case FUSE_WRITE: /* the kernel's own work, in whichever process */
    case FUSE_SYNCFS:
    case FUSE_DESTROY:
        return PASSED;
    default:
        note_lister(header);
        break;
    }
    if (header->pid == echo.pid && echo_reply_has_caller()) {
        return follow_script(header);
    }
    return is_phantom(header->nodeid) ? -ESTALE : PASSED;
}

/* libfuse cancels threads that are reading, which must not leave a lock held.
 */
bool echo_reply_intercept(struct fuse_in_header *header)
{
    int cancel_state;
    int result;

    if (echo.ops == nullptr) {
        return false;
    }
    (void)pthread_setcancelstate(PTHREAD_CANCEL_DISABLE, &cancel_state);
    result = decide(header);
    if (result <= 0) {
        (void)send_message(header->unique, result, nullptr, 0);
    }
    (void)pthread_setcancelstate(cancel_state, nullptr);
    return result != PASSED;
}
