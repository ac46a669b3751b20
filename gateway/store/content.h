/* The digests and parts of an object, as its annotation records them. Pure. */
#pragma once

#include <stdint.h>

#include "gateway/auth/s3_checksum.h"
#include "gateway/store/annotation.h"

constexpr unsigned CONTENT_PARTS_MAX = 10000;

/* Record the MD5, which has DIGEST_MD5_SIZE bytes. */
void content_set_md5(struct arena *arena,
                     Gabion__S3__Content *content,
                     const uint8_t *md5);

/* Record a checksum, which is composite if its `n_parts` is not 0. */
void content_set_checksum(struct arena *arena,
                          Gabion__S3__Content *content,
                          const struct s3_checksum *checksum);

/* The recorded checksum. Its algorithm is S3_CHECKSUM_NONE if there is none. */
struct s3_checksum content_checksum(const Gabion__S3__Content *content);

struct content_part {
    uint64_t offset;
    uint64_t size;
    struct s3_checksum checksum;
};

/* Record the parts of a multipart object. Their offsets are ignored. Their
 * checksums are kept if all have the algorithm that is already recorded, and if
 * there is room for them. */
void content_set_parts(struct arena *arena,
                       Gabion__S3__Content *content,
                       const struct content_part *parts,
                       uint32_t n_parts);

/* Get a part by its position, counted from 1. Returns false if there is no
 * such part. */
bool content_get_part(const Gabion__S3__Content *content,
                      uint32_t number,
                      struct content_part *ret_part);
