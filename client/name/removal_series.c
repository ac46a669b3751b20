#include "client/name/removal_series.h"

#include <stdlib.h>
#include <string.h>

#include "cluster/meta/trash_series.h"
#include "common/checksum.h"
#include "common/thread/process.h"

constexpr int64_t IDLE_NS = 60000000000;

/* How far the time of the last removal in the ledger may be behind. */
constexpr int64_t RECORD_NS = 1000000000;

/* Runtimes such as Go's move one task between threads. Processes count as one
 * program if they have the same name and parent, like those of `xargs rm`. */
static pid_t read_process(pid_t thread, uint32_t *ret_program)
{
    char status[256];
    size_t n = process_read(thread, "status", status, sizeof status);
    pid_t process = (pid_t)process_status_number(status, "\nTgid:");

    /* The first line has the name. */
    *ret_program = n == 0
                       ? 0
                       : checksum_crc32c(status, strcspn(status, "\n")) +
                             (uint32_t)process_status_number(status, "\nPPid:");
    return process > 0 ? process : thread;
}

static size_t index_of(pid_t id)
{
    return (uint32_t)id % REMOVAL_SERIES_SLOTS;
}

/* Returns 0 if the thread is not cached. */
static pid_t find_process(struct removal_series *series, pid_t thread)
{
    uint64_t pair = series->threads[index_of(thread)];

    return pair >> 32 == (uint32_t)thread ? (pid_t)(uint32_t)pair : 0;
}

static void describe(struct removal_series *series,
                     const struct removal_series_slot *slot,
                     Gabion__SavedRemovals *saved)
{
    saved->process = slot->process;
    saved->thread = slot->thread;
    saved->program = series->programs[index_of(slot->thread)];
    saved->series = slot->series;
    saved->last_ns = slot->last_ns;
}

static void record(struct removal_series *series,
                   struct removal_series_slot *slot)
{
    Gabion__SavedRemovals saved = GABION__SAVED_REMOVALS__INIT;

    describe(series, slot, &saved);
    slot->recorded_ns = slot->last_ns;
    ledger_put(series->ledger,
               LEDGER_KEY(LEDGER_REMOVALS, (uint64_t)(slot - series->slots), 0),
               &saved.base);
}

void removal_series_save(struct removal_series *series,
                         struct arena *arena,
                         Gabion__SavedMount *saved)
{
    for (size_t i = 0; i < REMOVAL_SERIES_SLOTS; i++) {
        if (series->slots[i].process != 0) {
            describe(series, &series->slots[i],
                     SAVED_ADD(arena, saved, removals, saved_removals));
        }
    }
}

void removal_series_load(struct removal_series *series,
                         const Gabion__SavedRemovals *saved)
{
    struct removal_series_slot *slot = &series->slots[index_of(saved->process)];

    series->programs[index_of(saved->thread)] = saved->program;
    series->threads[index_of(saved->thread)] =
        (uint64_t)saved->thread << 32 | (uint32_t)saved->process;
    slot->process = saved->process;
    slot->thread = saved->thread;
    slot->series = saved->series;
    slot->last_ns = saved->last_ns;
    record(series, slot);
}

int64_t removal_series_extend(struct removal_series *series,
                              pid_t thread,
                              int64_t now_ns)
{
    pid_t process = find_process(series, thread);
    struct removal_series_slot *slot;

    if (thread <= 0) {
        return 0;
    }
    if (process == 0) {
        uint32_t program;

        process = read_process(thread, &program);
        series->programs[index_of(thread)] = program;
        series->threads[index_of(thread)] =
            (uint64_t)thread << 32 | (uint32_t)process;
    }
    slot = &series->slots[index_of(process)];
    if (slot->process != process || llabs(now_ns - slot->last_ns) > IDLE_NS) {
        slot->series =
            trash_series_of(now_ns, series->programs[index_of(thread)]);
        slot->process = process;
        slot->recorded_ns = 0;
    }
    slot->thread = thread;
    slot->last_ns = now_ns;
    if (llabs(now_ns - slot->recorded_ns) > RECORD_NS) {
        record(series, slot);
    }
    return slot->series;
}

void removal_series_end(struct removal_series *series, pid_t thread)
{
    pid_t process = find_process(series, thread);
    struct removal_series_slot *slot = &series->slots[index_of(process)];

    if (process != 0 && slot->process == process) {
        slot->process = 0;
        ledger_erase(series->ledger,
                     LEDGER_KEY(LEDGER_REMOVALS, index_of(process), 0));
    }
}
