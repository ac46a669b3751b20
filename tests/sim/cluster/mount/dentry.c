/* The kernel's cache of names. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/mount/kernel.h"
#include "tests/sim/cluster/run/report.h"

struct dentry *dentry_find(const struct knode *parent, const char *name)
{
    struct dentry *dentry = LIST_FIRST(&parent->children);

    while (dentry != nullptr && strcmp(dentry->name, name) != 0) {
        dentry = LIST_NEXT(dentry, in_parent);
    }
    return dentry;
}

static void drop(struct dentry *dentry)
{
    if (dentry == nullptr) {
        return;
    }
    LIST_REMOVE(dentry, in_parent);
    if (dentry->knode != nullptr) {
        LIST_REMOVE(dentry, in_knode);
    }
    knode_unref(dentry->knode);
    knode_unref(dentry->parent);
    free(dentry);
}

static bool is_used(const struct knode *knode)
{
    const struct dentry *dentry;
    unsigned n_names = 0;

    LIST_FOREACH (dentry, &knode->names, in_knode) {
        n_names++;
    }
    return knode->n_refs > n_names;
}

/* NOLINTNEXTLINE(misc-no-recursion): as deep as the tree */
void dentries_shrink(struct knode *directory)
{
    struct dentry *next;

    for (struct dentry *d = LIST_FIRST(&directory->children); d != nullptr;
         d = next) {
        next = LIST_NEXT(d, in_parent);
        if (d->knode != nullptr) {
            dentries_shrink(d->knode);
        }
        if (d->knode == nullptr || !is_used(d->knode)) {
            drop(d);
        }
    }
}

void dentries_prune(struct knode *knode)
{
    struct dentry *next;

    for (struct dentry *d = is_used(knode) ? nullptr
                                           : LIST_FIRST(&knode->names);
         d != nullptr; d = next) {
        next = LIST_NEXT(d, in_knode);
        drop(d);
    }
}

void dentry_invalidate(const struct knode *parent, const char *name)
{
    struct dentry *dentry = dentry_find(parent, name);

    if (dentry != nullptr && dentry->knode != nullptr) {
        dentries_shrink(dentry->knode);
    }
    drop(dentry);
}

void dentry_set(struct knode *parent,
                const char *name,
                struct knode *knode,
                int64_t until_ns)
{
    struct dentry *dentry = sim_alloc(sizeof *dentry + strlen(name) + 1);

    if (knode != nullptr && S_ISDIR(knode->attr.mode)) {
        trace(TRACE_FILES, "FUSE directory %#" PRIx64 " is %#" PRIx64 "/%s",
              knode->id, parent->id, name);
        drop(LIST_FIRST(&knode->names));
        knode_unref(knode->parent);
        knode->parent = knode_ref(parent);
    }
    dentry_invalidate(parent, name);
    memcpy(dentry->name, name, strlen(name) + 1);
    dentry->parent = knode_ref(parent);
    dentry->knode = knode_ref(knode);
    dentry->until_ns = until_ns;
    LIST_INSERT_HEAD(&parent->children, dentry, in_parent);
    if (knode != nullptr) {
        LIST_INSERT_HEAD(&knode->names, dentry, in_knode);
    }
}

bool dentries_lead_to(const struct knode *top, const struct knode *directory)
{
    while (directory != nullptr && directory != top) {
        directory = directory->parent;
    }
    return directory != nullptr;
}

int dentry_splice(struct knode *parent,
                  const char *name,
                  struct knode *knode,
                  int64_t until_ns)
{
    if (dentries_lead_to(knode, parent)) {
        return -ELOOP;
    }
    if (knode != nullptr && knode->parent != nullptr &&
        knode->parent != parent &&
        (parent->kernel->is_renaming || knode->parent->n_lockers < 0)) {
        trace(TRACE_FILES, "FUSE directory %#" PRIx64 " cannot be moved",
              knode->id);
        return -ESTALE;
    }
    dentry_set(parent, name, knode, until_ns);
    return 0;
}
