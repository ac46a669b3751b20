#include "tests/sim/cluster/workload/cold.h"

#include <stdlib.h>

#include "tests/sim/cluster/admin/permit.h"
#include "tests/sim/cluster/workload/attributes.h"
#include "tests/sim/cluster/workload/data.h"
#include "tests/sim/cluster/workload/documents.h"
#include "tests/sim/cluster/workload/logfile.h"
#include "tests/sim/cluster/workload/names.h"
#include "tests/sim/cluster/workload/tree.h"

/* Directories that move during the walk could make it endless. */
constexpr unsigned DEPTH_MAX = 8;

/* Unlike walk.h, this expects that any name may change at any time. */
static void read_directory(struct actor *actor,
                           const struct handle *directory,
                           unsigned depth)
{
    struct sys_entry *entries;
    int n = names_list(actor, directory, &entries);

    for (int i = 0; i < n && actor->failed == nullptr; i++) {
        struct handle opened;
        struct place place;

        if (names_is_conflict(entries[i].name) ||
            (entries[i].type != S_IFREG && entries[i].type != S_IFDIR)) {
            continue;
        }
        place = place_in(directory, entries[i].name);
        if (!names_open(actor, &place, O_RDONLY, &opened)) {
            continue;
        }
        if (opened.inode->type == S_IFREG) {
            data_read(actor, &opened, WHOLE_FILE);
            report_count("work.cold_file");
        } else if (depth < DEPTH_MAX) {
            read_directory(actor, &opened, depth + 1);
        }
        (void)handle_close(actor, &opened);
    }
    free(entries);
}

void cold_read_all(struct actor *actor)
{
    struct call *call = actor_begin(actor, "mount again");

    if (mount_remount(actor->mount) != 0 && run_is_tolerant()) {
        sim_fail("unmount fails", "%s", actor->mount->name);
    }
    (void)mount_await(actor->mount, NEVER);
    call_end(call, CALL_DONE);
    for (unsigned i = 0; i < tree_count(); i++) {
        read_directory(actor, &tree_get(i)->directory, 0);
    }
    logfile_read(actor);
    documents_get_all(actor);
    report_count("work.cold_walk");
}
