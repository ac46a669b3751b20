#include "cli/admin/mount_list.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cli/admin/map_change.h"
#include "cluster/calls/routes.h"
#include "cluster/meta/ino.h"
#include "common/text/size_text.h"

/* Two heartbeats are overdue, or one of an idle mount. */
constexpr unsigned UNRESPONSIVE_MS = 7000;

/* Errors: -ENOMEM */
static int complete(Gabion__MountInfo *mount)
{
    if (mount->report == nullptr) {
        mount->report = malloc(sizeof *mount->report);
        if (mount->report == nullptr) {
            return -ENOMEM;
        }
        gabion__mount_report__init(mount->report);
        mount->report->id = mount->session;
    }
    err_sanitize(mount->host);
    err_sanitize(mount->identity);
    err_sanitize(mount->address);
    err_sanitize(mount->report->version);
    err_sanitize(mount->report->location);
    for (size_t i = 0; i < mount->report->n_mapped; i++) {
        err_sanitize(mount->report->mapped[i]->path);
    }
    return 0;
}

static int fetch(struct rpc_client *rpc,
                 const struct cluster_map *map,
                 int64_t deadline_ms,
                 bool lists_dormant,
                 Gabion__ListMountsReply **ret_list,
                 struct errmsg *msg)
{
    uint32_t replier = 0;
    struct stub_route leader = TO_LEADER(rpc, map, .deadline_ms = deadline_ms,
                                         .replier = &replier, .msg = msg);
    Gabion__ListMountsReply *list;
    int rc = call_list_mounts(
        leader, &LIST_MOUNTS_REQUEST(.lists_dormant = lists_dormant), &list);

    if (replier == 0) {
        map_change_explain(rc, "list the mounts", msg);
    }
    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < list->n_mount; i++) {
        if (complete(list->mount[i]) != 0) {
            errmsg_set(msg, "%s", err_text(ENOMEM));
            gabion__list_mounts_reply__free_unpacked(list, nullptr);
            return -ENOMEM;
        }
    }
    *ret_list = list;
    return 0;
}

int mount_list_fetch(struct rpc_client *rpc,
                     const struct cluster_map *map,
                     int64_t deadline_ms,
                     Gabion__ListMountsReply **ret_list,
                     struct errmsg *msg)
{
    return fetch(rpc, map, deadline_ms, false, ret_list, msg);
}

int mount_list_fetch_all(struct rpc_client *rpc,
                         const struct cluster_map *map,
                         int64_t deadline_ms,
                         Gabion__ListMountsReply **ret_list,
                         struct errmsg *msg)
{
    return fetch(rpc, map, deadline_ms, true, ret_list, msg);
}

const char *mount_list_kind(const Gabion__MountInfo *mount)
{
    switch (mount->report->kind) {
    case GABION__MOUNT_KIND__MOUNT_FUSE:
        return "mount";
    case GABION__MOUNT_KIND__MOUNT_S3:
        return "s3";
    default:
        return "unknown";
    }
}

static const char *state_of(const Gabion__MountInfo *mount)
{
    if (mount->evicted) {
        return "evicted";
    }
    if (mount->is_dormant) {
        return "dormant";
    }
    return mount->idle_ms >= UNRESPONSIVE_MS ? "unresponsive" : "active";
}

static json_t *shared_mappings_json(const Gabion__MountReport *report)
{
    json_t *files = json_array();

    for (size_t i = 0; i < report->n_mapped; i++) {
        json_t *file = json_object();

        json_put(&file, "path", json_text(report->mapped[i]->path));
        json_put(&file, "inode",
                 json_uint(ino_to_st_ino(report->mapped[i]->ino)));
        json_append(&files, file);
    }
    return files;
}

static json_t *mount_json(const Gabion__MountInfo *mount)
{
    const Gabion__MountReport *report = mount->report;
    json_t *object = json_object();

    json_put(&object, "id", json_uint(report->id));
    json_put(&object, "kind", json_text(mount_list_kind(mount)));
    json_put(&object, "host", json_text(mount->host));
    json_put(&object, "location", json_text(report->location));
    json_put(&object, "pid", json_uint(report->pid));
    json_put(&object, "version", json_text(report->version));
    json_put(&object, "identity", json_text(mount->identity));
    json_put(&object, "address", json_text(mount->address));
    json_put(&object, "state", json_text(state_of(mount)));
    json_put(&object, "since", json_integer(mount->opened_ns / 1000000000));
    json_put(&object, "ops", json_uint(report->ops));
    json_put(&object, "read_bytes", json_uint(report->read_bytes));
    json_put(&object, "written_bytes", json_uint(report->written_bytes));
    json_put(&object, "ops_per_s", json_uint(report->ops_per_s));
    json_put(&object, "read_bytes_per_s", json_uint(report->read_bytes_per_s));
    json_put(&object, "written_bytes_per_s",
             json_uint(report->written_bytes_per_s));
    json_put(&object, "shared_mappings", shared_mappings_json(report));
    return object;
}

