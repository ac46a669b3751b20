#include "tests/sim/cluster/admin/administrator.h"

#include <sys/param.h>

#include "tests/sim/cluster/admin/backups.h"
#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/conduct/calm.h"
#include "tests/sim/cluster/workload/work.h"

constexpr int64_t PATIENCE_NS = 20 * SECOND;

static bool kills_commands;

bool administrator_attend(struct process *command, struct rng *rng)
{
    int64_t limit_ns = MIN(PATIENCE_NS, actions_left_ns() + SECOND);

    if (rng_one_in(rng, 5) && kills_commands) {
        process_pause_at(command, POINT_SEND, (unsigned)rng_scale(rng, 2, 100),
                         now_ns() + limit_ns);
        if (command->is_alive) {
            report_count("fault.command_kill");
        }
        limit_ns = 0;
    }
    (void)gabion_wait(command, limit_ns);
    calm_check_inspection(command);
    return command->status == 0;
}

bool administrator_change(struct process *command, struct rng *rng)
{
    struct event *event = event_begin(EVENT_CHANGE, nullptr);
    bool is_done = administrator_attend(command, rng);

    event_end(event);
    return is_done;
}

static bool has_trash(void)
{
    return choose_flag("admin.trash", 15);
}

void administrator_prepare(void)
{
    struct rng rng = rng_named("first policy", 0);

    if (choose_flag("admin.zones", 25)) {
        struct rng own = rng_named("first zones", 0);

        (void)node_commands_set_zones(&own, nullptr);
    }
    if (choose_flag("admin.first_policy", 35)) {
        (void)setting_commands_set_policy(&rng);
    }
    setting_commands_prepare();
    tier_commands_prepare();
    if (has_trash()) {
        (void)gabion_require(SETTLE_NS,
                             "trash set " WORK_DIRECTORY " --keep %ds",
                             (int)choose_scale("setting.trash_keep", 2, 200));
    }
    if (choose_flag("admin.quota", 15)) {
        (void)gabion_require(SETTLE_NS, "quota set " WORK_DIRECTORY
                                        " --bytes 1T --files 1M");
    }
}

void administrator_start(void)
{
    int64_t gap_ns = choose_scale("command.gap_ms", 6000, 20000) * MILLISECOND;
    const struct action_lane lanes[] = {
        { "admin.nodes", node_commands, gap_ns, false, nullptr },
        { "admin.settings", setting_commands, gap_ns, false, nullptr },
        { "admin.shards", shard_commands, gap_ns, false, nullptr },
        { "admin.inspect", inspections, gap_ns, false, nullptr },
    };

    kills_commands = choose_flag("fault.command_kill", 50);
    for (size_t i = 0; i < sizeof lanes / sizeof *lanes; i++) {
        if (choose_flag(lanes[i].name, 45)) {
            actions_start(&lanes[i]);
        }
    }
    tier_commands_start(gap_ns);
}

void administrator_finish(void)
{
    struct event *event = event_begin(EVENT_CHANGE, nullptr);

    setting_commands_finish();
    backups_release();
    node_commands_finish();
    setting_commands_restore_default(); /* it needs the replaced nodes */
    shard_commands_finish();
    event_end(event);
}

void administrator_end_trash(void)
{
    if (has_trash()) {
        (void)gabion_require(SETTLE_NS, "trash set " WORK_DIRECTORY " --off");
        (void)gabion_require(SETTLE_NS, "trash empty " WORK_DIRECTORY);
    }
}
