/* gabion volume convert. All its state is in the tree:
 *
 *   directory   draft      twin            a repeated command
 *   sealed      any        absent          copies again, or aborts
 *   sealed      absent     the copy        passes on the rules, and exchanges
 *   the copy    absent     the original    removes that */
#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <string.h>

#include "cli/admin/volume.h"
#include "cli/consent.h"
#include "cli/output/json.h"
#include "cluster/meta/ino.h"
#include "cluster/meta/temporary_name.h"
#include "common/checksum.h"
#include "common/terminal/path_print.h"
#include "proto/wire.h"

#include "client/api/fs_whole.h"
#include "client/api/snapshot_find.h"
#include "client/bulk/bulk.h"
#include "transfer/apply/succession.h"
#include "transfer/command/command.h"
#include "transfer/convert/convert.h"

#define SNAPSHOT_PREFIX "converting"

/* -------------------------------------------------------------------- state */

/* `ret_attr->ino` is 0 if the name does not exist. */
static int look_up(const struct conversion *work,
                   uint64_t parent,
                   const char *name,
                   Gabion__Attr *ret_attr)
{
    struct snapshot_inode inode = { .attr.ino = parent };
    int rc =
        snapshot_find_child(bulk_meta(work->client), wire_text(name), &inode);

    if (rc == 0 && inode.attr.data_version == 0) {
        rc = snapshot_find_attr(bulk_meta(work->client), &inode);
    }
    *ret_attr = rc == 0 ? inode.attr : (Gabion__Attr){ .ino = 0 };
    return rc == -ENOENT ? 0 : rc;
}

static int read_state(struct conversion *work)
{
    uint32_t hash;
    int rc;

    cluster_map_unref(work->call.map);
    fs_whole_refresh_map(work->client);
    work->call.map = fs_whole_map(work->client);
    rc = tree_path_resolve(work->call.rpc, work->call.map, work->operand,
                           &work->directory, work->msg);
    if (rc != 0) {
        return rc;
    }
    work->name = strrchr(work->directory.path, '/') + 1;
    hash = checksum_crc32c(work->name, strlen(work->name));
    (void)snprintf(work->twin.name, sizeof work->twin.name,
                   TEMPORARY_OF_CONVERT "%08" PRIx32, hash);
    (void)snprintf(work->draft.name, sizeof work->draft.name,
                   TEMPORARY_OF_CONVERT "%08" PRIx32 ".part", hash);
    rc = bulk_get_attr(bulk_meta(work->client), work->directory.ino,
                       &work->attr);
    if (rc != 0 || work->attr.ino == FILESYSTEM_ROOT) {
        return rc;
    }
    rc = look_up(work, work->attr.parent, work->twin.name, &work->twin.attr);
    return rc != 0 ? rc
                   : look_up(work, work->attr.parent, work->draft.name,
                             &work->draft.attr);
}

static bool is_converted(const struct conversion *work)
{
    return work->attr.ino == FILESYSTEM_ROOT ||
           ino_realm(work->attr.ino) != ino_realm(work->attr.parent);
}

/* The copy is complete, and may have taken over some rules. */
static bool is_committed(const struct conversion *work)
{
    return work->attr.is_sealed && work->twin.attr.ino != 0;
}

/* Delete the temporary snapshots of this run and of earlier ones. */
static int delete_snapshots(const struct command_run *run,
                            const struct conversion *work)
{
    Gabion__ListSnapshotsReply *list = nullptr;
    int rc = snapshot_client_list(&run->cluster, false, &list, work->msg);

    for (size_t i = 0; rc == 0 && i < list->n_snapshot; i++) {
        const Gabion__Snapshot *snapshot = list->snapshot[i];
        struct errmsg why;

        if (snapshot->directory == work->attr.ino &&
            fnmatch(SNAPSHOT_PREFIX "-[0-9]*-*-*-*[0-9]", snapshot->name, 0) ==
                0 &&
            SNAPSHOT_CHANGE(&run->cluster, SNAPSHOT_DELETE, &why,
                            .id = snapshot->id) != 0) {
            (void)fprintf(
                stderr, "gabion: cannot delete the temporary snapshot %s: %s\n",
                snapshot->name, why.text);
        }
    }
    snapshot_list_free(list);
    return rc;
}

/* ------------------------------------------------------------------ copying */

/* Find the copies that an earlier run has made. Parents precede their entries.
 */
static int find_copies(const struct conversion *work, const struct diff *diff)
{
    int rc = 0;

    diff_find(diff, work->attr.ino)->copy = work->twin.attr.ino;
    for (size_t i = 0; rc == 0 && i < diff->n_names; i++) {
        const struct tree_name *name = diff->names[i].in[DIFF_GOAL];
        Gabion__Attr copy;

        rc = look_up(work, diff_find(diff, name->parent->ino)->copy, name->text,
                     &copy);
        diff->names[i].inode->copy = copy.ino;
        if (rc == 0 && copy.ino == 0) {
            errmsg_set(
                work->msg,
                "files have been removed from its copy %s: remove the rest",
                work->twin.name);
            rc = -ENOENT;
        }
    }
    return rc;
}

