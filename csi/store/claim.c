/* The place of a claim's record is its state. One rename changes it, so a kill
 * at any moment leaves one of three states:
 *
 *   none ──write──▶ claims/.pending/ID ──rename──▶ claims/ID/record
 *     ▲                │         ▲                        │
 *     └──claim_purge()─┘         └──────claim_delete()────┘
 *
 * C1. Only a claim with claims/ID/record is published, copied or reported, and
 * it has all its data, its quota and its settings. C2. Whatever else the driver
 * has created belongs to a pending record, which is durable before, and is
 * removed after, everything that it stands for. C3. Nothing is removed without
 * a pending record.
 *
 * A repeated creation therefore purges what it finds, and starts again. Pods
 * get claims/ID/data, so they cannot reach the record. That directory is open
 * to all users, and its parents keep out those of the machines. */
#include "csi/store/claim.h"

#include <assert.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "common/fd_io.h"

#include "csi/call/tool.h"
#include "csi/store/ids.h"
#include "csi/store/parameters.h"
#include "csi/store/snapshots.h"
#include "csi/store/tree_removal.h"

#define RECORD "record"
constexpr int RECORD_SIZE_MAX = 4096;

static const char *home_of(struct call *call, const char *id)
{
    assert(id_is_claim(id));
    return arena_printf(&call->arena, CLAIMS "/%s", id);
}

static const char *record_of(struct call *call, const char *id)
{
    return arena_printf(&call->arena, "%s/" RECORD, home_of(call, id));
}

static const char *pending_of(struct call *call, const char *id)
{
    assert(id_is_claim(id));
    return arena_printf(&call->arena, CLAIMS_PENDING "/%s", id);
}

static const char *clone_snapshot_name(struct call *call, const char *id)
{
    return arena_printf(&call->arena, SNAPSHOT_FOR_CLONE "%s", id);
}

/* ----------------------------------------------------------------- records */

static int read_record(struct call *call,
                       const char *path,
                       const char *id,
                       struct claim *ret_claim)
{
    int fd = openat(call->directory, path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    char text[RECORD_SIZE_MAX];
    ssize_t size = fd >= 0 ? fd_read_all(fd, text, sizeof text) : -errno;
    json_int_t quota_size;

    if (fd >= 0) {
        (void)close(fd);
    }
    if (size == -ENOENT) {
        return CALL_FAIL(call, -ENOENT, "there is no volume '%s'", id);
    }
    if (size < 0) {
        return call_fail_system(call, (int)-size, "read", path);
    }
    if (json_unpack(tool_keep_json(call, json_loadb(text, size, 0, nullptr)),
                    "{s:I, s:o, s:s, s:s}", "bytes", &quota_size, "parameters",
                    &ret_claim->parameters, "from_snapshot",
                    &ret_claim->from_snapshot, "from_volume",
                    &ret_claim->from_volume) != 0) {
        return CALL_FAIL(call, -EBADMSG, "%s is damaged",
                         tool_path(call, path));
    }
    ret_claim->id = id;
    ret_claim->size = quota_size;
    return 0;
}

static int write_record(struct call *call,
                        const char *directory,
                        const char *name,
                        const struct claim *claim)
{
    json_t *json =
        json_pack("{s:I, s:O, s:s, s:s}", "bytes", (json_int_t)claim->size,
                  "parameters", claim->parameters, "from_snapshot",
                  claim->from_snapshot, "from_volume", claim->from_volume);
    char text[RECORD_SIZE_MAX];
    size_t size = json_dumpb(tool_keep_json(call, json), text, sizeof text, 0);
    int fd = call_open(call, directory);
    int rc;

    if (fd < 0) {
        return fd;
    }
    rc = size > 0 && size <= sizeof text ? fd_replace_file(fd, name, text, size)
                                         : -ENOMEM;
    return rc == 0 ? 0 : call_fail_system(call, -rc, "write to", directory);
}

static int sync_directory(struct call *call, const char *path)
{
    int fd = call_open(call, path);

    if (fd < 0) {
        return fd;
    }
    return fsync(fd) == 0 ? 0 : call_fail_system(call, errno, "sync", path);
}

int claim_sync(struct call *call)
{
    int rc = sync_directory(call, CLAIMS_PENDING);

    return rc == -ENOENT ? 0 : rc;
}

/* Returns false, and sets errno, on failure. */
static bool encrypt_record(struct call *call, const char *path)
{
    static const char policy[] = "default,encrypted";
    int fd = call_keep(
        call, openat(call->directory, path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC));

    return fd >= 0 &&
           fsetxattr(fd, "gabion.policy", policy, strlen(policy), 0) == 0;
}

/* Only one of the two directories may have been encrypted. */
static int move_record(struct call *call, const char *from, const char *to)
{
    int rc = renameat(call->directory, from, call->directory, to);

    if (rc != 0 && errno == EXDEV && encrypt_record(call, from)) {
        rc = renameat(call->directory, from, call->directory, to);
    }
    if (rc != 0) {
        return call_fail_system(call, errno, "rename", from);
    }
    return claim_sync(call);
}

int claim_read(struct call *call, const char *id, struct claim *ret_claim)
{
    return id_is_claim(id)
               ? read_record(call, record_of(call, id), id, ret_claim)
               : CALL_FAIL(call, -ENOENT, "there is no volume '%.128s'", id);
}

int claim_open_volume(struct call *call, const char *id)
{
    const char *path = id_to_path(call, id);
    struct claim claim;
    int rc;

    if (path == nullptr && id[0] == '/') {
        return CALL_FAIL(
            call, -ENOENT,
            "'%.128s' is not a volume: give a plain path of at most "
            "%d bytes, outside /" CLAIMS,
            id, ID_LENGTH_MAX);
    }
    rc = id[0] == '/' ? 0 : claim_read(call, id, &claim); /* C1 */
    return rc != 0 ? rc : call_open(call, path);
}

/* ---------------------------------------------------------------- creation */

static int make_directory(struct call *call, const char *path, mode_t mode)
{
    /* The umask or a default ACL narrows the mode of mkdir(). */
    if (mkdirat(call->directory, path, mode) == 0
            ? fchmodat(call->directory, path, mode, 0) != 0
            : errno != EEXIST) {
        return call_fail_system(call, errno, "create", path);
    }
    return 0;
}

/* The source's lock keeps its deletion from beginning before the snapshot. */
static int take_clone_snapshot(struct call *call,
                               const struct claim *claim,
                               struct snapshot *ret_snapshot)
{
    int rc = call_lock(call, claim->from_volume, true);

