#include "cluster/map/map_delta.h"

#include <errno.h>
#include <stdlib.h>
#include <zstd.h>

/* The window holds both maps. */
constexpr int WINDOW_LOG = 26;
constexpr unsigned PACKED_SIZE_MAX = 1u << (WINDOW_LOG - 1);

/* The result has no `data` when out of memory. */
static ProtobufCBinaryData pack(const Gabion__ClusterMap *map)
{
    size_t size = gabion__cluster_map__get_packed_size(map);
    ProtobufCBinaryData packed = { size, malloc(size + 1) };

    if (packed.data != nullptr) {
        (void)gabion__cluster_map__pack(map, packed.data);
    }
    return packed;
}

/* The checksum shows whether the receiver has the same old map. Without
 * long-distance matching, zstd remembers too little of a large one. */
static bool configure(ZSTD_CCtx *context, ProtobufCBinaryData old)
{
    return !ZSTD_isError(
               ZSTD_CCtx_setParameter(context, ZSTD_c_checksumFlag, 1)) &&
           !ZSTD_isError(
               ZSTD_CCtx_setParameter(context, ZSTD_c_windowLog, WINDOW_LOG)) &&
           !ZSTD_isError(ZSTD_CCtx_setParameter(
               context, ZSTD_c_enableLongDistanceMatching, 1)) &&
           !ZSTD_isError(ZSTD_CCtx_refPrefix(context, old.data, old.len));
}

int map_delta_make(const Gabion__ClusterMap *old,
                   const Gabion__ClusterMap *new,
                   ProtobufCBinaryData *ret_delta)
{
    ProtobufCBinaryData from = pack(old);
    ProtobufCBinaryData to = pack(new);
    size_t size = ZSTD_compressBound(to.len);
    uint8_t *bytes = malloc(size);
    uint8_t *fitted = nullptr;
    ZSTD_CCtx *context = ZSTD_createCCtx();

    if (from.data != nullptr && to.data != nullptr && bytes != nullptr &&
        context != nullptr && configure(context, from)) {
        size = ZSTD_compress2(context, bytes, size, to.data, to.len);
        fitted = ZSTD_isError(size) ? nullptr : realloc(bytes, size);
    }
    (void)ZSTD_freeCCtx(context);
    free(to.data);
    free(from.data);
    if (fitted == nullptr) {
        free(bytes);
        return -ENOMEM;
    }
    *ret_delta = (ProtobufCBinaryData){ size, fitted };
    return 0;
}

/* Errors: as map_delta_apply() */
static int expand(const Gabion__ClusterMap *old,
                  ProtobufCBinaryData delta,
                  uint8_t *ret_bytes,
                  size_t size)
{
    ProtobufCBinaryData from = pack(old);
    ZSTD_DCtx *context = ZSTD_createDCtx();
    int rc = -ENOMEM;

    if (from.data != nullptr && context != nullptr &&
        !ZSTD_isError(ZSTD_DCtx_refPrefix(context, from.data, from.len))) {
        rc = ZSTD_decompressDCtx(context, ret_bytes, size, delta.data,
                                 delta.len) == size
                 ? 0
                 : -EBADMSG;
    }
    (void)ZSTD_freeDCtx(context);
    free(from.data);
    return rc;
}

int map_delta_apply(const Gabion__ClusterMap *old,
                    ProtobufCBinaryData delta,
                    Gabion__ClusterMap **ret_new)
{
    unsigned long long size = ZSTD_getFrameContentSize(delta.data, delta.len);
    uint8_t *bytes;
    int rc;

    if (size == 0 || size > PACKED_SIZE_MAX) { /* also zstd's error values */
        return -EBADMSG;
    }
    bytes = malloc(size);
    rc = bytes != nullptr ? expand(old, delta, bytes, size) : -ENOMEM;
    if (rc == 0) {
        *ret_new = gabion__cluster_map__unpack(nullptr, size, bytes);
        rc = *ret_new != nullptr ? 0 : -EBADMSG;
    }
    free(bytes);
    return rc;
}
