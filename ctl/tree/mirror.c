/* `gabion mirror`. gabion-transfer has all of its commands but `status`. */
#include "cli/admin/tree_path.h"
#include "cli/command_list.h"
#include "cli/help_options.h"
#include "cli/output/json.h"
#include "cli/output/mirror_figures.h"
#include "cluster/meta/ino.h"
#include "cluster/snapshot/snapshot_client.h"
#include "cluster/snapshot/snapshot_rules.h"
#include "common/terminal/path_print.h"
#include "common/text/path.h"
#include "common/text/size_text.h"

/* clang-format off */
static const char help[] =
    "gabion mirror add HOST[,HOST...]:DIR DIR [--source-identity FILE] [OPTIONS]\n"
    "gabion mirror run [DIR] [--once]\n"
    "gabion mirror status [DIR]\n"
    "gabion mirror check [DIR]\n"
    "gabion mirror switch DIR [--source-admin FILE --reverse-identity FILE] [OPTIONS]\n"
    "gabion mirror promote DIR [--force]\n"
    "gabion mirror remove DIR [--force]\n"
    "\n"
    "A mirror is a read-only directory that receives the snapshots of a directory in\n"
    "another cluster, the source. The newest one is its recovery point. Run these\n"
    "commands at the mirror's site. To fail back, mirror in the other direction.\n"
    TREE_PATHS
    "\n"
    "Commands:\n"
    "  add      make DIR a mirror, or replace its settings. DIR must be new or empty,\n"
    "           or share a snapshot with the source\n"
    "  run      pull snapshots until stopped, as gabion-mirror.service does\n"
    "  status   show the recovery points, their age, and transfers in progress\n"
    "  check    list what a failover now would lack, and fail if there is anything;\n"
    "           also list the settings in which the sites differ\n"
    "  switch   exchange roles with the source, which is a volume, and lose nothing.\n"
    "           --max-lock and --plaintext are for the new mirror\n"
    "  promote  fail over: return to the recovery point, and allow writes\n"
    "  remove   likewise, but also release the snapshot that a failback needs\n"
    "\n"
    "Options:\n"
    "  --source-identity FILE\n"
    "                   from gabion client add NAME --mode ro at the source\n"
    "  --source-admin FILE\n"
    "                   switch: an administrator's identity for the source\n"
    "  --reverse-identity FILE\n"
    "                   switch: the other site's --source-identity, on its host\n"
    "  --bandwidth RATE\n"
    "                   read at most this much file data per second, such as 50M\n"
    "  --max-age TIME   warn if the recovery point is older (default: 2h)\n"
    "  --max-lock TIME  end copied retention periods at most TIME after they arrive;\n"
    "                   0 copies no periods and no legal holds\n"
    "  --last N, --hourly N, --daily N, --weekly N, --monthly N\n"
    "                   the snapshots to keep, as in a schedule (default: the last\n"
    "                   12, 24 hourly, 30 daily, and what DIR or the source keeps)\n"
    "  --yes            add: do not ask before keeping fewer snapshots\n"
    "  --plaintext      store encrypted files even if this cluster has no key\n"
    "  --force          add: replace DIR's own files, and keep them in a snapshot\n"
    "                   switch: go on without mounts that do not send their changes\n"
    "                   promote, remove: go on if the rollback fails\n"
    "  --once           run: exit when the newest snapshot has arrived\n"
    CLUSTER_OPTIONS JSON_OPTION
    "\n"
    "Exit status: 0 success; 1 failure; 2 cluster unreachable; 3 usage error.\n"
    "\n"
    "Example:\n"
    "  gabion mirror add a1,a2:/home /home --source-identity /etc/gabion/site-a.pem\n";
/* clang-format on */

/* One mirror, as it is shown. All pointers are borrowed. */
struct row {
    const Gabion__SnapshotSchedule *schedule;
    const Gabion__MirrorReport *report;
    const char *path;
    int64_t now_ms;
    bool is_read_only;
};

static const char *find_state(const struct row *row, const char **ret_detail)
{
    if (row->schedule->mirror->is_ending) {
        *ret_detail = "if promote or remove was interrupted, repeat it";
        return "ending";
    }
    if (row->now_ms - row->schedule->tried_ms > 3 * MIRROR_REPORT_MS) {
        *ret_detail = "start gabion-mirror.service, or gabion mirror run";
        return "stopped";
    }
    if (row->report->activity[0] != '\0') {
        *ret_detail = row->report->activity;
        return "receiving";
    }
    *ret_detail = row->schedule->failure;
    return row->schedule->failure[0] != '\0' ? "failing" : "waiting";
}

