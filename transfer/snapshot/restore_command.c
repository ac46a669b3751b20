/* gabion snapshot restore and rollback. Both apply a diff whose goal is the
 * snapshot. Its source is nothing, or a new snapshot of the live directory. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "cli/output/json.h"
#include "cluster/meta/temporary_name.h"
#include "common/file_flags.h"
#include "common/random.h"
#include "common/terminal/path_print.h"
#include "common/text/size_text.h"

#include "client/api/snapshot_find.h"
#include "client/bulk/bulk.h"
#include "transfer/apply/apply.h"
#include "transfer/apply/quota_check.h"
#include "transfer/apply/succession.h"
#include "transfer/command/command.h"
#include "transfer/command/read_hold.h"
#include "transfer/snapshot/report.h"

/* Only a rollback calls succession_run(). */
PROPERTY_ASSERT(QUOTA, RESTORE, DROP);
PROPERTY_ASSERT(TRASH_RULE, RESTORE, DROP);
PROPERTY_ASSERT(SCHEDULE, RESTORE, DROP);
PROPERTY_ASSERT(QUOTA, ROLLBACK, KEEP);
PROPERTY_ASSERT(TRASH_RULE, ROLLBACK, KEEP);
PROPERTY_ASSERT(SCHEDULE, ROLLBACK, KEEP);
PROPERTY_ASSERT(MIRROR, RESTORE, DROP);

struct restoration {
    const struct command_run *run; /* borrowed */
    struct command_version version;
    struct tree_path target;
    Gabion__Snapshot *before; /* owned: of `target`; NULL: that is empty */
    bool is_rollback;
    char temporary[40];
    struct report_counts counts;
    struct apply_totals totals;
};

static void print_json(const struct restoration *work)
{
    json_t *result = json_object();
    json_t *kept = json_object();

    json_put(&result, "path", json_text(work->target.path));
    json_put(&result, "snapshot", json_text(work->version.name));
    json_put(&result, "previous_snapshot",
             work->before != nullptr ? json_text(work->before->name)
                                     : json_null());
    for (enum report_change change = 0; change < REPORT_CHANGES; change++) {
        json_put(&result, report_change_names[change],
                 json_uint(work->counts.n[change]));
    }
    json_put(&result, "cloned_bytes", json_uint(work->totals.cloned_size));
    json_put(&result, "copied_bytes", json_uint(work->totals.copied_size));
    json_put(&result, "problems", json_uint(work->totals.n_problems));
    for (enum property property = 0; property < PROPERTIES; property++) {
        if (work->totals.n_kept[property] > 0) {
            json_put(&kept, property_name(property),
                     json_uint(work->totals.n_kept[property]));
        }
    }
    json_put(&result, "kept", kept);
    json_print(result, stdout);
}

static void print_text(const struct restoration *work)
{
    (void)fputs(work->before != nullptr ? "rolled back " : "restored ", stdout);
    path_print(work->target.path, stdout);
    (void)putchar(':');
    for (enum report_change change = 0; change < REPORT_CHANGES; change++) {
        if (work->before != nullptr || change == REPORT_ADDED) {
            (void)printf(" %" PRIu64 " %s,", work->counts.n[change],
                         report_change_names[change]);
        }
    }
    (void)printf(" %s cloned", size_text(work->totals.cloned_size).text);
    if (work->totals.copied_size > 0) {
        (void)printf(", %s copied from another volume",
                     size_text(work->totals.copied_size).text);
    }
    if (work->before != nullptr) {
        (void)fputs("\nthe previous state is kept as ", stdout);
        path_print(work->target.path, stdout);
        (void)printf("@%s", work->before->name);
    }
    (void)putchar('\n');
}

static void print_notes(const struct apply_totals *totals)
{
    for (enum property property = 0; property < PROPERTIES; property++) {
        uint64_t n = totals->n_kept[property];

        if (n > 0) {
            (void)fprintf(stderr,
                          "gabion: note: kept the present %s of %" PRIu64
                          " path%s\n",
                          property_name(property), n, n > 1 ? "s" : "");
        }
    }
    if (totals->n_buckets > 0) {
        (void)fprintf(stderr,
                      "gabion: warning: %" PRIu64
                      " bucket%s got the settings of the snapshot: check the "
                      "owner, policy and lifecycle rules\n",
                      totals->n_buckets, totals->n_buckets > 1 ? "s" : "");
    }
}

