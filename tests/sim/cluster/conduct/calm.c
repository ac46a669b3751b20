#include "tests/sim/cluster/conduct/calm.h"

#include <inttypes.h>
#include <string.h>

#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/admin/scenario.h"
#include "tests/sim/cluster/os/process.h"
#include "tests/sim/cluster/run/report.h"

/* Less than the time after which a lease expires. A call may wait for several
 * recalls, of up to 250 ms each. */
constexpr int64_t CALL_NS = 2 * SECOND;

static bool is_calm;
static bool is_checked;
static unsigned unsteady = EVENT_ANY_FAULT; /* kinds of events */

void calm_choose(void)
{
    static const struct {
        const char *pattern;
        int64_t value;
    } choices[] = {
        { "fault.*", 0 },
        { "run.server", 0 },
        { "run.classes", 0 },
        { "run.tolerant", 1 },
        { "op.feature*", 1 },
        { "features.gap_s", 1 },
        { "clients.has_gateways", 1 },
        { "admin.inspect", 1 },
        { "audit.rest", 1 },
        { "audit.trials", 0 },
        { "admin.query", 1 },
        { "admin.scrub", 1 },
        { "admin.fsck*", 1 },
        { "shape.unequal_disks", 0 }, /* their weights would move blocks */
        { "cpu.saturated", 0 },
        { "cpu.stall_us", 100 },
        { "disk.rotational", 0 },
        { "disk.latency_us", 100 },
        { "net.latency_us", 100 },
        { "net.mb_per_s", 1000 },
    };
    bool is_aimed = scenario_is_requested() || choices_are_overridden("run.");

    is_calm = choose_flag("run.calm", is_aimed ? 0 : 10);
    if (!is_calm) {
        return;
    }
    report_count("run.calm");
    if (choose_flag("calm.changes", 30)) {
        unsteady |= EVENT_CHANGE;
    } else {
        choice_preset("command.gap_ms", 2000);
        choice_preset("admin.nodes", 0);
        choice_preset("admin.settings", 0);
        choice_preset("admin.shards", 0);
        choice_preset("admin.tiers", 0);
    }
    for (size_t i = 0; i < sizeof choices / sizeof *choices; i++) {
        choice_preset(choices[i].pattern, choices[i].value);
    }
}

bool run_is_calm(void)
{
    return is_calm;
}

void calm_begin(void)
{
    is_checked = is_calm;
}

void calm_end(void)
{
    is_checked = false;
}

bool calm_is_steady(void)
{
    return is_checked && !events_between(unsteady, nullptr, 0, now_ns());
}

void calm_check_call(int64_t began_ns, const char *text)
{
    if (now_ns() - began_ns > CALL_NS && calm_is_steady() &&
        strstr(text, "flock ") != text && strstr(text, "setlkw ") != text) {
        sim_fail("slow call without a fault", "%s takes %.3f s", text,
                 (double)(now_ns() - began_ns) / SECOND);
    }
}

/* The administrator kills a command that outlasts the work. */
void calm_check_inspection(const struct process *command)
{
    if (command->status > 0 && calm_is_steady()) {
        sim_fail("command fails without a fault", "gabion %s: status %d: %s %s",
                 command->argv[1], command->status, command->last_error,
                 command->output);
    }
}

void calm_check_count(const char *name, uint64_t n, uint64_t max)
{
    if (n > max && calm_is_steady()) {
        sim_fail("recovery without a fault", "%" PRIu64 " %s", n, name);
    }
}