    if (rc != 0) {
        return rc;
    }
    rc = claim_open_volume(call, claim->from_volume);
    if (rc >= 0) {
        rc = snapshots_take(call, claim->from_volume,
                            clone_snapshot_name(call, claim->id), ret_snapshot);
    }
    call_unlock(call, claim->from_volume);
    return rc;
}

/* The copy has the policies of its source, unless the class names others. */
static int copy_source(struct call *call,
                       const struct claim *claim,
                       struct snapshot *source,
                       const char *data)
{
    bool is_clone = claim->from_volume[0] != '\0';
    int rc = is_clone ? take_clone_snapshot(call, claim, source) : 0;

    if (rc == 0) {
        rc = snapshots_restore(call, source, data);
    }
    if (rc == 0 && is_clone) {
        rc = snapshots_delete(call, source->id);
    }
    return rc != 0 ? rc : parameters_set_policy(call, claim->parameters, data);
}

static int fill(struct call *call,
                const struct claim *claim,
                struct snapshot *source)
{
    const char *data = id_to_path(call, claim->id);
    int rc = make_directory(call, home_of(call, claim->id), 0700);

    if (rc == 0) {
        rc = make_directory(call, data, 0777); /* a pod may run as any user */
    }
    if (rc == 0) {
        rc = parameters_set_policy(call, claim->parameters, data);
    }
    if (rc == 0) {
        rc = parameters_set_quota(call, claim->parameters, data, claim->size);
    }
    if (rc == 0 &&
        (claim->from_snapshot[0] != '\0' || claim->from_volume[0] != '\0')) {
        rc = copy_source(call, claim, source, data);
    }
    return rc != 0 ? rc : parameters_set_trash(call, claim->parameters, data);
}

static int check_source(struct call *call,
                        const struct claim *claim,
                        struct snapshot *ret_snapshot)
{
    struct claim source = { 0 };
    int rc;

