#include "tests/sim/cluster/disk/journal.h"

#include <assert.h>
#include <stdlib.h>

#include "tests/sim/cluster/durable/hooks.h"
#include "tests/sim/cluster/run/report.h"

/* What is needed to undo a change. Those of one version are atomic. */
struct change {
    uint64_t version;
    struct vnode *vnode; /* counted: the directory, or the file that was cut */
    char *name;          /* owned; NULL for a cut */
    struct vnode *old;   /* counted: what had the name, or NULL */
    struct cut cut;
    struct change *next; /* owned: the one before it */
};

static struct change *add(struct vnode *vnode, uint64_t version)
{
    struct change *change = sim_alloc(sizeof *change);

    change->version = version;
    change->vnode = vnode;
    change->next = vnode->volume->journal;
    vnode->volume->journal = change;
    vnode->journaled = version;
    vnode->n_changes++;
    return change;
}

static void release(struct vnode *vnode)
{
    if (vnode != nullptr) {
        vnode->n_changes--;
        vnode_account(vnode);
    }
}

static void drop(struct change **link)
{
    struct change *change = *link;

    *link = change->next;
    release(change->vnode);
    release(change->old);
    pages_free_cut(&change->cut);
    free(change->name);
    free(change);
}

static void set_name(const struct place *place,
                     struct vnode *vnode,
                     uint64_t version)
{
    struct change *change = add(place->dir, version);

    change->name = sim_format("%s", place->name);
    change->old = place->vnode;
    if (change->old != nullptr) {
        change->old->n_changes++;
    }
    vnode_set_entry(place->dir, place->name, vnode);
}

void journal_link(const struct place *place, struct vnode *vnode)
{
    if (vnode == nullptr) {
        durable_before_unlink(place->vnode);
    }
    set_name(place, vnode, ++place->dir->volume->disk->version);
}

struct vnode *journal_create(const struct place *place, mode_t mode)
{
    struct vnode *vnode = vnode_new(place->dir->volume, mode);

    assert(place->vnode == nullptr);
    journal_link(place, vnode);
    vnode->journaled = place->dir->journaled;
    return vnode;
}

void journal_rename(const struct place *from, const struct place *to)
{
    journal_link(to, from->vnode);
    set_name(from, nullptr, to->dir->journaled);
}

void journal_cut(struct vnode *file, const struct cut *cut)
{
    add(file, ++file->volume->disk->version)->cut = *cut;
}

void journal_commit(struct volume *volume, uint64_t version)
{
    struct change **link = &volume->journal;

    if (version == UINT64_MAX) {
        volume->synced = volume->disk->version;
    }
    while (*link != nullptr && (*link)->version > version) {
        link = &(*link)->next;
    }
    while (*link != nullptr) {
        drop(link);
    }
}

/* The version of the last change that has reached the disk, or 0. */
static uint64_t choose_survivor(const struct volume *volume, struct rng *rng)
{
    uint64_t version = 0;
    uint64_t n = 1;

    if (rng_one_in(rng, 2)) {
        return rng_one_in(rng, 2) ? 0 : UINT64_MAX;
    }
    for (const struct change *c = volume->journal; c != nullptr; c = c->next) {
        if (rng_one_in(rng, ++n)) {
            version = c->version;
        }
    }
    return version;
}

void journal_cut_power(struct volume *volume)
{
    struct vnode *file;

    journal_commit(volume, choose_survivor(volume, &volume->disk->rng));
    while (volume->journal != nullptr) {
        struct change *change = volume->journal;
        char *path = vnode_path(change->vnode);

        if (change->name != nullptr) {
            trace(TRACE_FILES, "undo the change of %s/%s", path, change->name);
            vnode_set_entry(change->vnode, change->name, change->old);
        } else {
            trace(TRACE_FILES, "undo a truncation or hole of %s", path);
            pages_undo_cut(change->vnode, &change->cut);
        }
        free(path);
        drop(&volume->journal);
    }
    LIST_FOREACH (file, &volume->vnodes, link) {
        pages_cut_power(file);
    }
    volume->synced = volume->disk->version;
}
