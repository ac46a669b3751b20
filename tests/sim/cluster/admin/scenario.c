#include "tests/sim/cluster/admin/scenario.h"

#include "tests/sim/cluster/os/process.h"
#include "tests/sim/cluster/run/report.h"

void scenario_run(void)
{
    const char *const argv[] = { "gabion", "version", NULL };
    struct process *command =
        process_run(machine_new("admin"), "gabion", "ctl_main", argv);

    if (!process_wait(command, SECOND) || command->status != 0) {
        sim_fail("command", "%s", command->last_error);
    }
    trace(TRACE_STEPS, "%s", command->output);
}