    if (claim->from_snapshot[0] != '\0') {
        return snapshots_find(call, claim->from_snapshot, ret_snapshot);
    }
    rc = claim->from_volume[0] != '\0'
             ? claim_open_volume(call, claim->from_volume)
             : 0;
    if (rc >= 0 && id_is_claim(claim->from_volume)) {
        rc = claim_read(call, claim->from_volume, &source);
    }
    if (rc == 0 && source.size > claim->size) {
        return CALL_FAIL(call, -ERANGE,
                         "a clone needs the %lld bytes of its source",
                         (long long)source.size);
    }
    return rc < 0 ? rc : 0;
}

/* A pending record would have the files of that directory removed (C3). */
static int check_vacant(struct call *call, const char *id)
{
    const char *home = home_of(call, id);
    int rc = call_open(call, home);

    if (rc >= 0) {
        return CALL_FAIL(call, -EEXIST,
                         "%s exists, but has no record: move it away",
                         tool_path(call, home));
    }
    return rc == -ENOENT ? 0 : rc;
}

int claim_create(struct call *call, const struct claim *claim)
{
    struct snapshot source = { 0 };
    int rc = check_source(call, claim, &source);

    if (rc == 0) {
        rc = claim_purge(call, claim->id);
    }
    if (rc == 0) {
        rc = check_vacant(call, claim->id);
    }
    if (rc == 0) {
        rc = make_directory(call, CLAIMS_PENDING, 0700);
    }
    if (rc == 0) {
        rc = write_record(call, CLAIMS_PENDING, claim->id, claim); /* C2 */
    }
    if (rc == 0) {
        rc = fill(call, claim, &source);
    }
    return rc != 0 ? rc
                   : move_record(call, pending_of(call, claim->id),
                                 record_of(call, claim->id));
}

/* The record follows the quota, so a repeated call sets the quota again. */
int claim_resize(struct call *call, struct claim *claim, int64_t size)
{
    int rc =
        parameters_set_quota(call, nullptr, id_to_path(call, claim->id), size);

    if (rc != 0) {
        return rc;
    }
    claim->size = size;
    return write_record(call, home_of(call, claim->id), RECORD, claim);
}

/* ---------------------------------------------------------------- deletion */

int claim_delete(struct call *call, const char *id)
{
    const char *record = record_of(call, id);
    int rc;

    if (faccessat(call->directory, record, F_OK, 0) != 0) {
        return errno == ENOENT ? 0
                               : call_fail_system(call, errno, "find", record);
    }
    rc = make_directory(call, CLAIMS_PENDING, 0700);
    return rc != 0 ? rc : move_record(call, record, pending_of(call, id));
}

static int remove_file(struct call *call, const char *path)
{
    return unlinkat(call->directory, path, 0) == 0 || errno == ENOENT
               ? 0
               : call_fail_system(call, errno, "remove", path);
}

/* The files go first, because that also works on a full cluster. */
static int remove_remains(struct call *call, const struct claim *claim)
{
    int claims = call_open(call, CLAIMS);
    int rc;

    if (claims < 0) {
        return claims;
    }
    rc = tree_removal_run(claims, claim->id);
    if (rc == -EPERM) {
        return CALL_FAIL(call, -EBUSY,
                         "%s has an immutable or append-only file: clear that "
                         "flag with chattr",
                         tool_path(call, home_of(call, claim->id)));
    }
    if (rc != 0) {
        return call_fail_system(call, -rc, "remove", home_of(call, claim->id));
    }
    rc = sync_directory(call, CLAIMS); /* C2 */
    if (rc == 0) {
        rc = TOOL_RUN(call, "quota", "remove",
                      tool_path(call, id_to_path(call, claim->id)));
        rc = rc == -ENODATA ? 0 : rc;
    }
    if (rc == 0 && claim->from_volume[0] != '\0') {
        rc = snapshots_delete(
            call, arena_printf(&call->arena, "%s@%s", claim->from_volume,
                               clone_snapshot_name(call, claim->id)));
    }
    /* A copy that was killed holds its snapshot for a while. */
    return rc == -EBUSY ? -EAGAIN : rc;
}

int claim_purge(struct call *call, const char *id)
{
    const char *pending = pending_of(call, id);
    struct claim claim = { .id = id, .from_volume = "" };
    struct claim complete;
    int rc = remove_file(call, arena_printf(&call->arena, "%s.tmp", pending));

    if (rc == 0) {
        rc = read_record(call, pending, id, &claim);
    }
    if (rc != 0 && rc != -EBADMSG) {
        return rc == -ENOENT ? 0 : rc; /* C3 */
    }
    /* A restore by an administrator can bring back either record. */
    rc = claim_read(call, id, &complete);
    if (rc == -ENOENT) {
        rc = remove_remains(call, &claim);
    }
    return rc != 0 ? rc : remove_file(call, pending);
}
