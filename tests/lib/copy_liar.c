#include "tests/lib/copy_liar.h"

#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <string.h>

#include "common/buf.h"
#include "common/checksum.h"
#include "proto/raft.pb-c.h"
#include "proto/services.pb-c.h"
#include "storaged/meta/db/meta_copy.h"

static struct liar {
    enum lie lie;
    unsigned n_lies;
    struct rpc_request *held; /* LIE_SILENT does not answer it */
    uint8_t *data;            /* borrowed: a good copy */
    uint64_t size;
    uint64_t applied;
} liar;

static uint32_t liar_total(void)
{
    uint32_t sums[64];
    size_t n = 0;

    for (uint64_t at = 0; at < liar.size; at += META_COPY_CHUNK) {
        uint64_t left = liar.size - at;

        sums[n++] = checksum_crc32c(
            liar.data + at, left < META_COPY_CHUNK ? left : META_COPY_CHUNK);
    }
    return meta_copy_total(sums, n);
}

/* Change the true answer. `data` are the bytes of the piece. */
static void distort(Gabion__FetchDatabaseReply *reply,
                    uint64_t offset,
                    uint8_t *data,
                    size_t *size)
{
    bool is_second = offset == META_COPY_CHUNK;

    if (liar.lie == LIE_PIECE ||
        (liar.lie == LIE_PIECE_ONCE && is_second && liar.n_lies++ == 0)) {
        data[99] ^= 1;
    }
    reply->total += liar.lie == LIE_TOTAL;
    *size -= liar.lie == LIE_SHORT && is_second;
    reply->size += liar.lie == LIE_SIZE && is_second;
    reply->applied += liar.lie == LIE_APPLIED;
    if (liar.lie == LIE_GONE && is_second) {
        reply->error = ENOENT;
    }
    if (liar.lie == LIE_NEVER_READY) {
        reply->error = EAGAIN;
        reply->made = 4096;
    }
    if (liar.lie == LIE_ERROR) {
        reply->error = -77777;
    }
    if (liar.lie == LIE_EMPTY) {
        reply->copy = 0;
    }
}

static void answer(struct rpc_request *rpc, void *context)
{
    const Gabion__FetchDatabaseRequest *request =
        (const void *)rpc_request_message(rpc);
    Gabion__FetchDatabaseReply reply;
    uint64_t left = liar.size - request->offset;
    size_t size = left < META_COPY_CHUNK ? (size_t)left : META_COPY_CHUNK;
    struct buf *buf = buf_new(size);

    (void)context;
    if (liar.lie == LIE_SILENT && liar.held == NULL) {
        liar.held = rpc;
        buf_unref(buf);
        return;
    }
    gabion__fetch_database_reply__init(&reply);
    memcpy(buf->data, liar.data + request->offset, size);
    reply.copy = 42;
    reply.size = liar.size;
    reply.applied = liar.applied;
    reply.total = liar_total();
    reply.checksum = checksum_crc32c(buf->data, size);
    distort(&reply, request->offset, buf->data, &size);
    rpc_reply(rpc, &reply.base, buf, 0, size);
    buf_unref(buf);
}

void copy_liar_begin(enum lie lie,
                     uint8_t *data,
                     uint64_t size,
                     uint64_t applied)
{
    liar = (struct liar){
        .lie = lie, .data = data, .size = size, .applied = applied
    };
    if (lie == LIE_CONTENT) {
        memset(data + (size / 4096 / 2) * 4096, 0xa5, 4096);
    }
}

struct rpc_binding copy_liar_method(void)
{
    return (struct rpc_binding){
        .method = &rpc_raft_fetch_database,
        .handler = answer,
    };
}

void copy_liar_end(void)
{
    if (liar.held != NULL) {
        rpc_reject(liar.held, -EAGAIN, "at last");
    }
}
