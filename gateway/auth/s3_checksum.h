/* The checksums that S3 clients send as x-amz-checksum-*, and how the checksums
 * of parts combine into that of a multipart object. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/crypto/digest.h"
#include "common/err.h"

/* The numbers are stored in annotations, and never change. */
enum s3_checksum_algorithm {
    S3_CHECKSUM_NONE = 0,
    S3_CHECKSUM_CRC32 = 1,
    S3_CHECKSUM_CRC32C = 2,
    S3_CHECKSUM_CRC64NVME = 3,
    S3_CHECKSUM_SHA1 = 4,
    S3_CHECKSUM_SHA256 = 5,
    S3_CHECKSUM_SHA512 = 6,
    N_S3_CHECKSUM_ALGORITHMS
};

/* What the checksum of a multipart object covers. The numbers are stored. */
enum s3_checksum_type {
    S3_CHECKSUM_FULL_OBJECT = 0, /* the bytes, as for any other object */
    S3_CHECKSUM_COMPOSITE = 1,   /* the checksums of the parts */
};

#define S3_CHECKSUM_HEADER_PREFIX "x-amz-checksum-"

constexpr unsigned S3_CHECKSUM_SIZE_MAX = 64;

/* base64, "-", a 32-bit count, NUL. */
constexpr unsigned S3_CHECKSUM_TEXT_SIZE = 100;

/* Zero-initialized: no checksum. */
struct s3_checksum {
    enum s3_checksum_algorithm algorithm;
    uint32_t n_parts; /* of a composite checksum; otherwise 0 */
    /* s3_checksum_size() bytes are used; a CRC is big-endian. */
    uint8_t value[S3_CHECKSUM_SIZE_MAX];
};

/* Properties of an algorithm other than S3_CHECKSUM_NONE: the size of its
 * value, and its names as in "CRC32", "x-amz-checksum-crc32" and, for XML,
 * "ChecksumCRC32". */
size_t s3_checksum_size(enum s3_checksum_algorithm algorithm);
const char *s3_checksum_name(enum s3_checksum_algorithm algorithm);
const char *s3_checksum_header(enum s3_checksum_algorithm algorithm);
const char *s3_checksum_element(enum s3_checksum_algorithm algorithm);

/* Find an algorithm by its name or by the name of its header, in any case.
 * Both return S3_CHECKSUM_NONE if there is no such algorithm. */
enum s3_checksum_algorithm s3_checksum_by_name(const char *name);
enum s3_checksum_algorithm s3_checksum_by_header(const char *header);

/* Return "FULL_OBJECT" or "COMPOSITE". */
const char *s3_checksum_type_name(enum s3_checksum_type type);

/* Determine the type of a multipart upload's checksum. `name` is the value of
 * x-amz-checksum-type, or NULL for the algorithm's default.
 *
 * Errors: -EINVAL  The name is unknown, or the algorithm lacks that type: only
 *                  CRCs can be FULL_OBJECT, and CRC64NVME is never COMPOSITE.
 */
MUST_CHECK int s3_checksum_choose_type(enum s3_checksum_algorithm algorithm,
                                       const char *name,
                                       enum s3_checksum_type *ret_type);

/* Parse a value in base64, which ends in "-N" if it is composite.
 * Errors: -EINVAL */
MUST_CHECK int s3_checksum_parse(enum s3_checksum_algorithm algorithm,
                                 const char *text,
                                 struct s3_checksum *ret_checksum);

/* Format a checksum as s3_checksum_parse() reads it. */
void s3_checksum_format(const struct s3_checksum *checksum,
                        char ret_text[S3_CHECKSUM_TEXT_SIZE]);

/* Whether the algorithms and values are equal. `n_parts` is not compared,
 * because clients may omit it. */
bool s3_checksum_is_equal(const struct s3_checksum *a,
                          const struct s3_checksum *b);

/* A checksum that is being computed. The members are private. */
struct s3_checksum_state {
    enum s3_checksum_algorithm algorithm;
    uint64_t crc;
    struct digest *digest; /* owned; NULL for a CRC */
    uint32_t n_parts;      /* added as parts of a composite checksum */
};

/* Begin the checksum of no bytes. With S3_CHECKSUM_NONE nothing is computed.
 * Errors: -ENOMEM */
MUST_CHECK int s3_checksum_init(struct s3_checksum_state *state,
                                enum s3_checksum_algorithm algorithm);

/* A zeroed state is allowed, and so is one whose initialization failed. */
void s3_checksum_close(struct s3_checksum_state *state);

void s3_checksum_update(struct s3_checksum_state *state,
                        const void *data,
                        size_t size);

/* Add the next part of a multipart object, which has `size` bytes and the
 * checksum `part`. The part has the algorithm of `state`, and `type` comes from
 * s3_checksum_choose_type(). */
void s3_checksum_add_part(struct s3_checksum_state *state,
                          enum s3_checksum_type type,
                          const struct s3_checksum *part,
                          uint64_t size);

/* Store the result. Afterwards the state can only be closed. Errors: -ENOMEM */
MUST_CHECK int s3_checksum_finish(struct s3_checksum_state *state,
                                  struct s3_checksum *ret_checksum);
