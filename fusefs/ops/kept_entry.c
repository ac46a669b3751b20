#include "fusefs/ops/kept_entry.h"

#include <assert.h>
#include <errno.h>
#include <linux/fuse.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

#include "common/clock.h"
#include "common/hash_table.h"
#include "common/log.h"
#include "common/thread/lock_guard.h"
#include "fusefs/ops/caller.h"
#include "fusefs/ops/channel.h"
#include "fusefs/ops/inner_mounts.h"
#include "fusefs/ops/stat_child.h"

#include "client/api/fs_known.h"

/* A thread's next request belongs to the same call if it comes within this
 * time. One whose refusal is lost is served as usual. */
constexpr int STEP_MS = 1000;
constexpr unsigned REFUSALS_MAX = 256;

/* The kernel may drop a directory that it has failed to move so many times. */
constexpr unsigned FAILURES_MAX = 16;

/* ----------------------------------------------------------------- refusals */

struct refusal {
    uint32_t thread TRANSIENT; /* 0: none */
    int rc TRANSIENT;
    uint64_t node TRANSIENT;
    int64_t until_ms TRANSIENT;
};

static pthread_mutex_t refusals_lock = PTHREAD_MUTEX_INITIALIZER;
static struct refusal refusals[REFUSALS_MAX] TRANSIENT; /* by thread */
static _Atomic unsigned n_refusals TRANSIENT;

static void refuse_next(uint32_t thread, uint64_t node, int rc)
{
    struct refusal *refusal = &refusals[thread % REFUSALS_MAX];

    assert(thread != 0 && rc < 0);
    LOCK_GUARD(&refusals_lock);
    n_refusals += refusal->thread == 0;
    *refusal = (struct refusal){ thread, rc, node, clock_mono_ms() + STEP_MS };
}

/* The kernel checks the permissions before it does anything else with a name.
 */
static bool follows_lookup(uint32_t opcode)
{
    return opcode == FUSE_GETATTR || opcode == CHANNEL_STATX ||
           opcode == FUSE_READLINK || opcode == FUSE_SETATTR ||
           opcode == FUSE_GETXATTR || opcode == FUSE_LISTXATTR;
}

int kept_entry_take_refusal(const struct fuse_in_header *header)
{
    struct refusal *refusal = &refusals[header->pid % REFUSALS_MAX];

    if (n_refusals == 0 || header->pid == 0) {
        return 0;
    }
    LOCK_GUARD(&refusals_lock);
    if (refusal->thread != header->pid) {
        return 0;
    }
    refusal->thread = 0;
    n_refusals--;
    return refusal->node == header->nodeid && follows_lookup(header->opcode) &&
                   clock_mono_ms() < refusal->until_ms
               ? refusal->rc
               : 0;
}

/* ---------------------------------------------------------------- renames */

static pthread_mutex_t move_lock = PTHREAD_MUTEX_INITIALIZER;
static _Atomic uint64_t moving_name TRANSIENT; /* hash_name(); 0: none */
static uint64_t failed_directory HINT;
static unsigned n_failures HINT;

static uint64_t hash_name(const struct fs_cache_name *name)
{
    return hash_buffer(name->parent, name->name, strlen(name->name)) | 1u;
}

static bool has_mounts_at(const struct kept_entry *kept, const char *path)
{
    struct inner_mounts mounts;

    inner_mounts_find(kept->device, path, &mounts);
    return mounts.is_found;
}

static bool has_mounts_at_name(const struct kept_entry *kept)
{
    char path[PATH_MAX + NAME_MAX + 1];
    size_t length;

    fs_known_path(kept->client, kept->name->parent, path);
    length = strlen(path);
    (void)snprintf(path + length, sizeof path - length, "%s/",
                   kept->name->name);
    return has_mounts_at(kept, path);
}

/* Another lookup may have found the directory's new name meanwhile. */
static bool has_mounts(const struct kept_entry *kept)
{
    const struct fs_cache_name *name = kept->name;
    char latest[PATH_MAX];

    if (has_mounts_at_name(kept)) {
        return true;
    }
    fs_known_path(kept->client, kept->directory, latest);
    return fs_known_at(kept->client, name->parent, name->name) !=
               kept->directory &&
           latest[0] != '\0' && has_mounts_at(kept, latest);
}

/* The kernel cannot move the entry while a call has locked its parent, as this
 * very call may have. Returns whether it is worth trying again. */
