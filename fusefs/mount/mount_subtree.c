/* The first mount of a client that others may share, unless it shows the whole
 * filesystem for writing (docs/design/sharing.md).
 *
 * Its directory can be looked up only while the client serves. A child process
 * does that, and a thread then attaches the result. */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/mount.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/thread/lock_guard.h"
#include "fusefs/mount/mount_impl.h"
#include "fusefs/process/auto_unmount.h"

#include "client/api/mount_overlap.h"

/* The length of the part of options.subdir that is the client's root. */
static size_t top_length(const struct mount *mount)
{
    const char *subdir = mount->options->subdir;
    size_t length = 0;

    if (!mount->share.is_shared) {
        return strlen(subdir);
    }
    for (unsigned i = fs_scope(mount->ops.client).root_depth; i > 0; i--) {
        length += subdir[length] == '/';
        length += strcspn(subdir + length, "/");
    }
    return length;
}

const char *mount_subtree_top(const struct mount *mount)
{
    return arena_copy(&mount->succession->arena, mount->options->subdir,
                      top_length(mount));
}

bool mount_subtree_is_needed(const struct mount *mount)
{
    return mount->share.is_shared &&
           (mount->options->client.read_only || mount->options->nosymfollow ||
            mount->options->subdir[top_length(mount)] != '\0');
}

void mount_subtree_source(const struct options *options,
                          const char *top,
                          char ret_source[PATH_MAX])
{
    const char *end = strstr(options->source, ":/");

    assert(end != nullptr);
    (void)snprintf(ret_source, PATH_MAX, "%.*s:/%s",
                   (int)(end - options->source), options->source, top);
}

int mount_subtree_create(struct mount *mount,
                         const struct fuseblk *blk,
                         struct errmsg *msg)
{
    const char *rest = mount->options->subdir + top_length(mount);
    char source[PATH_MAX];
    const struct subtree_filesystem filesystem = {
        .device = open("/dev/fuse", O_RDWR | O_CLOEXEC),
        .source = blk != nullptr ? blk->source : source,
        .flags = mount->options->mount_flags,
        .is_fuseblk = blk != nullptr,
        .is_read_only =
            fs_is_read_only(mount->ops.client) && !mount_has_inotify(mount),
    };
    int top = filesystem.device >= 0 ? 0 : -errno;
    int rc;

    mount_subtree_source(mount->options, mount_subtree_top(mount), source);
    top = top < 0 ? top : subtree_open(&filesystem);
    rc = top < 0 ? top : subtree_identify(top, &mount->own);
    rc = rc != 0
             ? rc
             : subtree_start(&mount->share.child, top, rest + (*rest == '/'));
    if (rc == 0) {
        mount->succession->fds[SUCCESSION_DEVICE] = filesystem.device;
    } else {
        errmsg_set(msg, "%s", err_text(rc));
        (void)close(filesystem.device); /* first, or fuseblk awaits a reply */
    }
    if (top >= 0) {
        (void)close(top);
    }
    mount->own.is_shared = true;
    mount->share.is_pending = rc == 0;
    return rc;
}

int mount_subtree_attach(struct mount *mount)
{
    int tree = subtree_finish(&mount->share.child);
    bool hides_files;
    int rc;

    if (tree < 0) {
        return tree;
    }
    LOCK_GUARD(&mount->lock);
    hides_files = mount_hides_files(mount);
    rc = mount_remove_dead(mount->mountpoint);
    rc = rc != 0 ? rc
                 : subtree_attach(
                       tree, mount->options->mount_flags,
                       (mount_is_read_only(mount) ? MOUNT_ATTR_RDONLY : 0) |
                           (mount->options->nosymfollow ? MOUNT_ATTR_NOSYMFOLLOW
                                                        : 0),
                       mount->mountpoint);
    (void)close(tree);
    if (rc == 0) {
        mount_note_attached(mount, hides_files);
        mount->is_attached = mount->share.is_pending;
    }
    return rc;
}

/* After an error the filesystem has no mount, so the loop ends. */
static void *complete(void *context)
{
    struct mount *mount = context;

    mount->share.rc = mount_subtree_attach(mount);
    if (mount->share.rc == 0) {
        auto_unmount_watch(&mount->own);
        mount_report_ready(mount);
        echo_start(mount->echo, &mount->own);
    }
    return nullptr;
}

void mount_subtree_complete(struct mount *mount)
{
    struct mount_share *share = &mount->share;
    int rc = -pthread_create(&share->thread, nullptr, complete, mount);

    assert(share->is_pending);
    share->has_thread = rc == 0;
    if (rc != 0) {
        (void)kill(share->child.pid, SIGKILL);
    }
}

int mount_subtree_end(struct mount *mount, struct errmsg *msg)
{
    struct mount_share *share = &mount->share;

    if (share->has_thread) {
        (void)pthread_join(share->thread, nullptr);
    } else if (share->is_pending) {
        share->rc = -ECONNABORTED;
    }
    if (share->rc != 0) {
        errmsg_set(msg, "cannot mount directory '/%s' on %s: %s",
                   mount->options->subdir, mount->mountpoint,
                   err_text(share->rc));
    }
    return share->rc;
}