static json_t *to_json(const struct row *row)
{
    const Gabion__Mirror *mirror = row->schedule->mirror;
    bool has_point = row->report->snapshot[0] != '\0';
    json_t *object = json_object();
    const char *detail;

    json_put(&object, "path", json_text(row->path));
    json_put(&object, "source_hosts", json_text(mirror->hosts));
    json_put(&object, "source_path", json_text(mirror->path));
    json_put(&object, "state", json_text(find_state(row, &detail)));
    json_put(&object, "detail", json_text(detail));
    json_put(&object, "read_only", json_boolean(row->is_read_only));
    json_put(&object, "recovery_point",
             has_point ? json_text(row->report->snapshot) : json_null());
    json_put(&object, "age_ms",
             has_point ? json_integer(
                             snapshot_mirror_age_ms(row->schedule, row->now_ms))
                       : json_null());
    json_put(&object, "late",
             json_boolean(snapshot_mirror_is_late(row->schedule, row->now_ms)));
    json_put(&object, "max_age_s", json_uint(mirror->max_age_s));
    json_put(&object, "bandwidth", json_uint(mirror->bytes_per_s));
    json_put(&object, "last", json_uint(row->schedule->last));
    json_put(&object, "hourly", json_uint(row->schedule->hourly));
    json_put(&object, "daily", json_uint(row->schedule->daily));
    json_put(&object, "weekly", json_uint(row->schedule->weekly));
    json_put(&object, "monthly", json_uint(row->schedule->monthly));
    json_put(&object, "data_bytes", json_uint(row->report->data_size));
    json_put(&object, "transfer_ms", json_uint(row->report->transfer_ms));
    return object;
}

static void print(const struct row *row, FILE *file)
{
    const Gabion__MirrorReport *report = row->report;
    int64_t age_ms = snapshot_mirror_age_ms(row->schedule, row->now_ms);
    const char *detail;
    const char *state = find_state(row, &detail);

    path_print(row->path, file);
    (void)fprintf(file, " mirrors %s:", row->schedule->mirror->hosts);
    path_print(row->schedule->mirror->path, file);
    (void)fprintf(file, "%s\n  state           %s%s%s\n",
                  row->is_read_only ? "" : ", and is not protected from writes",
                  state, detail[0] != '\0' ? ": " : "", detail);
    if (report->snapshot[0] == '\0') {
        (void)fputs("  recovery point  none yet\n", file);
        return;
    }
    (void)fprintf(file, "  recovery point  %s, %s old%s\n", report->snapshot,
                  mirror_age_text((uint64_t)age_ms).text,
                  snapshot_mirror_is_late(row->schedule, row->now_ms)
                      ? ", which exceeds --max-age"
                      : "");
    (void)fprintf(file, "  last transfer   %s in %s\n",
                  size_text(report->data_size).text,
                  mirror_age_text(report->transfer_ms).text);
}

/* Print the mirrors of `top` and below, or add them to `array`. Returns their
 * number. */
static size_t show(const struct tree_call *call,
                   const Gabion__ListSnapshotsReply *list,
                   const char *top,
                   json_t **array)
{
    Gabion__MirrorReport none;
    size_t n = 0;

    gabion__mirror_report__init(&none);
    for (size_t i = 0; i < list->n_schedule; i++) {
        const Gabion__SnapshotSchedule *schedule = list->schedule[i];
        struct row row = { .schedule = schedule, .now_ms = list->now_ms };
        char path[PATH_MAX];

        if (schedule->mirror == nullptr) {
            continue;
        }
        row.path = tree_path_of(call->rpc, call->map, schedule->directory,
                                schedule->path, path, nullptr) == 0
                       ? path
                       : schedule->path;
        if (!path_is_within(row.path, top)) {
            continue;
        }
        row.report = schedule->mirror->report != nullptr
                         ? schedule->mirror->report
                         : &none;
        row.is_read_only =
            cluster_map_is_mirrored(call->map, ino_realm(schedule->directory));
        if (call->json) {
            json_append(array, to_json(&row));
        } else {
            print(&row, call->file);
        }
        n++;
    }
    return n;
}

static int run_status(const struct tree_call *call, struct errmsg *msg)
{
    const struct snapshot_client client = { .rpc = call->rpc,
                                            .map = call->map };
    struct tree_path top = { .path = "/" };
    Gabion__ListSnapshotsReply *list = nullptr;
    json_t *array;
    size_t n;
    int rc = call->operands[0] != nullptr
                 ? tree_path_resolve(call->rpc, call->map, call->operands[0],
                                     &top, msg)
                 : 0;

    if (rc == 0) {
        rc = snapshot_client_list(&client, true, &list, msg);
    }
    if (rc != 0) {
        return rc;
    }
    array = call->json ? json_array() : nullptr;
    n = show(call, list, top.path, &array);
    if (call->json) {
        json_print(json_pack("{s:o}", "mirrors", array), call->file);
    } else if (n == 0) {
        (void)fputs("no mirrors\n", call->file);
    }
    snapshot_list_free(list);
    return 0;
}

static const struct tree_command subcommands[] = {
    { "add",
      .required = { "the source, HOST:DIR", "the directory of the mirror" },
      .options = { "source-identity=", "bandwidth=", "max-age=", "max-lock=",
                   "last=", "hourly=", "daily=", "weekly=", "monthly=",
                   "plaintext", "force", "yes" } },
    { "run", .n_optional = 1, .options = { "once" } },
    { "status", .n_optional = 1, .run = run_status },
    { "check", .n_optional = 1 },
    { "switch", .required = { "the directory of the mirror" },
      .options = { "source-admin=", "reverse-identity=", "max-lock=",
                   "plaintext", "force" } },
    { "promote", .required = { "the directory of the mirror" },
      .options = { "force" } },
    { "remove", .required = { "the directory of the mirror" },
      .options = { "force" } },
    { 0 },
};

const struct tree_group mirror_group = {
    .name = "mirror",
    .summary = "follow a directory of another cluster; fail over and back",
    .help = help,
    .flags = TREE_ON_PATHS,
    .subcommands = subcommands,
};