static bool try_later_locked(const struct kept_entry *kept,
                             const struct inner_mounts *view)
{
    n_failures = failed_directory == kept->directory ? n_failures + 1 : 1;
    failed_directory = kept->directory;
    if (view->process == 0 || n_failures >= FAILURES_MAX) {
        return false;
    }
    fs_known_set_name(kept->client, kept->directory, kept->name->parent,
                      kept->name->name);
    stat_child_look_up_later(view->process, view->path);
    return true;
}

/* Errors: -ENOENT the mounts cannot be kept; -EINTR the kernel has yet to move
 * the entry; those of fs_known_find_path() */
static int move(const struct kept_entry *kept)
{
    struct inner_mounts view;
    char path[PATH_MAX];
    int rc = fs_known_find_path(kept->client, kept->directory, path);

    if (rc != 0) {
        return rc == -ENAMETOOLONG ? -ENOENT : rc;
    }
    LOCK_GUARD(&move_lock);
    inner_mounts_find(kept->device, path, &view);
    if (!view.is_found && view.process != 0) {
        moving_name = hash_name(kept->name);
        stat_child_look_up(view.process, view.path);
        moving_name = 0;
    }
    if (view.is_found || has_mounts_at(kept, path)) {
        failed_directory = 0;
        return 0;
    }
    return try_later_locked(kept, &view) ? -EINTR : -ENOENT;
}

int kept_entry_check(void *context, uint64_t ino)
{
    struct kept_entry *kept = context;
    const struct fs_cache_name *name = kept->name;
    int rc;

    if (kept->directory == 0) { /* the kernel may not have moved it yet */
        return moving_name != 0 && moving_name == hash_name(name) ? -EINTR : 0;
    }
    if (ino == kept->directory || kept->device == 0 || name->is_in_alias) {
        return 0;
    }
    if (!has_mounts(kept)) {
        fs_known_let_go(kept->client, name->parent, name->name);
        return 0;
    }
    rc = move(kept);
    if (rc == -ENOENT) {
        log_warn("the mounts in a directory are detached, because another "
                 "client has removed it or moved it out of reach name=\"%s\"",
                 name->name);
        fs_known_let_go(kept->client, name->parent, name->name);
        return 0;
    }
    kept->has_moved = rc == 0;
    return rc == 0 ? -ESTALE : rc;
}

/* ------------------------------------------------------------------ replies */

/* Whether the call would fail without a further request, merely because the
 * name exists. */
static bool creates_name(const struct kept_entry *kept)
{
    const struct fs_cache_name *name = kept->name;
    struct caller_path path;
    const char *last;
    size_t length;

    if (!caller_path(name->thread, &path) || !path.is_created) {
        return false;
    }
    length = strlen(path.text);
    while (length > 0 && path.text[length - 1] == '/') {
        path.text[--length] = '\0';
    }
    last = strrchr(path.text, '/');
    return strcmp(last != nullptr ? last + 1 : path.text, name->name) == 0 &&
           (kept->directory != 0 || path.is_exclusive);
}

/* ESTALE says that the parent is gone. The kernel keeps its entry after the
 * last two. */
static bool drops_unknown(int rc)
{
    return rc != -ENOENT && rc != -ESTALE && rc != -ENOTDIR &&
           rc != -ENAMETOOLONG && rc != -EINTR && rc != -ENOMEM;
}

int kept_entry_convert(const struct kept_entry *kept,
                       int rc,
                       struct fs_entry *ret_entry)
{
    const struct fs_cache_name *name = kept->name;
    uint64_t ino = kept->directory;

    assert(rc != 0);
    if (name->is_in_alias || (!kept->has_moved && !drops_unknown(rc))) {
        return rc;
    }
    ino = ino != 0 ? ino : fs_known_at(kept->client, name->parent, name->name);
    if (ino == 0 || !fs_known_get(kept->client, ino, nullptr)) {
        return rc;
    }
    /* An unknown call may take the entry for proof that the name exists. */
    if (!kept->has_moved && !caller_is_visible(name->thread) &&
        !has_mounts_at_name(kept)) {
        return rc;
    }
    if (creates_name(kept)) {
        return -EINTR;
    }
    if (!fs_known_repeat_entry(kept->client, ino, ret_entry)) {
        return rc;
    }
    if (name->thread != 0) {
        refuse_next(name->thread, ino, rc);
    }
    return 0;
}
