#include "ctl/server/server_task_seal.h"

#include <errno.h>
#include <string.h>
#include <time.h>

#include "cli/admin/s3_master.h"
#include "cli/node_files.h"
#include "cluster/meta/ino.h"
#include "common/crypto/sealed_master.h"
#include "common/feature.h"
#include "ctl/server/server_copies.h"
#include "ctl/server/server_files.h"

#include "client/bulk/light_client.h"

/* Errors: -EIO no disk works; those of sealed_master_make() and light_client.h
 */
static int replace_master(struct task *task,
                          const Gabion__InodeInfo *root,
                          struct errmsg *msg)
{
    struct light_client light = { .rpc = task->call.rpc,
                                  .map = task->call.map,
                                  .msg = msg };
    const char *dir = server_copies_dir(task->disks);
    struct access_key_master master;
    struct op_queue queue = { 0 };
    struct sealed_master sealed;
    int rc;

    memcpy(&master, root->annotation.data, sizeof master);
    rc = dir != nullptr ? sealed_master_make(server_files_path(task->disks, dir,
                                                               NODE_FILES_KEYS),
                                             &master, &sealed, msg)
                        : server_files_describe(-EIO, NODE_FILES_KEYS, msg);
    if (rc != 0) {
        return rc;
    }
    rc = light_client_begin(&light, &queue);
    if (rc == 0) {
        rc = bulk_annotate(
            &queue, root,
            (ProtobufCBinaryData){ sizeof sealed, (uint8_t *)&sealed }, nullptr,
            0);
    }
    rc = light_client_end(&light, &queue, rc, "encrypt the secret of S3");
    light_client_close(&light);
    return rc;
}

/* Errors: -EOPNOTSUPP the feature level is yet to rise; those of
 * replace_master() */
static int seal(struct task *task, struct errmsg *msg)
{
    const Gabion__InodeInfo *root;
    Gabion__InspectReply *reply;
    int rc;

    if (task->call.map->feature_level < FEATURE_LEVEL_DORMANCY) {
        return -EOPNOTSUPP;
    }
    rc = s3_inspect(&task->call, FILESYSTEM_ROOT, &reply, msg);
    if (rc != 0) {
        return rc;
    }
    root = reply->info[0];
    if (root->annotation.len == sizeof(struct access_key_master) &&
        !root->is_annotation_cut) {
        rc = replace_master(task, root, msg);
    }
    gabion__inspect_reply__free_unpacked(reply, nullptr);
    return rc;
}

int task_seal_master(struct task *task, struct errmsg *msg)
{
    int rc = seal(task, msg);

    while (rc == -EOPNOTSUPP || rc == -EHOSTUNREACH || rc == -ETIMEDOUT) {
        (void)nanosleep(&(struct timespec){ .tv_sec = TASK_HEALTH_PAUSE_S },
                        nullptr);
        rc = task_refresh(task, msg) ? seal(task, msg) : -EHOSTUNREACH;
    }
    return rc;
}
