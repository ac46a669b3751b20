/* What keeps old data for a time: the trash (docs/restoring.md), and schedules,
 * holds and locks of snapshots (docs/snapshots.md). */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/admin/cluster.h"
#include "tests/sim/cluster/admin/command.h"
#include "tests/sim/cluster/admin/history.h"
#include "tests/sim/cluster/features/manifest.h"

/* -------------------------------------------------------------------- trash */

/* A new rule may also keep what was removed just before it. */
static const struct manifest *fill_trash(struct episode *episode,
                                         const char *period)
{
    const char *top = episode_path(episode, "tree");
    const struct manifest *tree;

    MUST(episode, sys_mkdir(episode_writer(episode, 0), top, 0755));
    tree = manifest_change(episode, top, CHANGES_NO_REMOVALS);
    episode_gabion(episode, 0, "trash set %s --keep %s", episode->path, period);
    MUST(episode, remove_tree(episode_writer(episode, 1), top));
    episode_sync(episode);
    return tree;
}

static size_t count_trash(struct episode *episode)
{
    json_t *list = json_loads(
        episode_gabion(episode, 0, "trash list %s --json", episode->path), 0,
        nullptr);
    size_t n = json_array_size(json_object_get(list, "entries"));

    json_decref(list);
    return n;
}

/* A fault can divide the work of a program into several removals. */
static void restore_trash(struct episode *episode, const struct manifest *tree)
{
    size_t n = count_trash(episode);

    episode_claim(episode, n == tree->n, "wrong number of entries",
                  "%zu instead of %zu", n, tree->n);
    episode_gabion(episode, 0, "trash restore %s%s", tree->top,
                   episode_has_faults(episode) ? " --all" : "");
    episode->kept = manifest_expect(episode, tree, tree->top);
}

static void run_trash(struct episode *episode)
{
    restore_trash(episode, fill_trash(episode, "3000d"));
}

/* failures.md, "If most clocks are wrong". The first wait lets the leaders date
 * the entries. */
static void run_wrong_date(struct episode *episode)
{
    const struct manifest *tree = fill_trash(episode, "7d");
    const int64_t step_ns = SECOND * 30 * 86400;
    unsigned n_hosts = sim_cluster.n_hosts;

    if (choose_flag("fault.wrong_date", 100)) {
        struct event *event;

        thread_sleep(2 * SECOND);
        event = event_begin(EVENT_CLOCK, nullptr);
        trace(TRACE_STEPS, "fault: all hosts' clocks are a month ahead");
        for (unsigned i = 0; i < n_hosts; i++) {
            sim_cluster.hosts[i]->wall_error_ns += step_ns;
        }
        thread_sleep(12 * SECOND);
        for (unsigned i = 0; i < n_hosts; i++) {
            sim_cluster.hosts[i]->wall_error_ns -= step_ns;
        }
        trace(TRACE_STEPS, "fault ends: all hosts' clocks are a month ahead");
        event_end(event);
    }
    restore_trash(episode, tree);
}

static void run_expiry(struct episode *episode)
{
    int64_t since_ns;

    (void)fill_trash(episode, "3s");
    since_ns = now_ns();
    while (episode_waits(episode, since_ns, "trash does not expire") &&
           count_trash(episode) > 0) {
    }
}

static void clear_trash(struct episode *episode)
{
    (void)gabion_run(NEVER, "trash set %s --off", episode->path);
    (void)gabion_run(NEVER, "trash empty %s", episode->path);
}

/* ---------------------------------------------------------------- schedules */

/* Whether the directory has exactly one scheduled snapshot, which is
 * not `name`. It then sets `name`. */
static bool has_replaced(struct episode *episode, char name[NAME_MAX + 1])
{
    struct sys_entry *entries = nullptr;
    int n =
        MUST(episode, sys_list(episode_reader(episode),
                               episode_path(episode, ".snapshots"), &entries));
    const char *scheduled = name;
    unsigned n_scheduled = 0;
    bool has;

    for (int i = 0; i < n; i++) {
        if (strstr(entries[i].name, "auto") == entries[i].name) {
            scheduled = entries[i].name;
            n_scheduled++;
        }
    }
    has = n_scheduled == 1 && strcmp(scheduled, name) != 0;
    if (has) {
        memmove(name, scheduled, NAME_MAX + 1);
    }
    free(entries);
    return has;
}

static void run_schedule(struct episode *episode)
{
    const struct manifest *tree =
        manifest_change(episode, episode->path, CHANGES_ANY);
    const char *path = episode->path;
    char name[NAME_MAX + 1] = "";

    episode_gabion(episode, 0, "snapshot create %s manual", path);
    episode_gabion(episode, 0, "snapshot hold %s@manual audit", path);
    episode_gabion(episode, 1, "snapshot delete %s@manual", path);
    episode_gabion(episode, 0, "snapshot lock %s@manual --for 2s --yes", path);
    episode_gabion(episode, 0, "snapshot schedule %s --every 3s --last 1",
                   path);
    episode->kept = manifest_change(episode, path, CHANGES_ANY);
    for (unsigned i = 0; i < 2; i++) {
        int64_t since_ns = now_ns();

        while (episode_waits(episode, since_ns, "snapshot is not replaced") &&
               !has_replaced(episode, name)) {
        }
    }
    episode_gabion(episode, 0, "snapshot schedule %s --off", path);
    (void)manifest_expect(episode, tree,
                          episode_path(episode, ".snapshots/manual"));
}

static void clear_schedule(struct episode *episode)
{
    if (episode->is_abandoned) {
        (void)gabion_run(NEVER, "snapshot schedule %s --off", episode->path);
    }
}

const struct feature feature_trash = { "trash", 20, run_trash, clear_trash };
const struct feature feature_wrong_date = { "wrong_date", 15, run_wrong_date,
                                            clear_trash };
const struct feature feature_expiry = { "expiry", 10, run_expiry, clear_trash };
const struct feature feature_schedule = { "schedule", 15, run_schedule,
                                          clear_schedule };
