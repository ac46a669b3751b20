#include "storaged/meta/service/master_seal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "common/crypto/sealed_master.h"
#include "common/log.h"

constexpr int LOG_PERIOD_MS = 60000;

static void log_failure(const char *verb, int rc, const struct errmsg *why)
{
    static struct log_limit limit;
    uint64_t n_more;

    if (log_limit_allow(&limit, LOG_PERIOD_MS, &n_more)) {
        log_error("cannot %s the secret of the S3 users error=\"%s\"", verb,
                  why->text[0] != '\0' ? why->text : err_text(rc));
    }
}

static void seal(const struct data_keys *keys, ProtobufCBinaryData *annotation)
{
    struct sealed_master *sealed = malloc(sizeof *sealed);
    struct access_key_master master;
    struct errmsg why = { "" };
    int rc;

    memcpy(&master, annotation->data, sizeof master);
    rc = sealed != nullptr
             ? sealed_master_make(data_keys_path(keys), &master, sealed, &why)
             : -ENOMEM;
    if (rc != 0) {
        log_failure("encrypt", rc, &why);
        free(sealed);
        return;
    }
    free(annotation->data);
    *annotation = (ProtobufCBinaryData){ sizeof *sealed, (uint8_t *)sealed };
}

void master_seal_ops(const struct data_keys *keys,
                     const Gabion__SubmitRequest *request)
{
    for (size_t i = 0; i < request->n_op; i++) {
        const Gabion__Op *op = request->op[i];

        if (op->body_case == GABION__OP__BODY_ANNOTATE &&
            op->annotate->ino == FILESYSTEM_ROOT &&
            op->annotate->annotation.len == sizeof(struct access_key_master) &&
            keys != nullptr && data_keys_are_sealing(keys) &&
            data_keys_path(keys) != nullptr) {
            seal(keys, &op->annotate->annotation);
        }
    }
}

static void open_info(const struct data_keys *keys, Gabion__InodeInfo *info)
{
    struct sealed_master sealed;
    struct errmsg why = { "the node has no key file" };
    int rc = -ENOKEY;

    if (keys == nullptr || info->attr == nullptr ||
        info->attr->ino != FILESYSTEM_ROOT ||
        info->annotation.len != sizeof sealed) {
        return;
    }
    memcpy(&sealed, info->annotation.data, sizeof sealed);
    if (data_keys_path(keys) != nullptr) {
        rc = sealed_master_open(data_keys_path(keys), sealed, &sealed.master,
                                &why);
    }
    if (rc != 0) {
        log_failure("decrypt", rc, &why);
        return;
    }
    memcpy(info->annotation.data, &sealed.master, sizeof sealed.master);
    info->annotation.len = sizeof sealed.master;
    info->is_annotation_cut = true;
}

void master_seal_open_reply(const struct data_keys *keys,
                            ProtobufCMessage *reply)
{
    if (reply->descriptor == &gabion__inspect_reply__descriptor) {
        const Gabion__InspectReply *inspected = (Gabion__InspectReply *)reply;

        for (size_t i = 0; i < inspected->n_info; i++) {
            open_info(keys, inspected->info[i]);
        }
    }
}