/* The rules pass first, so that the volume is never writable without them. */
static int copy_tree(const struct command_run *run, struct conversion *work)
{
    struct diff_root roots[DIFF_SIDES] = { 0 };
    Gabion__Snapshot *snapshot = nullptr;
    struct apply_totals unused;
    struct diff diff = { 0 };
    const struct apply_config config = { .client = work->client,
                                         .diff = &diff,
                                         .operation = PROPERTY_AT_ROLLBACK,
                                         .parent = work->attr.parent,
                                         .name = work->twin.name,
                                         .makes_volume = true,
                                         .temporary = work->draft.name,
                                         .path = work->directory.path,
                                         .msg = work->msg,
                                         .progress = run->progress,
                                         .rollback = &work->call };
    int rc = command_take_snapshot(run, &work->directory, SNAPSHOT_PREFIX,
                                   &snapshot);

    if (rc == 0) {
        work->msg->text[0] = '\0';
        roots[DIFF_GOAL] =
            (struct diff_root){ snapshot->number, work->attr.ino, S_IFDIR };
        rc = diff_init(&diff, run->meta, roots, run->progress);
    }
    if (rc == 0) {
        bulk_set_undo(work->client, false);
        rc = is_committed(work) ? find_copies(work, &diff)
                                : apply_diff(&config, &unused);
        bulk_set_undo(work->client, true);
    }
    progress_clear(run->progress);
    if (rc == 0) {
        rc = succession_run(&config, work->call, work->msg);
    }
    diff_close(&diff);
    gabion__snapshot__free_unpacked(snapshot, nullptr);
    return rc != 0 ? rc : delete_snapshots(run, work);
}

static void note_links(const struct sealed_tree *sealed)
{
    size_t n = 0;

    for (size_t i = 0; i < sealed->n_inodes; i++) {
        n += sealed_tree_is_shared(&sealed->inodes[i]);
    }
    if (n > 0) {
        (void)fprintf(stderr,
                      "gabion: note: files that are now separate from their "
                      "hard links outside the volume: %zu\n",
                      n);
    }
}

static int replace_by_copy(const struct command_run *run,
                           struct conversion *work)
{
    struct sealed_tree sealed;
    int rc;

    /* Once the copy is complete, there is no way but to finish. */
    bulk_set_undo(work->client, is_committed(work));
    rc = sealed_tree_walk(&sealed, work->client, work->attr.ino, true);
    bulk_set_undo(work->client, true);
    if (rc == -EPERM) {
        errmsg_set(work->msg,
                   "it contains locked S3 objects: wait until their locks have "
                   "ended and a gateway has released the directories");
    }
    /* The space of a discarded draft returns only later. */
    if (rc == 0 && !work->attr.is_sealed) {
        rc = convert_check_space(work, sealed.size, sealed.n_inodes);
    }
    if (rc == 0) {
        rc = copy_tree(run, work);
    }
    if (rc == 0) {
        rc = sealed_tree_exchange(&sealed, work->attr.parent, work->name,
                                  work->twin.name);
    }
    if (rc == 0) {
        note_links(&sealed);
    }
    sealed_tree_close(&sealed);
    return rc;
}

/* ------------------------------------------------------------------ running */

static int check_entries(const struct conversion *work)
{
    int rc = convert_check_entry(work, &work->draft);

    return rc != 0 ? rc : convert_check_entry(work, &work->twin);
}

/* Return to the state before the conversion, also on a full cluster. */
static int undo(const struct command_run *run, struct conversion *work)
{
    struct sealed_tree sealed;
    int rc;

    if (is_converted(work) || is_committed(work)) {
        errmsg_set(work->msg,
                   "the copy is complete: run the command without --abort");
        return -EALREADY;
    }
    /* They would keep a copy of each inode that is unsealed. */
    rc = delete_snapshots(run, work);
    if (rc != 0) {
        return rc;
    }
    rc = sealed_tree_walk(&sealed, work->client, work->attr.ino, false);
    if (rc == 0) {
        rc = sealed_tree_unseal(&sealed);
    }
    sealed_tree_close(&sealed);
    if (rc == 0) {
        volume_remove_leftovers(&work->call, work->directory.path);
        rc = check_entries(work);
    }
    return rc != 0 ? rc : convert_discard(work, &work->draft);
}

/* Undo what can be undone, and describe what remains. */
static void recover(const struct command_run *run,
                    struct conversion *work,
                    int rc)
{
    struct errmsg why = *work->msg;
    bool is_undone =
        !run->is_interrupted() && read_state(work) == 0 && undo(run, work) == 0;

    errmsg_set(work->msg, "%s; %s",
               why.text[0] != '\0' ? why.text : diff_error_text(rc),
               is_undone ? "the directory is unchanged"
                         : "it may be read-only until you repeat the command, "
                           "with or without --abort");
}