json_t *mount_list_json(const Gabion__ListMountsReply *list)
{
    json_t *mounts = json_array();

    for (size_t i = 0; i < list->n_mount; i++) {
        json_append(&mounts, mount_json(list->mount[i]));
    }
    return mounts;
}

/* ------------------------------------------------------------------- table */

enum column {
    ID,
    KIND,
    HOST,
    LOCATION,
    VERSION,
    IDENTITY,
    STATE,
    OPS, /* this column and the later ones are aligned to the right */
    READ,
    WRITTEN,
    N_COLUMNS
};

struct row {
    const char *cells[N_COLUMNS]; /* borrowed, also from the members below */
    char id[24], ops[24];
    struct size_text read, written;
};

static void fill_row(const Gabion__MountInfo *mount, struct row *row)
{
    const Gabion__MountReport *report = mount->report;
    bool has_load = report->kind != GABION__MOUNT_KIND__MOUNT_UNKNOWN;

    (void)snprintf(row->id, sizeof row->id, "%" PRIu64, report->id);
    (void)snprintf(row->ops, sizeof row->ops, "%" PRIu64, report->ops_per_s);
    row->read = size_text(report->read_bytes_per_s);
    row->written = size_text(report->written_bytes_per_s);
    row->cells[ID] = row->id;
    row->cells[KIND] = mount_list_kind(mount);
    row->cells[HOST] = mount->host;
    row->cells[LOCATION] = report->location;
    row->cells[VERSION] = report->version;
    row->cells[IDENTITY] = mount->identity;
    row->cells[STATE] = state_of(mount);
    row->cells[OPS] = has_load ? row->ops : "";
    row->cells[READ] = has_load ? row->read.text : "";
    row->cells[WRITTEN] = has_load ? row->written.text : "";
}

static void print_row(const char *const *cells, const int *widths, FILE *file)
{
    for (int i = 0; i < N_COLUMNS; i++) {
        (void)fprintf(file, "%*s%s", i < OPS ? -widths[i] : widths[i],
                      cells[i][0] != '\0' ? cells[i] : "-",
                      i + 1 < N_COLUMNS ? "  " : "\n");
    }
}

static void print_shared_mappings(const Gabion__ListMountsReply *list,
                                  FILE *file)
{
    const char *title = "\nSeveral mounts change these files through shared "
                        "mappings, which can lose changes:\n";

    for (size_t i = 0; i < list->n_mount; i++) {
        const Gabion__MountReport *report = list->mount[i]->report;

        for (size_t j = 0; j < report->n_mapped; j++) {
            (void)fprintf(
                file, "%s  %s (inode %" PRIu64 ") in mount %" PRIu64 " on %s\n",
                title, report->mapped[j]->path,
                ino_to_st_ino(report->mapped[j]->ino), report->id,
                list->mount[i]->host);
            title = "";
        }
    }
}

void mount_list_print(const Gabion__ListMountsReply *list, FILE *file)
{
    static const char *const titles[N_COLUMNS] = {
        "id",       "kind",  "host",  "location", "version",
        "identity", "state", "ops/s", "read/s",   "written/s"
    };
    int widths[N_COLUMNS];
    struct row row;

    for (int i = 0; i < N_COLUMNS; i++) {
        widths[i] = (int)strlen(titles[i]);
    }
    for (size_t i = 0; i < list->n_mount; i++) {
        fill_row(list->mount[i], &row);
        for (int j = 0; j < N_COLUMNS; j++) {
            widths[j] = MAX(widths[j], (int)strlen(row.cells[j]));
        }
    }
    print_row(titles, widths, file);
    for (size_t i = 0; i < list->n_mount; i++) {
        fill_row(list->mount[i], &row);
        print_row(row.cells, widths, file);
    }
    print_shared_mappings(list, file);
}
