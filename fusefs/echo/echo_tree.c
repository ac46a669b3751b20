#include "fusefs/echo/echo_tree.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "common/mix64.h"
#include "fusefs/system/mountpoint.h"
#include "fusefs/system/subtree.h"

/* Names of different ages can form a cycle. */
constexpr unsigned DEPTH_MAX = 4096;

/* For the present path of a directory that keeps moving. */
constexpr unsigned SEARCHES_MAX = 3;

static const struct echo_script no_names = { .is_visit = false };

/* The name of the hidden directory, or of an inode in it. */
struct spare {
    char name[32];
};

static struct spare spare_of(const struct echo_tree *tree, uint64_t ino)
{
    struct spare spare;

    (void)snprintf(spare.name, sizeof spare.name, ".gabion-%016" PRIx64,
                   mix64(ino ^ tree->salt));
    return spare;
}

bool echo_tree_is_mounted(struct echo_tree *tree)
{
    return mountpoint_update(&tree->mount) != -ENOENT;
}

static void release_from(struct echo_tree *tree, int first)
{
    struct echo_call call = { .verb = ECHO_RELEASE, .slots = { first } };

    (void)echo_process_call(&tree->process, &call, &no_names);
    memset(tree->slots + first, 0,
           (size_t)(ECHO_SLOTS - first) * sizeof *tree->slots);
    tree->last_slot = 0;
}

void echo_tree_detach(struct echo_tree *tree)
{
    if (tree->slots[0] != 0) {
        release_from(tree, 0);
    }
}

void echo_tree_release(struct echo_tree *tree)
{
    if (tree->last_slot != 0) {
        release_from(tree, 1);
    }
}

int echo_tree_attach(struct echo_tree *tree)
{
    struct echo_call call = { .verb = ECHO_ATTACH,
                              .device = makedev(tree->mount.device_major,
                                                tree->mount.device_minor) };
    int rc;

    if (!echo_tree_is_mounted(tree)) {
        return -ENOENT;
    }
    if (strcmp(tree->mount.root, "/") == 0) {
        (void)snprintf(call.path, sizeof call.path, "%s", tree->mount.path);
        rc = echo_process_call(&tree->process, &call, &no_names);
    } else if ((rc = call.top =
                    subtree_reopen(fuse_session_fd(tree->ops->session),
                                   &tree->mount, "")) >= 0) {
        rc = echo_process_call(&tree->process, &call, &no_names);
        (void)close(call.top);
    }
    if (rc < 0) {
        release_from(tree, 0);
        return rc == -EXDEV ? -ENOENT : rc;
    }
    tree->is_copy = rc == 1;
    tree->slots[0] = fs_root(tree->client);
    return 0;
}

int echo_tree_call(struct echo_tree *tree,
                   enum echo_verb verb,
                   int slot,
                   struct echo_name name,
                   unsigned events)
{
    struct echo_call call = { .verb = verb,
                              .events = events,
                              .slots = { slot } };
    bool writes = (events & ECHO_CLOSE) != 0 && name.ino != ECHO_FILE;
    const struct echo_script script = { .names = { name },
                                        .written = writes ? name.ino : 0 };

    assert(tree->slots[0] == fs_root(tree->client)); /* E2 */
    return echo_process_call(&tree->process, &call, &script);
}

/* The last "." confirms to the client that a directory has been moved. */
void echo_tree_visit(struct echo_tree *tree, const char *path)
{
    const char *end = path != nullptr ? strrchr(path, '/') : nullptr;
    struct echo_call call = { .verb = ECHO_VISIT };

    if (end != nullptr && snprintf(call.path, sizeof call.path, "%.*s/.",
                                   (int)(end - path), path) < PATH_MAX) {
        (void)echo_process_call(&tree->process, &call,
                                &(struct echo_script){ .is_visit = true });
    }
}

/* ---------------------------------------------------------- unused entries */

bool echo_tree_evict(struct echo_tree *tree, uint64_t ino)
{
    struct fs_known known;

    if (!fs_known_get(tree->client, ino, &known)) {
        return true;
    }
    if (known.is_open) {
        return false;
    }
    (void)channel_prune(fuse_session_fd(tree->ops->session), &ino, 1);
    return !echo_reply_probe(ino);
}

void echo_tree_shrink(struct echo_tree *tree)
{
    echo_tree_release(tree);
    (void)echo_process_call(
        &tree->process, &(struct echo_call){ .verb = ECHO_SHRINK }, &no_names);
}