static void describe_failure(const struct restoration *work, const char *why)
{
    struct errmsg *msg = work->run->msg;

    if (work->before != nullptr) {
        errmsg_set(msg,
                   "the rollback is incomplete: %s; run it again, or roll back "
                   "to the snapshot %s",
                   why, work->before->name);
    } else if (work->is_rollback) {
        errmsg_set(msg,
                   "the rollback is incomplete: %s; run it again, and remove "
                   "%.*s/%s if it exists",
                   why, (int)work->target.directory_length, work->target.path,
                   work->temporary);
    } else if (work->target.ino != 0 || work->totals.n_problems > 0) {
        errmsg_set(msg, "the copy in %s is incomplete: %s", work->target.path,
                   why);
    } else {
        errmsg_set(msg, "cannot restore: %s; remove %.*s/%s if it exists", why,
                   (int)work->target.directory_length, work->target.path,
                   work->temporary);
    }
}

static int compare_and_apply(struct restoration *work, struct client *client)
{
    struct diff_root roots[DIFF_SIDES] = { [DIFF_GOAL] = work->version.root };
    const struct tree_path *target = &work->target;
    struct tree_call call = *work->run->call;
    struct errmsg why = { "" };
    struct diff diff;
    const struct apply_config config = {
        .client = client,
        .diff = &diff,
        .operation =
            work->is_rollback ? PROPERTY_AT_ROLLBACK : PROPERTY_AT_RESTORE,
        .root = target->ino,
        .parent = target->directory,
        .name = target->path + target->directory_length + 1,
        .temporary = work->temporary,
        .path = target->path,
        .problems = stderr,
        .msg = &why,
        .progress = work->run->progress,
        .rollback = work->is_rollback ? &call : nullptr,
    };
    bool is_refused = false;
    int rc;

    call.rpc = work->run->cluster.rpc;
    (void)snprintf(work->temporary, sizeof work->temporary,
                   TEMPORARY_OF_RESTORE "%016" PRIx64, random_id());
    if (work->before != nullptr) {
        roots[DIFF_SOURCE] =
            (struct diff_root){ work->before->number, target->ino, S_IFDIR };
    }
    rc = diff_init(&diff, work->run->meta, roots, config.progress);
    if (rc == 0 && !work->is_rollback) {
        rc = quota_check_copy(&config, work->run->msg);
        is_refused = rc == -EDQUOT;
    }
    if (rc == 0) {
        rc = apply_diff(&config, &work->totals);
        work->counts = report_count(&diff); /* without what it has reused */
    }
    if (rc == -EXDEV && work->before != nullptr) {
        rc = diff_keep_nothing(&diff, roots, config.progress);
        rc = rc != 0 ? rc : apply_diff(&config, &work->totals);
    }
    progress_clear(config.progress);
    if (rc == 0 && work->is_rollback) {
        rc = succession_run(&config, call, &why);
    }
    diff_close(&diff);
    if (rc != 0 && !is_refused) {
        describe_failure(work,
                         why.text[0] != '\0' ? why.text : diff_error_text(rc));
    }
    return rc;
}

/* A confined client can connect only to its own directory. */
static int connect_to_top(const struct command_run *run,
                          struct client **ret_client)
{
    const char *top = tree_path_top(run->cluster.rpc, run->cluster.map).path;
    struct client_config config = command_client_config(run, false);

    config.subdir = top + (top[0] == '/');
    run->msg->text[0] = '\0';
    return fs_connect(&config, run->is_interrupted, ret_client, run->msg);
}

/* Connecting closes the session of a command that was killed on this machine.
 * The snapshot follows that, so that it misses no op that was still in flight.
 */
