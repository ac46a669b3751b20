#include "client/bulk/gather.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/meta/ino.h"
#include "cluster/meta/object_info.h"
#include "common/array.h"
#include "common/crypto/inline_cipher.h"
#include "common/sorted.h"
#include "common/thread/parallel.h"

#include "client/data/fetch.h"
#include "client/file/file.h"
#include "client/fs/client.h"

constexpr unsigned OBJECTS_AT_A_TIME = 8;

int gather_add(struct gather *gather,
               const Gabion__GetLayoutReply *layout,
               const Gabion__Extent *extent,
               struct gather_range range)
{
    uint64_t start = MAX(extent->offset, range.start);
    size_t place = range.place + (start - range.start);
    struct fetch_piece piece = {
        .offset = extent->object_offset + (start - extent->offset),
        .length = MIN(extent->offset + extent->length, range.end) - start,
    };

    if (extent->object == 0) {
        return inline_decrypt(
            mount_keys_ring(gather->client->keys), ino_realm(layout->attr->ino),
            &(struct inline_position){ extent->stream, piece.offset },
            extent->data.data + (start - extent->offset), piece.length,
            *gather->buffer + place);
    }
    if (ARRAY_GROW(&gather->pieces, gather->n_pieces) != 0 ||
        ARRAY_GROW(&gather->places, gather->n_pieces) != 0) {
        return -ENOMEM;
    }
    piece.object = object_info_decode(layout->object[extent->object - 1]);
    piece.object.may_be_deleted = gather->will_retry;
    gather->places[gather->n_pieces] = place;
    gather->pieces[gather->n_pieces++] = piece;
    return 0;
}

DEFINE_ORDER(by_object, struct fetch_piece, piece, &piece->object.id);

static int read_object(void *context, size_t index)
{
    const struct gather *gather = context;
    size_t first = index > 0 ? gather->runs[index - 1] : 0;

    return file_store_fetch(gather->client->files, &gather->pieces[first],
                            gather->runs[index] - first);
}

/* The client's own threads adapt only to long reads, and would be too few. */
int gather_read(struct gather *gather)
{
    struct fetch_piece *pieces = gather->pieces;
    size_t n = gather->n_pieces;

    if (n == 0) {
        return 0;
    }
    for (size_t i = 0; i < n; i++) {
        pieces[i].target = *gather->buffer + gather->places[i];
    }
    SORT(pieces, n, by_object);
    for (size_t i = 1; i <= n; i++) {
        if (i == n || by_object(&pieces[i - 1], &pieces[i]) != 0) {
            if (ARRAY_GROW(&gather->runs, gather->n_runs) != 0) {
                return -ENOMEM;
            }
            gather->runs[gather->n_runs++] = i;
        }
    }
    return parallel_for_on(OBJECTS_AT_A_TIME, gather->n_runs, read_object,
                           gather);
}

void gather_close(struct gather *gather)
{
    free(gather->pieces);
    free(gather->places);
    free(gather->runs);
}
