#include "gateway/store/content.h"

#include <string.h>

/* Leaves room in an annotation for headers, tags, grants and 10,000 runs. */
constexpr unsigned PART_CHECKSUMS_SIZE_MAX = FS_ANNOTATION_MAX - (160u << 10);

static ProtobufCBinaryData copy_bytes(struct arena *arena,
                                      const uint8_t *data,
                                      size_t size)
{
    return (ProtobufCBinaryData){
        .len = size,
        .data = (uint8_t *)arena_copy(arena, data, size),
    };
}

void content_set_md5(struct arena *arena,
                     Gabion__S3__Content *content,
                     const uint8_t *md5)
{
    content->md5 = copy_bytes(arena, md5, DIGEST_MD5_SIZE);
}

void content_set_checksum(struct arena *arena,
                          Gabion__S3__Content *content,
                          const struct s3_checksum *checksum)
{
    content->checksum_algorithm = checksum->algorithm;
    content->checksum_type =
        checksum->n_parts > 0 ? S3_CHECKSUM_COMPOSITE : S3_CHECKSUM_FULL_OBJECT;
    content->checksum = (ProtobufCBinaryData){ 0 };
    if (checksum->algorithm != S3_CHECKSUM_NONE) {
        content->checksum = copy_bytes(arena, checksum->value,
                                       s3_checksum_size(checksum->algorithm));
    }
}

struct s3_checksum content_checksum(const Gabion__S3__Content *content)
{
    struct s3_checksum checksum = { 0 };

    if (content->checksum.len > 0) {
        checksum.algorithm = content->checksum_algorithm;
        memcpy(checksum.value, content->checksum.data, content->checksum.len);
        if (content->checksum_type == S3_CHECKSUM_COMPOSITE) {
            checksum.n_parts = content->n_parts;
        }
    }
    return checksum;
}

static ProtobufCBinaryData join_checksums(struct arena *arena,
                                          enum s3_checksum_algorithm algorithm,
                                          const struct content_part *parts,
                                          uint32_t n_parts)
{
    ProtobufCBinaryData none = { 0 };
    uint8_t *data;
    size_t size;

    if (algorithm == S3_CHECKSUM_NONE) {
        return none;
    }
    size = s3_checksum_size(algorithm);
    if (size * n_parts > PART_CHECKSUMS_SIZE_MAX) {
        return none;
    }
    data = arena_array(arena, n_parts, size);
    for (uint32_t i = 0; i < n_parts; i++) {
        if (parts[i].checksum.algorithm != algorithm) {
            return none;
        }
        memcpy(data + i * size, parts[i].checksum.value, size);
    }
    return (ProtobufCBinaryData){ .len = size * n_parts, .data = data };
}

void content_set_parts(struct arena *arena,
                       Gabion__S3__Content *content,
                       const struct content_part *parts,
                       uint32_t n_parts)
{
    Gabion__S3__PartRun *run = nullptr;

    content->n_parts = n_parts;
    content->runs = ARENA_NEW(arena, Gabion__S3__PartRun *, n_parts);
    content->n_runs = 0;
    for (uint32_t i = 0; i < n_parts; i++) {
        if (run == nullptr || run->size != parts[i].size) {
            run = ARENA_NEW(arena, Gabion__S3__PartRun, 1);
            gabion__s3__part_run__init(run);
            run->size = parts[i].size;
            content->runs[content->n_runs++] = run;
        }
        run->count++;
    }
    content->part_checksums =
        join_checksums(arena, content->checksum_algorithm, parts, n_parts);
}

static struct s3_checksum part_checksum(const Gabion__S3__Content *content,
                                        uint32_t index)
{
    struct s3_checksum checksum = { 0 };

    if (content->part_checksums.len > 0) {
        size_t size = s3_checksum_size(content->checksum_algorithm);

        checksum.algorithm = content->checksum_algorithm;
        memcpy(checksum.value, content->part_checksums.data + index * size,
               size);
    }
    return checksum;
}

bool content_get_part(const Gabion__S3__Content *content,
                      uint32_t number,
                      struct content_part *ret_part)
{
    uint32_t n_before = number - 1; /* parts to skip */
    uint64_t offset = 0;

    for (size_t i = 0; number > 0 && i < content->n_runs; i++) {
        const Gabion__S3__PartRun *run = content->runs[i];

        if (n_before < run->count) {
            *ret_part = (struct content_part){
                .offset = offset + n_before * run->size,
                .size = run->size,
                .checksum = part_checksum(content, number - 1),
            };
            return true;
        }
        n_before -= run->count;
        offset += run->count * run->size;
    }
    return false;
}