static int restore(struct restoration *work)
{
    const struct command_run *run = work->run;
    struct client *client = nullptr;
    struct read_hold hold = {
        .run = run,
        .command = work->is_rollback ? "rollback" : "restore",
        .path = work->is_rollback ? work->target.path : nullptr
    };
    int rc = read_hold_add(&hold, work->version.root.snapshot);

    if (rc == 0) {
        rc = connect_to_top(run, &client);
    }
    if (rc == 0 && work->is_rollback && work->target.ino != 0) {
        rc = command_take_snapshot(run, &work->target, "before-rollback",
                                   &work->before);
        rc = rc != 0 ? rc : read_hold_add(&hold, work->before->number);
    }
    if (rc == 0 && work->is_rollback) {
        bulk_set_undo(client, true);
    }
    if (rc == 0) {
        rc = compare_and_apply(work, client);
    }
    read_hold_close(&hold, rc == 0);
    (void)fs_disconnect(client); /* each change is durable already */
    print_notes(&work->totals);
    if (rc != 0) {
        return rc == -EINVAL ? -EIO : rc;
    }
    (run->call->json ? print_json : print_text)(work);
    if (work->totals.n_problems > 0) {
        describe_failure(work, "some changes were refused");
        return -EPERM;
    }
    return 0;
}

/* An append-only directory would keep the copy under its temporary name. */
static int check_parent(const struct restoration *work)
{
    struct snapshot_inode parent = { .attr.ino = work->target.directory };
    int rc = snapshot_find_attr(work->run->meta, &parent);

    if (rc != 0 || file_flags_protect(parent.attr.file_flags)) {
        errmsg_set(
            work->run->msg, "cannot create %s: %s", work->target.path,
            rc != 0 ? diff_error_text(rc)
                    : "its directory is immutable or append-only (see lsattr)");
        return rc != 0 ? rc : -EPERM;
    }
    return 0;
}

/* The target must be missing from an existing directory, or be an empty one. */
static int check_target(const struct restoration *work)
{
    const struct tree_path *target = &work->target;
    struct snapshot_inode live = { .attr.ino = target->ino };
    int rc;

    if (target->ino == 0) {
        const char *slash =
            strchr(target->path + target->directory_length + 1, '/');

        if (slash != nullptr) {
            errmsg_set(work->run->msg,
                       "the directory %.*s does not exist in the Gabion "
                       "filesystem",
                       (int)(slash - target->path), target->path);
        }
        return slash != nullptr ? -ENOENT : check_parent(work);
    }
    rc = snapshot_find_attr(work->run->meta, &live);
    if (rc != 0) {
        errmsg_set(work->run->msg, "%s: %s", target->path, diff_error_text(rc));
    } else if (!S_ISDIR(target->type) || !S_ISDIR(work->version.root.type) ||
               live.attr.size > 0) {
        errmsg_set(work->run->msg,
                   "%s already exists: give a new name, or use gabion snapshot "
                   "rollback",
                   target->path);
        rc = -EEXIST;
    }
    return rc;
}

int command_restore(const struct command_run *run)
{
    const char *const *operands = run->call->operands;
    struct restoration work = { .run = run };
    int rc = command_find_version(run, operands[0], &work.version);

    if (rc == 0) {
        rc = tree_path_find(run->cluster.rpc, run->cluster.map, operands[1],
                            &work.target, run->msg);
    }
    if (rc == 0) {
        rc = check_target(&work);
    }
    return rc != 0 ? rc : restore(&work);
}

int command_rollback(const struct command_run *run)
{
    struct restoration work = { .run = run, .is_rollback = true };
    int rc;

    if (tree_path_is_client(run->cluster.rpc)) {
        errmsg_set(run->msg, "only administrators may roll back, because that "
                             "takes a snapshot: use gabion snapshot restore");
        return -EACCES;
    }
    rc = command_find_version(run, run->call->operands[0], &work.version);
    if (rc == 0) {
        rc = command_check_directory(run, &work.version, true);
    }
    if (rc != 0) {
        return rc;
    }
    work.target = work.version.live;
    if (property_rule(PROPERTY_MIRROR, PROPERTY_AT_ROLLBACK) ==
            PROPERTY_RULE_REFUSE &&
        bulk_is_mirrored(run->meta, work.target.directory)) {
        errmsg_set(run->msg,
                   "%s is in a read-only mirror: see gabion mirror promote",
                   work.target.path);
        return -EROFS;
    }
    rc = work.target.ino != 0 ? 0 : check_target(&work);
    if (rc == 0) {
        rc = restore(&work);
    }
    gabion__snapshot__free_unpacked(work.before, nullptr);
    return rc;
}
