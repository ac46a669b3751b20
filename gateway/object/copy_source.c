#include "gateway/object/copy_source.h"

#include <assert.h>
#include <errno.h>

#include "gateway/access/access.h"
#include "gateway/object/precondition.h"
#include "gateway/protocol/address.h"
#include "gateway/protocol/reply.h"
#include "gateway/store/content.h"

/* How much is appended between two chances to keep the client waiting. */
constexpr uint64_t SLICE_SIZE = UINT64_C(128) << 20;

constexpr unsigned DIGEST_BUFFER_SIZE = 256u << 10;

static enum s3_error find_name(struct s3_request *request,
                               struct object_name *ret_name)
{
    const char *header = s3_header(request, "x-amz-copy-source");
    struct bucket *bucket = nullptr;
    struct source_address source;
    enum s3_error error;

    if (header == nullptr ||
        !address_parse_source(request->arena, header, &source)) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "x-amz-copy-source must be a URL-encoded BUCKET/KEY.");
    }
    error = bucket_load(request, source.bucket_name, &bucket);
    *ret_name = (struct object_name){ .bucket = bucket,
                                      .key = source.key,
                                      .version_id = source.version_id };
    return error;
}

enum s3_error copy_source_open(struct s3_request *request,
                               struct copy_source *ret_source)
{
    struct object *object = &ret_source->object;
    enum s3_error error = find_name(request, &ret_source->name);

    if (error == S3_OK) {
        error = access_open_object(request, ret_source->name, object);
    }
    if (error == S3_METHOD_NOT_ALLOWED) {
        return s3_fail(request, S3_INVALID_REQUEST,
                       "The source of a copy cannot be a delete marker.");
    }
    if (error != S3_OK) {
        return error;
    }
    if (precondition_check(request, "x-amz-copy-source-", object) != S3_OK) {
        return S3_PRECONDITION_FAILED;
    }
    if (bucket_has_versions(ret_source->name.bucket)) {
        http_set_header(request->http, "x-amz-copy-source-version-id",
                        object->version_id);
    }
    return S3_OK;
}

static enum s3_error to_error(struct s3_request *request, int rc)
{
    if (rc == -ESTALE) {
        return s3_fail(request, S3_OPERATION_ABORTED,
                       "The source was changed while it was being copied.");
    }
    return s3_fail_errno(request, rc);
}

/* Remove at most `size_max` bytes from the start of `range`, and return them.
 */
static struct range take(struct range *range, uint64_t size_max)
{
    struct range start = {
        .offset = range->offset,
        .length = range->length < size_max ? range->length : size_max,
    };

    range->offset += start.length;
    range->length -= start.length;
    return start;
}

static int append_slice(const struct object *object,
                        struct range slice,
                        struct fs_draft *draft)
{
    struct fs_range range = {
        .ino = object->info.ino,
        .content_version = object->info.content_version,
        .offset = slice.offset,
        .length = slice.length,
    };

    if (S_ISDIR(object->info.mode)) {
        return fs_draft_write(draft,
                              object->record->folder_body.data + slice.offset,
                              slice.length);
    }
    return fs_draft_append(draft, &range, 1);
}

enum s3_error copy_source_append(struct s3_request *request,
                                 const struct copy_source *source,
                                 struct range range,
                                 struct fs_draft *draft)
{
    int rc = 0;

    assert(range.offset + range.length <= source->object.size);
    while (rc == 0 && range.length > 0) {
        s3_keep_alive(request);
        rc = append_slice(&source->object, take(&range, SLICE_SIZE), draft);
    }
    return to_error(request, rc);
}

static int read_into_digests(struct s3_request *request,
                             const struct object *object,
                             struct range range,
                             struct digest *md5,
                             struct s3_checksum_state *checksum)
{
    void *buffer = arena_alloc(request->arena, DIGEST_BUFFER_SIZE);

    if (object->reader != nullptr) {
        fs_reader_set_end(object->reader, range.offset + range.length);
    }
    while (range.length > 0) {
        struct range piece = take(&range, DIGEST_BUFFER_SIZE);
        int rc = object_read(object, piece.offset, buffer, piece.length);

        if (rc != 0) {
            return rc;
        }
        digest_update(md5, buffer, piece.length);
        s3_checksum_update(checksum, buffer, piece.length);
        s3_keep_alive(request);
    }
    return 0;
}

enum s3_error copy_source_digest(struct s3_request *request,
                                 const struct copy_source *source,
                                 struct range range,
                                 enum s3_checksum_algorithm algorithm,
                                 Gabion__S3__Content *content)
{
    struct s3_checksum_state state = { 0 };
    struct s3_checksum checksum;
    struct digest *digest = nullptr;
    uint8_t md5[DIGEST_MD5_SIZE];
    int rc = digest_new(DIGEST_MD5, &digest);

    if (rc == 0) {
        rc = s3_checksum_init(&state, algorithm);
    }
    if (rc == 0) {
        rc = read_into_digests(request, &source->object, range, digest, &state);
    }
    if (rc == 0) {
        rc = digest_finish(digest, md5);
    }
    if (rc == 0) {
        rc = s3_checksum_finish(&state, &checksum);
    }
    if (rc == 0) {
        content_set_md5(request->arena, content, md5);
        content_set_checksum(request->arena, content, &checksum);
    }
    s3_checksum_close(&state);
    digest_free(digest);
    return to_error(request, rc);
}
