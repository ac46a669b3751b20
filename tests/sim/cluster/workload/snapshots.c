#include "tests/sim/cluster/workload/snapshots.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/admin/command.h"
#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/workload/walk.h"
#include "tests/sim/cluster/workload/work.h"

constexpr unsigned KEPT_MAX = 2;
constexpr unsigned TAKEN_MAX = 32; /* the bits of `call.snapshots` */

constexpr int64_t COMMAND_NS = 60 * SECOND;

struct snapshot {
    bool exists;
    unsigned number;
    struct moment moment;
    uint64_t digest; /* 0: it has not been read completely */
};

static struct snapshot snapshots[KEPT_MAX];
static unsigned n_taken;

static void take(struct snapshot *snapshot)
{
    struct moment moment = { .bit = 1u << n_taken, .begin_ns = call_tick() };
    unsigned number = n_taken++;
    const struct process *command = gabion_run(
        COMMAND_NS, "snapshot create %s work%u --json", WORK_DIRECTORY, number);
    json_t *json = gabion_json(command);
    int n_late = 0;

    moment.end_ns = call_tick();
    if (command->status == 0 &&
        json_unpack(json, "{s:i}", "late_mounts", &n_late) != 0) {
        sim_fail("wrong snapshot", "the command has printed %s",
                 command->output);
    }
    /* The session of a dead mount can stay dormant for the rest of the run. */
    if ((command->status != 0 ||
         (n_late > 0 &&
          !events_between(EVENT_MOUNT_DOWN, nullptr, 0, now_ns()))) &&
        !events_between(EVENT_ANY_FAULT | EVENT_CHANGE, nullptr,
                        moment.begin_ns - COMMAND_NS, now_ns())) {
        sim_fail("unexplained error", "snapshot create: %d late mounts; %s",
                 n_late, command->last_error);
    }
    moment.lacks_mounts = n_late > 0;
    *snapshot = (struct snapshot){ command->status == 0, number, moment, 0 };
    json_decref(json);
}

static void read_snapshot(struct actor *actor, struct snapshot *snapshot)
{
    char *root =
        sim_format("%s/.snapshots/work%u", WORK_DIRECTORY, snapshot->number);

    actor->moment = &snapshot->moment;
    actor->digest = 0;
    walk_tree(actor, root);
    actor->moment = nullptr;
    if (actor->failed == nullptr) {
        if (snapshot->digest != 0 && snapshot->digest != actor->digest) {
            sim_fail("changed snapshot", "%s differs from its last reading",
                     root);
        }
        snapshot->digest = actor->digest;
        report_count("work.snapshot_read");
    }
    free(root);
}

void snapshots_step(struct actor *actor)
{
    struct snapshot *snapshot = &snapshots[actor_pick(actor, KEPT_MAX)];

    if (snapshot->exists) {
        read_snapshot(actor, snapshot);
    }
    if (snapshot->exists && actor_one_in(actor, 2)) {
        snapshot->exists = false;
        (void)gabion_run(COMMAND_NS, "snapshot delete %s@work%u",
                         WORK_DIRECTORY, snapshot->number);
    }
    if (!snapshot->exists && n_taken < TAKEN_MAX) {
        take(snapshot);
    }
}

void snapshots_read_all(struct actor *actor)
{
    for (unsigned i = 0; i < KEPT_MAX; i++) {
        if (snapshots[i].exists) {
            read_snapshot(actor, &snapshots[i]);
        }
    }
}

/* A command that has failed may have left a snapshot too. */
void snapshots_delete_all(struct actor *actor)
{
    struct call *call = actor_begin(actor, "list the snapshots");
    struct sys_entry *entries;
    int n = sys_list(actor->program, WORK_DIRECTORY "/.snapshots", &entries);

    (void)actor_end(actor, call, nullptr, n == -ENOENT ? 0 : n);
    for (int i = 0; i < n; i++) {
        if (strncmp(entries[i].name, "work", strlen("work")) == 0) {
            (void)gabion_require(COMMAND_NS, "snapshot delete %s@%s",
                                 WORK_DIRECTORY, entries[i].name);
        }
    }
    free(entries);
}
