/* A node prepares a file or a tree under a temporary name, and then *publishes*
 * it by rename(2) or link(2). All of its content must be kept by then.
 *
 * Every rename, also one that only moves something aside, must itself be kept
 * before its thread writes to a file, replies or exits with success. */
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/durable/rules.h"
#include "tests/sim/cluster/run/report.h"

/* A rename that is not yet known to be kept. */
struct renamed {
    const struct process *process; /* borrowed */
    const struct thread *thread;   /* only compared */
    const struct vnode *file;      /* borrowed */
    const struct vnode *dir;       /* borrowed */
    uint64_t version;
    uint64_t n_failed_syncs; /* of the disk, at that time */
    struct renamed *next;    /* owned */
};

static struct renamed *renames;

/* Replicas are moved aside, and back, as they are. Their files keep their
 * names. */
static bool publishes(const struct place *from, const struct place *to)
{
    return S_ISDIR(from->vnode->mode)
               ? fnmatch("*@(damaged|discarded|outdated|returning)*", to->name,
                         FNM_EXTMATCH) != 0
               : from->dir == to->dir && strstr(to->name, "damaged") == nullptr;
}

static void check_content(const struct vnode *file)
{
    if (!kept_is_current(file, 0, file->size)) {
        sim_fail("not durable: published file", "%s", vnode_path(file));
    }
    for (const struct entry *e = file->entries; e != nullptr; e = e->next) {
        if (file_has_suffix(e->vnode, "-shm") ||
            file_has_suffix(e->vnode, "-seal")) {
            continue; /* a database needs neither */
        }
        if (!kept_has_version(file, e->version)) {
            sim_fail("not durable: published file", "the name %s",
                     vnode_path(e->vnode));
        }
        check_content(e->vnode);
    }
}

void names_check_rename(const struct place *from, const struct place *to)
{
    const struct disk *disk = to->dir->volume->disk;
    struct renamed *renamed = sim_alloc(sizeof *renamed);

    if (publishes(from, to)) {
        report_count("durable.published");
        check_content(from->vnode);
    }
    *renamed = (struct renamed){ .process = process_self(),
                                 .thread = thread_self(),
                                 .file = from->vnode,
                                 .dir = to->dir,
                                 .version = disk->version + 1,
                                 .n_failed_syncs = disk->n_failed_syncs,
                                 .next = renames };
    renames = renamed;
}

/* After a failure of the disk, the thread has an error and promises nothing. */
static bool is_settled(const struct renamed *renamed)
{
    const struct volume *volume = renamed->dir->volume;

    return kept_has_version(renamed->dir, renamed->version) ||
           !renamed->process->is_alive || device_is_dead(volume) ||
           volume->disk->n_failed_syncs != renamed->n_failed_syncs;
}

void names_check_kept(void)
{
    struct renamed **link = &renames;

    while (*link != nullptr) {
        struct renamed *renamed = *link;

        if (is_settled(renamed)) {
            *link = renamed->next;
            free(renamed);
        } else if (renamed->thread == thread_self()) {
            sim_fail("not durable: rename", "to %s", vnode_path(renamed->file));
        } else {
            link = &renamed->next;
        }
    }
}
