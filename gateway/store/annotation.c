#include "gateway/store/annotation.h"

#include <errno.h>
#include <sys/stat.h>

#include "common/crypto/digest.h"

#include "gateway/store/content.h"

constexpr unsigned FORMAT = 1;

static Gabion__S3__Acl *new_acl(struct arena *arena)
{
    Gabion__S3__Acl *acl = ARENA_NEW(arena, Gabion__S3__Acl, 1);

    gabion__s3__acl__init(acl);
    return acl;
}

static Gabion__S3__Content *new_content(struct arena *arena)
{
    Gabion__S3__Content *content = ARENA_NEW(arena, Gabion__S3__Content, 1);

    gabion__s3__content__init(content);
    return content;
}

Gabion__S3__Annotation *annotation_new(struct arena *arena)
{
    Gabion__S3__Annotation *annotation =
        ARENA_NEW(arena, Gabion__S3__Annotation, 1);

    gabion__s3__annotation__init(annotation);
    annotation->format = FORMAT;
    return annotation;
}

Gabion__S3__Object *annotation_new_object(struct arena *arena)
{
    Gabion__S3__Object *object = ARENA_NEW(arena, Gabion__S3__Object, 1);

    gabion__s3__object__init(object);
    object->acl = new_acl(arena);
    object->content = new_content(arena);
    return object;
}

Gabion__S3__Bucket *annotation_new_bucket(struct arena *arena)
{
    Gabion__S3__Bucket *bucket = ARENA_NEW(arena, Gabion__S3__Bucket, 1);

    gabion__s3__bucket__init(bucket);
    bucket->acl = new_acl(arena);
    return bucket;
}

Gabion__S3__Pair *annotation_new_pair(struct arena *arena,
                                      const char *name,
                                      const char *value)
{
    Gabion__S3__Pair *pair = ARENA_NEW(arena, Gabion__S3__Pair, 1);

    gabion__s3__pair__init(pair);
    pair->name = arena_strdup(arena, name);
    pair->value = arena_strdup(arena, value);
    return pair;
}

static bool has_valid_checksums(const Gabion__S3__Content *content)
{
    size_t size = 0;

    if (content->checksum_algorithm >= N_S3_CHECKSUM_ALGORITHMS ||
        content->checksum_type > S3_CHECKSUM_COMPOSITE) {
        return false;
    }
    if (content->checksum_algorithm != S3_CHECKSUM_NONE) {
        size = s3_checksum_size(content->checksum_algorithm);
    }
    return (content->checksum.len == 0 || content->checksum.len == size) &&
           (content->part_checksums.len == 0 ||
            content->part_checksums.len == size * content->n_parts);
}

static bool is_valid_content(const Gabion__S3__Content *content)
{
    uint64_t n_parts = 0;

    for (size_t i = 0; i < content->n_runs; i++) {
        n_parts += content->runs[i]->count;
    }
    return n_parts == content->n_parts && n_parts <= CONTENT_PARTS_MAX &&
           (content->md5.len == 0 || content->md5.len == DIGEST_MD5_SIZE) &&
           has_valid_checksums(content);
}

/* Up to release 0.6.0, gateways stored the algorithms above SHA256 apart. A
 * checksum in the ordinary fields is newer, and an unknown algorithm counts as
 * none. */
static void take_extended_checksum(Gabion__S3__Content *content)
{
    const Gabion__S3__ExtendedChecksum *extended = content->extended_checksum;

    if (extended != nullptr && extended->algorithm < N_S3_CHECKSUM_ALGORITHMS &&
        content->checksum_algorithm == S3_CHECKSUM_NONE) {
        content->checksum_algorithm = extended->algorithm;
        content->checksum = extended->checksum;
        content->part_checksums = extended->part_checksums;
    }
    content->extended_checksum = nullptr;
}

/* Add the members that an encoder may omit. Returns false if the object is
 * inconsistent. */
static bool complete_object(struct arena *arena, Gabion__S3__Object *object)
{
    if (object->acl == nullptr) {
        object->acl = new_acl(arena);
    }
    if (object->content == nullptr) {
        object->content = new_content(arena);
    }
    take_extended_checksum(object->content);
    return is_valid_content(object->content);
}

static bool complete(struct arena *arena, Gabion__S3__Annotation *annotation)
{
    Gabion__S3__Upload *upload = annotation->upload;

    if (annotation->bucket != nullptr && annotation->bucket->acl == nullptr) {
        annotation->bucket->acl = new_acl(arena);
    }
    if (upload != nullptr && (upload->object == nullptr ||
                              !complete_object(arena, upload->object))) {
        return false;
    }
    return annotation->object == nullptr ||
           complete_object(arena, annotation->object);
}

int annotation_decode(struct arena *arena,
                      struct fs_annotation bytes,
                      Gabion__S3__Annotation **ret_annotation)
{
    Gabion__S3__Annotation *annotation;

    if (bytes.size == 0) {
        *ret_annotation = annotation_new(arena);
        return 0;
    }
    annotation = arena_unpack(arena, &gabion__s3__annotation__descriptor,
                              bytes.data, bytes.size);
    if (annotation == nullptr || annotation->format != FORMAT ||
        !complete(arena, annotation)) {
        return -EBADMSG;
    }
    *ret_annotation = annotation;
    return 0;
}

struct fs_annotation annotation_encode(struct arena *arena,
                                       const Gabion__S3__Annotation *annotation)
{
    uint8_t *data =
        arena_alloc(arena, gabion__s3__annotation__get_packed_size(annotation));

    return (struct fs_annotation){
        .data = data,
        .size = gabion__s3__annotation__pack(annotation, data),
    };
}

void annotation_adopt(struct arena *arena, struct fs_info *info)
{
    struct fs_info copy = *info;

    if (info->annotation.size > 0) {
        copy.annotation.data = (const uint8_t *)arena_copy(
            arena, info->annotation.data, info->annotation.size);
    }
    fs_info_clear(info);
    *info = copy;
}

int annotation_replace(struct client *client,
                       const struct fs_info *info,
                       const Gabion__S3__Annotation *annotation,
                       mode_t mode)
{
    struct arena arena = { 0 };
    struct fs_annotate change = {
        .expected = info->annotation,
        .properties.annotation = annotation_encode(&arena, annotation),
        .properties.mode = mode & ALLPERMS,
        .valid = ((mode ^ info->mode) & ALLPERMS) != 0 ? FS_SET_MODE : 0,
    };
    int rc = fs_whole_annotate(client, info->ino, &change);

    arena_close(&arena);
    return rc;
}
