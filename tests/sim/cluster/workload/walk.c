#include "tests/sim/cluster/workload/walk.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/workload/attributes.h"
#include "tests/sim/cluster/workload/data.h"
#include "tests/sim/cluster/workload/names.h"
#include "tests/sim/cluster/workload/tree.h"

/* What a walk has found of one inode. */
struct tally {
    nlink_t n_names;
    nlink_t n_links;
};

static void walk_directory(struct actor *actor,
                           struct handle *directory,
                           struct tally *tallies);

/* A conflict file is an inode of the model, or else has refused writes. */
static struct inode *stat_conflict(struct actor *actor,
                                   const char *path,
                                   struct stat *ret_stat)
{
    struct call *call = actor_begin(actor, "stat %s", path);
    struct inode *inode;

    report_count("work.conflict_file");
    if (!actor_end(actor, call, nullptr,
                   sys_stat(actor->program, path, ret_stat))) {
        return nullptr;
    }
    inode = inode_get(ret_stat->st_gid);
    return inode != nullptr &&
                   (inode->type != S_IFREG || inode->ino == ret_stat->st_ino)
               ? inode
               : nullptr;
}

static void walk_entry(struct actor *actor,
                       const struct handle *directory,
                       const char *name,
                       struct tally *tallies)
{
    struct handle found = { .fd = -1 };
    struct handle opened;
    struct stat stat;

    path_join(directory->path, name, found.path);
    if (names_is_conflict(name)) {
        found.inode = stat_conflict(actor, found.path, &stat);
        tallies[0].n_names += found.inode == nullptr;
    } else {
        struct place place = place_in(directory, name);

        found.inode = names_stat(actor, &place, &stat);
    }
    if (found.inode == nullptr) {
        return;
    }
    actor_digest(actor, rng_named(name, found.inode->tag).state);
    actor_digest(actor, (uint64_t)stat.st_uid << 32 | stat.st_mode);
    actor_digest(actor,
                 (uint64_t)stat.st_mtim.tv_nsec << 32 | (uint64_t)stat.st_size);
    tallies[found.inode->tag].n_links =
        S_ISDIR(stat.st_mode) ? 1 : stat.st_nlink;
    if (tallies[found.inode->tag].n_names++ > 0 || S_ISLNK(stat.st_mode) ||
        S_ISFIFO(stat.st_mode) ||
        !tree_open(actor, &found, O_RDONLY, &opened)) {
        return;
    }
    if (S_ISDIR(stat.st_mode)) {
        walk_directory(actor, &opened, tallies);
    } else {
        attributes_read_xattrs(actor, &opened);
        data_read(actor, &opened, WHOLE_FILE);
    }
    (void)handle_close(actor, &opened);
}

static void walk_directory(struct actor *actor,
                           struct handle *directory,
                           struct tally *tallies)
{
    struct sys_entry *entries;
    int n = names_list(actor, directory, &entries);

    attributes_read_xattrs(actor, directory);
    for (int i = 0; i < n && actor->failed == nullptr; i++) {
        walk_entry(actor, directory, entries[i].name, tallies);
    }
    free(entries);
}

/* durability.md, "Conflicts after a pause": a late creation is kept, and a late
 * removal does not take what another mount has synced since. */
static bool must_exist(const struct inode *inode)
{
    struct call *creation = inode_naming(inode);
    bool is_created;

    if (creation == nullptr) {
        return false;
    }
    is_created =
        creation->safe_ns != NEVER || inode->needed_ns > 0 ||
        (creation->outcome == CALL_DONE && !call_is_at_risk(creation)) ||
        (inode->is_promised && creation->life == creation->mount->n_losses);

    return inode->is_in_tree && is_created &&
           !inode_may_be_removed(inode, inode->needed_ns);
}

static void check_tally(const struct actor *actor,
                        const struct inode *inode,
                        const struct tally *tallies)
{
    const struct tally *tally = &tallies[inode->tag];

    if (tally->n_names > tally->n_links ||
        tally->n_names + tallies[0].n_names < tally->n_links) {
        sim_fail("wrong link count", "#%u has %lu names and %lu links",
                 inode->tag, tally->n_names, tally->n_links);
    }
    if (actor->moment == nullptr && tally->n_names == 0 && must_exist(inode)) {
        sim_fail("lost file",
                 "#%u (%s: %s at %.6f) has no name, and no call after %.6f has "
                 "removed it",
                 inode->tag, inode->creation->mount->name,
                 inode->creation->text,
                 (double)inode->creation->begin_ns / SECOND,
                 (double)inode->needed_ns / SECOND);
    }
}

void walk_tree(struct actor *actor, const char *root)
{
    uint32_t n_inodes = inodes_count();
    /* By tag. The first counts the conflict files that were not recognized. */
    struct tally *tallies = sim_alloc((n_inodes + 1) * sizeof *tallies);

    for (unsigned i = 0; i < tree_count() && actor->failed == nullptr; i++) {
        struct handle top = tree_get(i)->directory;

        path_join(root, strrchr(tree_get(i)->directory.path, '/') + 1,
                  top.path);
        tallies[top.inode->tag] = (struct tally){ 1, 1 };
        walk_directory(actor, &top, tallies);
    }
    for (uint32_t tag = 1; tag <= n_inodes && actor->failed == nullptr; tag++) {
        check_tally(actor, inode_get(tag), tallies);
    }
    free(tallies);
}

static int remove_protected(struct program *program, const char *path)
{
    int fd = sys_open(program, path, O_RDONLY, 0);
    int rc;

    if (fd < 0) {
        return fd;
    }
    rc = sys_set_flags(program, fd, 0);
    (void)sys_close(program, fd);
    return rc != 0 ? rc : sys_unlink(program, path);
}

int walk_remove(struct program *program, const char *path)
{
    struct sys_entry *entries;
    int n = sys_list(program, path, &entries);
    int rc = n < 0 ? n : 0;

    for (int i = 0; i < n && rc == 0; i++) {
        char *child = sim_format("%s/%s", path, entries[i].name);

        if (entries[i].type == S_IFDIR) {
            rc = walk_remove(program, child);
            rc = rc != 0 ? rc : sys_rmdir(program, child);
        } else {
            rc = sys_unlink(program, child);
            rc = rc == -EPERM ? remove_protected(program, child) : rc;
        }
        free(child);
    }
    free(entries);
    return rc;
}
