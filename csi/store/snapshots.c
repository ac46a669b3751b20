#include "csi/store/snapshots.h"

#include <assert.h>
#include <inttypes.h>
#include <string.h>

#include "common/sorted.h"
#include "common/text/path.h"

#include "csi/call/tool.h"
#include "csi/store/ids.h"

DEFINE_ORDER(by_number, struct snapshot, snapshot, snapshot->number);

/* Returns NULL unless this path of the cluster is that of a volume. */
static char *volume_at(struct call *call, const char *path)
{
    return path_is_within(path, call->cluster_path)
               ? id_from_path(call, path + strlen(call->cluster_path))
               : nullptr;
}

/* An id must not change, so it has the path from when the snapshot was taken.
 * Returns false if it is not the snapshot of a volume. */
static bool parse(struct call *call,
                  json_t *json,
                  struct snapshot *ret_snapshot)
{
    const char *path;
    const char *original_path;
    const char *name;
    json_int_t number;
    json_int_t created_ms;
    char *volume;

    if (json_unpack(json, "{s:s, s:s, s:s, s:I, s:I}", "path", &path,
                    "original_path", &original_path, "name", &name, "number",
                    &number, "created_ms", &created_ms) != 0) {
        return false;
    }
    volume = volume_at(call, original_path);
    if (volume == nullptr) {
        volume = volume_at(call, path); /* it has been moved here */
    }
    if (volume == nullptr) {
        return false;
    }
    *ret_snapshot =
        (struct snapshot){ arena_printf(&call->arena, "%s@%s", volume, name),
                           volume,
                           name,
                           path,
                           number,
                           created_ms };
    return true;
}

static const char *operand_of(struct call *call,
                              const struct snapshot *snapshot)
{
    bool is_inside = path_is_within(snapshot->path, call->cluster_path);

    return arena_printf(
        &call->arena, "%s%s@%s", is_inside ? call->driver->directory : "",
        snapshot->path + (is_inside ? strlen(call->cluster_path) : 0),
        snapshot->name);
}

int snapshots_list(struct call *call,
                   struct snapshot **ret_snapshots,
                   size_t *ret_n)
{
    const char *const words[] = { "snapshot", "list", nullptr };
    struct snapshot *snapshots;
    json_t *output;
    json_t *list;
    size_t n = 0;
    int rc = tool_run(call, words, &output);

    if (rc != 0) {
        return rc;
    }
    list = json_object_get(output, "snapshots");
    snapshots =
        ARENA_NEW(&call->arena, struct snapshot, json_array_size(list) + 1);
    for (size_t i = 0; i < json_array_size(list); i++) {
        n += parse(call, json_array_get(list, i), &snapshots[n]);
    }
    SORT(snapshots, n, by_number);
    *ret_snapshots = snapshots;
    *ret_n = n;
    return 0;
}

int snapshots_find(struct call *call,
                   const char *id,
                   struct snapshot *ret_snapshot)
{
    struct snapshot *snapshots;
    size_t n;
    int rc = snapshots_list(call, &snapshots, &n);

    if (rc != 0) {
        return rc;
    }
    for (size_t i = 0; i < n; i++) {
        if (strcmp(snapshots[i].id, id) == 0) {
            *ret_snapshot = snapshots[i];
            return 0;
        }
    }
    return CALL_FAIL(call, -ENOENT, "there is no snapshot '%.128s'", id);
}

int snapshots_take(struct call *call,
                   const char *volume,
                   const char *name,
                   struct snapshot *ret_snapshot)
{
    const char *const words[] = { "snapshot", "create",
                                  tool_path(call, id_to_path(call, volume)),
                                  name, nullptr };
    json_t *output;
    int rc;

    assert(name[0] != '-');
    rc = tool_run(call, words, &output);
    if (rc == 0 && !parse(call, output, ret_snapshot)) {
        rc = CALL_FAIL(call, -EIO, "gabion has not described the snapshot");
    }
    return rc == -EDQUOT ? -ENOSPC : rc; /* there are too many */
}

int snapshots_delete(struct call *call, const char *id)
{
    struct snapshot snapshot;
    int rc = snapshots_find(call, id, &snapshot);

    if (rc != 0) {
        return rc == -ENOENT ? 0 : rc;
    }
    rc = TOOL_RUN(call, "snapshot", "delete", operand_of(call, &snapshot),
                  "--number",
                  arena_printf(&call->arena, "%" PRId64, snapshot.number));
    return rc == -EPERM ? -EBUSY : rc; /* it is held or locked */
}

int snapshots_restore(struct call *call,
                      const struct snapshot *snapshot,
                      const char *path)
{
    int rc = TOOL_RUN(call, "snapshot", "restore", operand_of(call, snapshot),
                      tool_path(call, path));

    return rc == -EDQUOT ? -ERANGE : rc;
}
