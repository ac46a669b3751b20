#include "gateway/store/file_md5.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/map/cluster_map.h"
#include "common/clock.h"
#include "common/feature.h"
#include "common/log.h"

#include "gateway/store/md5_cache.h"
#include "gateway/store/protection.h"

constexpr unsigned PIECE_SIZE = 256u << 10;

static bool is_for(const Gabion__S3__FileMd5 *stored,
                   const struct fs_info *info)
{
    return stored != nullptr && stored->ino == info->ino &&
           stored->content_version == info->content_version &&
           stored->md5.len == DIGEST_MD5_SIZE;
}

/* Below that level, a node may report the MD5 as a change since a snapshot. */
static bool may_store(const struct store *store, const struct fs_info *info)
{
    struct cluster_map *map;
    bool has_level;

    if (info->size <= FILE_MD5_SMALL_SIZE || protection_is_encrypted(info)) {
        return false;
    }
    map = fs_whole_map(store->client);
    has_level = map->feature_level >= FEATURE_LEVEL_DORMANCY;
    cluster_map_unref(map);
    return has_level && !store_is_mirrored(store, info->ino);
}

/* A failure costs only another reading of the file. */
static void store_md5(const struct s3_request *request,
                      const struct fs_info *info,
                      Gabion__S3__Annotation annotation,
                      ProtobufCBinaryData md5)
{
    Gabion__S3__FileMd5 stored = GABION__S3__FILE_MD5__INIT;
    struct fs_annotate change = { .expected = info->annotation,
                                  .keeps_ctime = true };
    int rc;

    stored.ino = info->ino;
    stored.content_version = info->content_version;
    stored.md5 = md5;
    annotation.file_md5 = &stored;
    change.properties.annotation =
        annotation_encode(request->arena, &annotation);
    rc = fs_whole_annotate(request->store->client, info->ino, &change);
    if (rc != 0) {
        log_debug("cannot store an MD5 ino=%" PRIu64 " error=%s", info->ino,
                  err_text(rc));
    }
}

/* After an error, `progress` still describes the bytes before its offset. */
static int advance(struct arena *arena,
                   const struct object *object,
                   int64_t deadline_ms,
                   struct md5_progress *progress)
{
    void *buffer = arena_alloc(arena, MIN(object->size + 1, PIECE_SIZE));

    do {
        size_t size = MIN(object->size - progress->offset, PIECE_SIZE);
        int rc = object_read(object, progress->offset, buffer, size);

        if (rc != 0) {
            return rc;
        }
        digest_update(progress->digest, buffer, size);
        progress->offset += size;
    } while (progress->offset < object->size && clock_mono_ms() < deadline_ms);
    return progress->offset < object->size ? -EAGAIN : 0;
}

static int compute(const struct s3_request *request,
                   const struct object *object,
                   int64_t deadline_ms,
                   uint8_t *ret_md5)
{
    struct md5_cache *cache = request->store->md5s;
    struct md5_progress progress = md5_cache_take(
        cache, (struct record_bytes){ object->info.ino,
                                      object->info.content_version });
    int rc =
        progress.offset == 0 ? digest_new(DIGEST_MD5, &progress.digest) : 0;

    assert(progress.offset <= object->size);
    if (rc == 0 && progress.digest != nullptr) {
        rc = advance(request->arena, object, deadline_ms, &progress);
    }
    if (rc == 0 && progress.digest != nullptr) {
        rc = digest_finish(progress.digest, progress.md5);
        digest_free(progress.digest);
        progress.digest = nullptr;
    }
    memcpy(ret_md5, progress.md5, DIGEST_MD5_SIZE);
    if (object->size > FILE_MD5_SMALL_SIZE &&
        (rc == 0 || (progress.digest != nullptr && progress.offset > 0))) {
        md5_cache_put(cache, progress);
    } else {
        digest_free(progress.digest);
    }
    return rc;
}

int file_md5_get(const struct s3_request *request,
                 const struct object *object,
                 int64_t deadline_ms,
                 uint8_t *ret_md5)
{
    const struct fs_info *info = &object->info;
    Gabion__S3__Annotation *annotation;
    int rc = annotation_decode(request->arena, info->annotation, &annotation);

    assert(object->reader != nullptr);
    if (rc != 0) {
        return rc;
    }
    if (is_for(annotation->file_md5, info)) {
        memcpy(ret_md5, annotation->file_md5->md5.data, DIGEST_MD5_SIZE);
        return 0;
    }
    rc = compute(request, object, deadline_ms, ret_md5);
    if (rc == 0 && may_store(request->store, info)) {
        store_md5(request, info, *annotation,
                  (ProtobufCBinaryData){ DIGEST_MD5_SIZE, ret_md5 });
    }
    return rc;
}
