#include "tests/sim/cluster/mount/orphans.h"

#include <inttypes.h>
#include <stdlib.h>

#include "tests/sim/cluster/mount/life.h"
#include "tests/sim/cluster/mount/program.h"

struct orphan {
    uint64_t session;
    unsigned shard;
    uint64_t number;
    uint64_t ino;
    int64_t announced_ns;
    bool is_released;
    struct orphan *older; /* owned */
};

void orphans_note(const struct orphan_report *report,
                  uint64_t number,
                  uint64_t ino)
{
    const struct fusefs *self = fusefs_serving();

    if (self != nullptr && number != 0) { /* 0 only asks about a close */
        struct orphan *orphan = sim_alloc(sizeof *orphan);

        *orphan = (struct orphan){ report->session,
                                   report->shard,
                                   number,
                                   ino,
                                   now_ns(),
                                   false,
                                   self->mount->life->orphans };
        self->mount->life->orphans = orphan;
    }
}

static bool releases(const struct orphan_report *report,
                     const struct orphan *orphan)
{
    for (size_t i = 0; i < report->n_held; i++) {
        if (report->held[i] == orphan->ino) {
            return false;
        }
    }
    return report->session == orphan->session &&
           report->shard == orphan->shard && report->seen >= orphan->number;
}

/* A file that was opened after its announcement may have got a name since. */
void orphans_check_open(const struct mount *mount)
{
    for (const struct orphan *orphan = mount->life->orphans; orphan != nullptr;
         orphan = orphan->older) {
        const struct knode *knode =
            knode_find(mount->life->kernel, orphan->ino);

        if (orphan->is_released && knode != nullptr &&
            S_ISREG(knode->attr.mode) &&
            programs_keep_open(knode, orphan->announced_ns)) {
            sim_fail("open file is released",
                     "%s: node=%#" PRIx64 ", the orphan %" PRIu64
                     " of shard %u",
                     mount->name, orphan->ino, orphan->number, orphan->shard);
        }
    }
}

void orphans_check_report(const struct orphan_report *report)
{
    const struct fusefs *self = fusefs_serving();

    if (self == nullptr) {
        return;
    }
    for (struct orphan *orphan = self->mount->life->orphans; orphan != nullptr;
         orphan = orphan->older) {
        orphan->is_released = orphan->is_released || releases(report, orphan);
    }
    orphans_check_open(self->mount);
}

void orphans_forget(const struct mount *mount)
{
    while (mount->life->orphans != nullptr) {
        struct orphan *orphan = mount->life->orphans;

        mount->life->orphans = orphan->older;
        free(orphan);
    }
}
