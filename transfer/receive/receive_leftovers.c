/* A received snapshot with leftovers (transfer/apply/apply.h) differs from its
 * original, so it is no base for a stream in the other direction. An xattr of
 * its root has their number. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cluster/meta/ino.h"
#include "proto/wire.h"

#include "transfer/receive/receive_impl.h"

#define XATTR_NAME STREAM_TOKEN_XATTR "-leftovers"
constexpr int TEXT_SIZE = 16;

static int read_count(struct client *client,
                      uint64_t snapshot,
                      uint64_t root,
                      int64_t *ret_n)
{
    ProtobufCBinaryData value = { 0 };
    char text[TEXT_SIZE] = "";
    int rc =
        bulk_get_xattr(bulk_meta(client), snapshot, root, XATTR_NAME, &value);

    if (rc == 0 && value.len > 0 && value.len < sizeof text) {
        memcpy(text, value.data, value.len);
    }
    free(value.data);
    *ret_n = strtoll(text, nullptr, 10);
    return rc == -ENODATA ? 0 : rc;
}

int receive_count_leftovers(struct client *client,
                            const Gabion__Snapshot *snapshot,
                            int64_t *ret_n)
{
    *ret_n = 0;
    return snapshot != nullptr && snapshot->origin != 0
               ? read_count(client, snapshot->number, snapshot->directory,
                            ret_n)
               : 0;
}

int receive_has_locks(const struct receiver *receiver, bool *ret_has)
{
    const struct receive_config *config = receiver->config;
    Gabion__Attr root;
    int rc = bulk_get_attr(bulk_meta(config->client), config->root, &root);

    *ret_has = rc == 0 && (root.is_retained || root.loose_pin != 0 ||
                           root.ino == FILESYSTEM_ROOT);
    return rc;
}

int receive_store_leftovers(const struct receiver *receiver)
{
    const struct receive_config *config = receiver->config;
    struct op_queue queue = { .client = config->client };
    struct stream_xattr xattr = { .name = wire_text(XATTR_NAME) };
    char text[2 * TEXT_SIZE];
    int64_t stored = 0;
    int64_t n;
    int rc = receive_count_leftovers(config->client, receiver->base, &n);

    n += receiver->totals->n_leftovers;
    if (rc == 0) {
        rc = read_count(config->client, 0, config->root, &stored);
    }
    if (rc != 0 || n == stored) {
        return rc;
    }
    (void)snprintf(text, sizeof text, "%" PRId64, n);
    xattr.value = wire_text(text);
    return op_queue_finish(
        &queue,
        n != 0 ? bulk_set_xattr(&queue, config->root, xattr.name, xattr.value)
               : bulk_remove_xattr(&queue, config->root, xattr.name));
}
