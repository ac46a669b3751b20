#include "storaged/block/service/more_ranges.h"

#include <errno.h>

#include "cluster/validate/validate.h"
#include "storaged/block/block_prefetch.h"

/* So many consecutive ranges of one block indicate a scan of a file that was
 * written at random, which is going to need the rest of the block too. */
constexpr unsigned SCAN_RANGES = 3;

int more_ranges_check(const Gabion__GetBlockRequest *request,
                      struct errmsg *msg)
{
    int rc = 0;

    if (request->n_more > BLOCK_MORE_MAX) {
        errmsg_set(msg, "too many further ranges: %zu, the limit is %u",
                   request->n_more, BLOCK_MORE_MAX);
        return -EINVAL;
    }
    for (size_t i = 0; i < request->n_more && rc == 0; i++) {
        const Gabion__BlockRange *range = request->more[i];
        struct block_key key;

        if (range->length > BLOCK_MORE_LENGTH_MAX) {
            errmsg_set(msg, "a further range has %u bytes, the limit is %u",
                       range->length, BLOCK_MORE_LENGTH_MAX);
            return -EINVAL;
        }
        rc = validate_block_key(range->key, &key, msg);
    }
    return rc;
}

static void read_range(struct block_store *store,
                       const Gabion__BlockRange *range,
                       bool cached,
                       struct block_piece *ret_piece,
                       Gabion__BlockRangeData *ret_data)
{
    struct errmsg unused;
    struct block_key key;
    int rc = validate_block_key(range->key, &key, &unused);

    ret_piece->buf = nullptr;
    if (rc == 0) {
        rc = block_store_get(store, &key, range->offset, range->length, cached,
                             ret_piece);
    }
    gabion__block_range_data__init(ret_data);
    ret_data->error = -rc;
    if (rc == 0) {
        ret_data->block_length = ret_piece->block_length;
        ret_data->offset = ret_piece->offset;
        ret_data->n_checksum = checksum_units(ret_piece->length);
        ret_data->checksum = ret_piece->checksums;
        ret_data->data.len = ret_piece->length;
        ret_data->data.data = ret_piece->buf->data;
    }
}

static void prefetch_scanned(struct block_store *store,
                             const Gabion__GetBlockRequest *request)
{
    struct block_key previous = { .stripe = 0 };
    struct block_key key;
    struct errmsg unused;
    unsigned n_same = 0;

    for (size_t i = 0;
         i < request->n_more &&
         validate_block_key(request->more[i]->key, &key, &unused) == 0;
         i++) {
        n_same = block_key_compare(&key, &previous) == 0 ? n_same + 1 : 1;
        previous = key;
        if (n_same == SCAN_RANGES) {
            block_prefetch(store, &key, UINT32_MAX, true);
        }
    }
}

bool more_ranges_read(struct more_ranges *more,
                      struct block_store *store,
                      const Gabion__GetBlockRequest *request,
                      bool cached)
{
    bool would_block = false;

    if (!cached) {
        prefetch_scanned(store, request);
    }
    more->n = request->n_more;
    for (size_t i = 0; i < more->n; i++) {
        read_range(store, request->more[i], cached, &more->pieces[i],
                   &more->data[i]);
        more->replies[i] = &more->data[i];
        would_block = would_block || (cached && more->data[i].error == EAGAIN);
    }
    return !would_block;
}

void more_ranges_close(struct more_ranges *more)
{
    for (size_t i = 0; i < more->n; i++) {
        buf_unref(more->pieces[i].buf);
    }
    more->n = 0;
}
