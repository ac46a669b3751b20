/* The token is an xattr of the directory, so it ends with a rollback or removal
 * of that. It must not be in the stream's snapshot, but must exist until that
 * does. For that moment it is *parked* in an xattr of the cluster's root, where
 * it counts only while the snapshot is missing.
 *
 * A blank and the tally (receive_tally.c) may follow it. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "proto/wire.h"

#include "transfer/receive/receive_impl.h"
#include "transfer/send/send.h"

constexpr size_t VALUE_SIZE =
    sizeof(struct stream_token_text) + 3 * sizeof " 0123456789abcdef";

struct place {
    uint64_t ino;
    char name[64];
};

static struct place own_place(const struct receiver *receiver)
{
    return (struct place){ receiver->config->root, STREAM_TOKEN_XATTR };
}

static struct place parking_place(const struct receiver *receiver)
{
    struct place place = { .ino = FILESYSTEM_ROOT };

    (void)snprintf(place.name, sizeof place.name,
                   STREAM_TOKEN_XATTR ".%" PRIu64, receiver->config->root);
    return place;
}

/* A malformed token counts as none. Errors: also -ENODATA */
static int get(const struct receiver *receiver,
               struct place place,
               struct stream_token *ret_token,
               struct receive_tally *ret_tally)
{
    char text[VALUE_SIZE] = "";
    char *rest = text;
    ProtobufCBinaryData value = { 0 };
    int rc = bulk_get_xattr(bulk_meta(receiver->config->client), 0, place.ino,
                            place.name, &value);

    if (rc != 0) {
        return rc;
    }
    if (value.len > 0 && value.len < sizeof text) {
        memcpy(text, value.data, value.len);
    }
    free(value.data);
    if (stream_token_parse(strsep(&rest, " "), ret_token) != 0) {
        return -ENODATA;
    }
    *ret_tally = (struct receive_tally){ 0 };
    if (rest != nullptr) {
        ret_tally->writer = strtoull(rest, &rest, 16);
        ret_tally->sum = strtoull(rest, &rest, 16);
        ret_tally->weighted = strtoull(rest, nullptr, 16);
    }
    return 0;
}

/* With NULL, remove the token if there is one. */
static int put(const struct receiver *receiver,
               struct place place,
               const struct stream_token *token)
{
    struct op_queue queue = { .client = receiver->config->client };
    struct stream_xattr xattr = { .name = wire_text(place.name) };
    int rc;

    if (token != nullptr) {
        const struct receive_tally *tally = &receiver->tally;
        char text[VALUE_SIZE];
        int length =
            snprintf(text, sizeof text, "%s", stream_token_print(token).text);

        if (tally->writer != 0) {
            (void)snprintf(text + length, sizeof text - (size_t)length,
                           " %" PRIx64 " %" PRIx64 " %" PRIx64, tally->writer,
                           tally->sum, tally->weighted);
        }
        xattr.value = wire_text(text);
        rc = bulk_set_xattr(&queue, place.ino, xattr.name, xattr.value);
    } else {
        rc = bulk_remove_xattr(&queue, place.ino, xattr.name);
    }
    rc = op_queue_finish(&queue, rc);
    return rc == -ENODATA ? 0 : rc;
}

const Gabion__Snapshot *receive_find_origin(const struct receiver *receiver,
                                            uint64_t origin)
{
    uint64_t root = receiver->config->root;

    for (size_t i = receiver->list->n_snapshot; i-- > 0;) {
        const Gabion__Snapshot *snapshot = receiver->list->snapshot[i];

        if (send_origin(snapshot, root) == origin) {
            return snapshot;
        }
    }
    return nullptr;
}

/* The holder of the mutex also moves a parked token back. */
int receive_load(struct receiver *receiver)
{
    struct stream_token *token = &receiver->totals->token;
    struct receive_tally parked_tally;
    struct stream_token parked;
    int rc = snapshot_client_list(receiver->config->cluster, false,
                                  &receiver->list, receiver->msg);

    if (rc == 0) {
        receiver->msg->text[0] = '\0';
        rc = get(receiver, own_place(receiver), token, &receiver->tally);
    }
    if (rc == 0 || rc == -ENODATA) {
        rc = get(receiver, parking_place(receiver), &parked, &parked_tally);
    }
    if (rc != 0) {
        return rc == -ENODATA ? 0 : rc;
    }
    if (token->origin == 0 &&
        receive_find_origin(receiver, parked.origin) == nullptr) {
        *token = parked;
        receiver->tally = parked_tally;
        receive_stamp(receiver, parked.base_origin, RECEIVE_TRANSFER);
        rc = receiver->mutex != nullptr ? receive_store_token(receiver, parked)
                                        : 0;
    }
    return rc == 0 && receiver->mutex != nullptr
               ? put(receiver, parking_place(receiver), nullptr)
               : rc;
}

int receive_store_token(struct receiver *receiver, struct stream_token token)
{
    int rc = put(receiver, own_place(receiver),
                 token.origin != 0 ? &token : nullptr);

    if (rc == 0) {
        receiver->totals->token = token;
    }
    return rc;
}

static int take(struct receiver *receiver, struct stream_header header)
{
    Gabion__Snapshot *snapshot = nullptr;
    Gabion__ChangeSnapshotRequest request =
        CHANGE_SNAPSHOT_REQUEST(.name = header.name, .origin = header.origin,
                                .origin_ms = header.created_ms,
                                .has_locks = receiver->config->lock_cap !=
                                             RECEIVE_NO_LOCKS);
    int rc = receive_create_snapshot(receiver, &request, &snapshot);

    if (rc == 0 && !receive_is_exclusive(receiver)) {
        rc = receive_confirm(receiver, snapshot);
    }
    gabion__snapshot__free_unpacked(snapshot, nullptr);
    receiver->totals->snapshot_id = rc == 0 ? request.id : 0;
    return rc;
}

/* A token that stays parked is harmless, so failing to move it is no error. */
int receive_take_snapshot(struct receiver *receiver,
                          const struct stream_header *header)
{
    struct stream_token *token = &receiver->totals->token;
    bool can_park = receiver->config->root != FILESYSTEM_ROOT;
    int rc = can_park ? put(receiver, parking_place(receiver), token) : 0;

    if (rc == 0) {
        rc = put(receiver, own_place(receiver), nullptr);
    }
    if (rc == 0) {
        rc = take(receiver, *header);
    }
    if (rc == 0) {
        *token = (struct stream_token){ 0 };
    } else if (rc == -ENOTEMPTY) {
        *token = (struct stream_token){ .origin = token->origin,
                                        .base_origin = token->base_origin };
    }
    if (rc == 0 || put(receiver, own_place(receiver), token) == 0) {
        (void)put(receiver, parking_place(receiver), nullptr);
    }
    return rc;
}