static int prepare(struct conversion *work)
{
    int rc = check_entries(work);

    if (rc == 0 && !work->attr.is_sealed) {
        rc = convert_check_usage(work);
    }
    if (rc == 0 && !work->attr.is_sealed && !work->is_implied) {
        rc = consent_ask("the directory is read-only while it is copied. "
                         "Programs must then open its files again, and hard "
                         "links to files outside it are split",
                         tree_call_option(&work->call, "yes") != nullptr,
                         work->msg);
    }
    if (rc == 0 && !is_committed(work)) {
        rc = convert_discard(work, &work->twin); /* a rollback has revived it */
    }
    return rc != 0 ? rc : convert_discard(work, &work->draft);
}

static int convert(const struct command_run *run, struct conversion *work)
{
    int rc = is_converted(work) ? 0 : convert_check_users(work);

    if (rc != 0 || work->aborts) {
        return rc != 0 ? rc : undo(run, work);
    }
    if (!is_converted(work)) {
        rc = prepare(work);
        if (rc != 0) {
            return rc;
        }
        work->msg->text[0] = '\0';
        rc = replace_by_copy(run, work);
        if (rc != 0) {
            recover(run, work, rc);
            return rc;
        }
        rc = read_state(work);
    }
    return rc == 0 && work->twin.attr.is_sealed
               ? convert_discard(work, &work->twin)
               : rc;
}

static void print(const struct conversion *work)
{
    if (work->call.json) {
        json_print(json_pack("{s:o,s:b}", "path",
                             json_text(work->directory.path), "volume",
                             is_converted(work)),
                   stdout);
    } else {
        path_print(work->directory.path, stdout);
        (void)puts(is_converted(work) ? " is a volume"
                                      : " is writable, and not a volume");
    }
}

static int run_conversion(const struct command_run *run,
                          struct conversion *work)
{
    int rc;

    work->call.rpc = run->cluster.rpc;
    rc = command_connect(run, false, &work->client);
    if (rc == 0) {
        bulk_ignore_flags(work->client); /* the copies get the same flags */
        /* All but sealing and copying must work on a full cluster. */
        bulk_set_undo(work->client, true);
        rc = tree_path_resolve(run->cluster.rpc, run->cluster.map,
                               work->operand, &work->directory, run->msg);
        rc = rc != 0 ? rc : convert_lock(work);
    }
    if (rc == 0) {
        rc = read_state(work);
    }
    if (rc == 0) {
        rc = convert(run, work);
    }
    if (rc != 0) {
        const struct errmsg why = *run->msg;

        errmsg_set(run->msg, "cannot convert %s: %s", work->operand,
                   why.text[0] != '\0' ? why.text : diff_error_text(rc));
    }
    convert_unlock(work);
    cluster_map_unref(work->call.map);
    (void)fs_disconnect(work->client);
    return rc;
}

int command_convert(const struct command_run *run)
{
    struct conversion work = { .call = *run->call,
                               .msg = run->msg,
                               .operand = run->call->operands[0],
                               .aborts = tree_call_has(run->call, "abort") };
    int rc = run_conversion(run, &work);

    if (rc == 0) {
        print(&work);
    }
    return rc;
}

/* Snapshots of the directory may be the base of a transfer. */
static int check_no_snapshots(const struct command_run *run, uint64_t directory)
{
    Gabion__ListSnapshotsReply *list = nullptr;
    int rc = snapshot_client_list(&run->cluster, false, &list, run->msg);

    for (size_t i = 0; rc == 0 && i < list->n_snapshot; i++) {
        rc = list->snapshot[i]->directory == directory ? -ENOTEMPTY : 0;
    }
    snapshot_list_free(list);
    return rc;
}

int command_convert_unused(const struct command_run *run,
                           struct tree_path *directory)
{
    struct conversion work = { .call = *run->call,
                               .msg = run->msg,
                               .operand = directory->path,
                               .is_implied = true };
    int rc = bulk_get_attr(run->meta, directory->ino, &work.attr);

    if (rc != 0 || is_converted(&work)) {
        return rc;
    }
    if (work.attr.size > 0) {
        return -ENOTEMPTY;
    }
    /* A sealed directory has the snapshot of an interrupted conversion. */
    rc = work.attr.is_sealed ? 0 : check_no_snapshots(run, directory->ino);
    rc = rc != 0 ? rc : run_conversion(run, &work);
    if (rc == 0) {
        *directory = work.directory;
        (void)fputs("gabion: note: a volume has replaced the empty directory ",
                    stderr);
        path_print(directory->path, stderr);
        (void)fputs(": if it is in use, mount or enter it again\n", stderr);
    }
    return rc;
}