bool echo_tree_is_removed(const struct echo_tree *tree, uint64_t ino)
{
    struct fs_attr attr;
    int rc = fs_getattr(tree->client, ino, &attr);

    return rc == -ESTALE || (rc == 0 && attr.stat.st_nlink == 0);
}

/* An entry keeps its directory in the kernel. */
bool echo_tree_is_nameless(struct echo_tree *tree,
                           uint64_t ino,
                           const struct fs_known *known)
{
    return !known->is_open && known->parent != 0 &&
           !fs_known_get(tree->client, known->parent, nullptr) &&
           echo_tree_is_removed(tree, ino);
}

/* ------------------------------------------------------------------ walking */

static int find_slot(const struct echo_tree *tree, uint64_t directory)
{
    for (int slot = 0; slot < ECHO_SLOTS && directory != 0; slot++) {
        if (tree->slots[slot] == directory) {
            return slot;
        }
    }
    return -ENOENT;
}

/* The parent must have a slot. */
static int enter(struct echo_tree *tree, struct echo_name name, int kept)
{
    struct echo_call call = { .verb = ECHO_ENTER,
                              .slots = { find_slot(tree, name.parent) } };
    int rc;

    assert(call.slots[0] >= 0);
    do {
        tree->last_slot = tree->last_slot % (ECHO_SLOTS - 1) + 1;
    } while (tree->last_slot == kept);
    call.slots[1] = tree->last_slot;
    rc = echo_process_call(&tree->process, &call,
                           &(struct echo_script){ .names = { name } });
    tree->slots[tree->last_slot] = rc == 0 ? name.ino : 0;
    return rc == 0 ? tree->last_slot : rc;
}

static int reach_hidden(struct echo_tree *tree, int kept)
{
    const struct spare spare = spare_of(tree, ECHO_HIDDEN);
    const struct echo_name name = { .parent = tree->slots[0],
                                    .name = spare.name,
                                    .ino = ECHO_HIDDEN };
    int slot = find_slot(tree, ECHO_HIDDEN);

    return slot >= 0 ? slot : enter(tree, name, kept);
}

static int enter_in_hidden(struct echo_tree *tree,
                           uint64_t ino,
                           const struct fs_known *known,
                           int kept)
{
    const struct spare spare = spare_of(tree, ino);
    const struct echo_name name = { .parent = ECHO_HIDDEN,
                                    .name = spare.name,
                                    .ino = ino,
                                    .moves_from = known };
    int rc = reach_hidden(tree, kept);

    return rc < 0 ? rc : enter(tree, name, kept);
}

/* Go up to the highest directory that has no slot, as far as names lead.
 * Returns whether its parent has a slot. */
static bool climb(const struct echo_tree *tree,
                  uint64_t *ino,
                  struct fs_known *known)
{
    struct fs_known parent;

    for (unsigned i = 0; i < DEPTH_MAX && known->has_name; i++) {
        if (find_slot(tree, known->parent) >= 0) {
            return true;
        }
        if (!fs_known_get(tree->client, known->parent, &parent)) {
            break;
        }
        *ino = known->parent;
        *known = parent;
    }
    return false;
}

/* A watch keeps an inode in the kernel, but not its entry or its parent. After
 * an upgrade or a crash, the names of the kernel are unknown too. */
int echo_tree_reach(struct echo_tree *tree,
                    uint64_t directory,
                    const char *path,
                    int kept)
{
    char present[PATH_MAX];
    unsigned n_searches = 0;
    int rc = 0;

    if (directory == ECHO_HIDDEN) {
        return reach_hidden(tree, kept);
    }
    for (unsigned i = 0; i < DEPTH_MAX && rc >= 0; i++) {
        int slot = find_slot(tree, directory);
        uint64_t ino = directory;
        struct fs_known known;

        if (slot >= 0 || !fs_known_get(tree->client, ino, &known)) {
            return slot;
        }
        if (climb(tree, &ino, &known)) {
            rc = enter(tree,
                       (struct echo_name){ .parent = known.parent,
                                           .name = known.name,
                                           .ino = ino },
                       kept);
        } else if (path != nullptr) {
            echo_tree_visit(tree, path);
            path = nullptr;
        } else if (echo_tree_is_nameless(tree, ino, &known)) {
            rc = enter_in_hidden(tree, ino, &known, kept);
        } else if (n_searches++ < SEARCHES_MAX) {
            rc = fs_known_find_path(tree->client, ino, present);
            path = present;
        } else {
            rc = -EBUSY;
        }
    }
    return rc < 0 ? rc : -EBUSY;
}
