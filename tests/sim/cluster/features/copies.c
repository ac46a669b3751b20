/* The commands that compare and copy snapshots (docs/restoring.md and
 * backup.md). Their results must agree with walks of the trees. */
#include <stdlib.h>
#include <string.h>

#include "tests/sim/cluster/admin/cluster.h"
#include "tests/sim/cluster/admin/command.h"
#include "tests/sim/cluster/disk/disk.h"
#include "tests/sim/cluster/features/manifest.h"

/* A tree, with the snapshot "old" of an earlier state. */
struct versions {
    const char *top;
    const struct manifest *old;
    const struct manifest *now;
};

static struct versions make_versions(struct episode *episode)
{
    struct versions tree = { .top = episode_path(episode, "tree") };

    if (episode->feature != &feature_convert && rng_one_in(&episode->rng, 2)) {
        episode_gabion(episode, 0, "volume create %s", tree.top);
    } else {
        MUST(episode, sys_mkdir(episode_writer(episode, 0), tree.top, 0755));
    }
    tree.old = manifest_change(episode, tree.top, CHANGES_ANY);
    episode_gabion(episode, 0, "snapshot create %s old", tree.top);
    tree.now = manifest_change(episode, tree.top, CHANGES_ANY);
    return tree;
}

/* For a command that the manual says to repeat after an interruption. Returns
 * false if a first attempt has been killed or has failed, or there was none. */
static bool survives_kill(struct episode *episode, const char *line)
{
    struct process *command;

    if (episode->is_abandoned || !choose_flag("fault.command_kill", 50)) {
        return false;
    }
    command = gabion_start("%s", line);
    process_pause_at(command, POINT_SEND,
                     (unsigned)rng_scale(&episode->rng, 30, 300),
                     now_ns() + 20 * SECOND);
    if (command->is_alive) {
        report_count("fault.command_kill");
    }
    return gabion_wait(command, 0) == 0;
}

/* --------------------------------------------------------------------- diff */

static const struct manifest_item *find_inode(const struct manifest *manifest,
                                              ino_t ino)
{
    for (size_t i = 0; i < manifest->n; i++) {
        if (manifest->items[i].stat.st_ino == ino) {
            return &manifest->items[i];
        }
    }
    return nullptr;
}

static bool has_line(const char *diff,
                     char mark,
                     const struct manifest *manifest,
                     const struct manifest_item *item)
{
    char *line = sim_format("%c\t%s%s%s\n", mark, manifest->top, item->path,
                            S_ISDIR(item->stat.st_mode) ? "/" : "");
    bool has = strstr(diff, line) != nullptr;

    free(line);
    return has;
}

/* Names of files with hard links can be paired in several ways. */
static void check_side(struct episode *episode,
                       const char *diff,
                       char mark,
                       const struct manifest *side,
                       const struct manifest *other_side)
{
    for (size_t i = 0; i < side->n; i++) {
        const struct manifest_item *item = &side->items[i];
        const struct manifest_item *other =
            find_inode(other_side, item->stat.st_ino);

        if (other != nullptr && !S_ISDIR(item->stat.st_mode) &&
            item->stat.st_nlink + other->stat.st_nlink > 2) {
            continue;
        }
        episode_claim(episode,
                      has_line(diff, mark, side, item) == (other == nullptr),
                      "wrong name", "%c %s in\n%s", mark, item->path, diff);
        if (other != nullptr && mark == '+' &&
            strcmp(item->text, other->text) != 0) {
            episode_claim(episode, has_line(diff, 'M', side, item),
                          "change is missing", "%s in\n%s", item->path, diff);
        }
    }
}

static void run_diff(struct episode *episode)
{
    struct versions tree = make_versions(episode);
    const char *diff =
        episode_gabion(episode, 0, "snapshot diff %s@old", tree.top);

    check_side(episode, diff, '-', tree.old, tree.now);
    check_side(episode, diff, '+', tree.now, tree.old);
    (void)manifest_expect(episode, tree.old,
                          episode_path(episode, "tree/.snapshots/old"));
    episode->kept = tree.now;
}

/* ------------------------------------------------------------------- copies */

static void run_restore(struct episode *episode)
{
    struct versions tree = make_versions(episode);
    const char *copy = episode_path(episode, "copy");

    episode_gabion(episode, 0, "snapshot restore %s@old %s", tree.top, copy);
    MUST(episode, remove_tree(episode_writer(episode, 1), tree.top));
    episode_sync(episode);
    episode->kept = manifest_expect(episode, tree.old, copy);
}

static void run_rollback(struct episode *episode)
{
    struct versions tree = make_versions(episode);
    char *line = sim_format("snapshot rollback %s@old", tree.top);

    if (rng_one_in(&episode->rng, 4)) {
        MUST(episode, remove_tree(episode_writer(episode, 1), tree.top));
        episode_sync(episode);
    }
    if (!survives_kill(episode, line)) {
        episode_gabion(episode, 0, "%s", line);
    }
    episode->kept = manifest_expect(episode, tree.old, tree.top);
    free(line);
}

static void run_backup(struct episode *episode)
{
    struct versions tree = make_versions(episode);
    const char *copy = episode_path(episode, "copy");

    files_mkdir(sim_cluster.console, "/backup");
    episode_gabion(episode, 0, "send %s@old --to /backup/%u --plaintext",
                   tree.top, episode->uid);
    episode_gabion(episode, 0, "send %s --to /backup/%u --plaintext", tree.top,
                   episode->uid);
    episode_gabion(episode, 0, "receive %s --from /backup/%u", copy,
                   episode->uid);
    (void)manifest_expect(episode, tree.old,
                          episode_path(episode, "copy/.snapshots/old"));
    episode->kept = manifest_expect(episode, tree.now, copy);
}

static void clear_backup(struct episode *episode)
{
    (void)gabion_run(NEVER, "send %s/tree --to /backup/%u --forget",
                     episode->path, episode->uid);
    if (episode->is_abandoned) {
        (void)gabion_run(NEVER, "receive %s/copy --abort", episode->path);
    }
}

static void run_convert(struct episode *episode)
{
    struct versions tree = make_versions(episode);
    const char *outside = episode_path(episode, "outside");

    episode_write(episode, episode_writer(episode, 0), outside, 1, 0);
    episode_sync(episode);
    episode_gabion(episode, 0, "volume convert %s --yes", tree.top);
    EXPECT(episode,
           sys_rename(episode_reader(episode), outside,
                      episode_path(episode, "tree/inside"), 0),
           -EXDEV);
    episode->kept = manifest_expect(episode, tree.now, tree.top);
}

static void clear_convert(struct episode *episode)
{
    if (episode->is_abandoned) {
        (void)gabion_run(NEVER, "volume convert %s/tree --yes", episode->path);
        (void)gabion_run(NEVER, "volume convert %s/tree --abort",
                         episode->path);
    }
}

const struct feature feature_diff = { "diff", 15, run_diff, nullptr };
const struct feature feature_restore = { "restore", 15, run_restore, nullptr };
const struct feature feature_rollback = { "rollback", 20, run_rollback,
                                          nullptr };
const struct feature feature_backup = { "backup", 15, run_backup,
                                        clear_backup };
const struct feature feature_convert = { "convert", 10, run_convert,
                                         clear_convert };
