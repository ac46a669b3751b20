#include "tests/sim/cluster/mount/journal.h"

#include <inttypes.h>
#include <stdlib.h>

#include "tests/sim/cluster/disk/disk.h"
#include "tests/sim/cluster/mount/life.h"
#include "tests/sim/cluster/run/report.h"

struct journal_copy {
    struct description *ledger; /* counted */
    uint64_t id;
};

struct journal_copy *journal_copy_new(const struct mount *mount)
{
    struct journal_copy *copy;

    if (mount->life->ledger == nullptr) {
        return nullptr;
    }
    copy = sim_alloc(sizeof *copy);
    copy->ledger = description_copy_memory(mount->life->ledger);
    copy->id = description_ino(mount->life->ledger);
    return copy;
}

void journal_copy_free(struct journal_copy *copy)
{
    if (copy != nullptr) {
        description_release(copy->ledger);
        free(copy);
    }
}

bool journal_copy_replay(const struct journal_copy *copy, int64_t until_ns)
{
    static struct machine *machine;
    struct description *ledger = description_copy_memory(copy->ledger);
    char *id = sim_format("%" PRIu64, copy->id);
    const char *argv[] = { "gabion-replay", mounts_source(), id, nullptr };
    struct process *process;

    machine = machine != nullptr ? machine : machine_new("clone");
    process = process_run(machine, "replay", "replay_main", argv);
    if (description_give(ledger, process) != REPLAY_LEDGER_FD) {
        abort();
    }
    description_release(ledger);
    free(id);
    if (!process_wait(process, until_ns)) {
        process_kill(process);
    }
    report_count("mount.replay_%s", process->status == REPLAY_SAVED   ? "saved"
                                    : process->status == REPLAY_EMPTY ? "empty"
                                    : process->status == PROCESS_KILLED
                                        ? "killed"
                                        : "failed");
    trace(TRACE_STEPS, "a replay ends with %d: %s", process->status,
          process->last_error);
    return process->status == REPLAY_SAVED || process->status == REPLAY_EMPTY;
}
