#include "gateway/auth/s3_checksum.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/crc.h"
#include "common/encoding.h"

#include "gateway/protocol/encoding.h"

struct algorithm {
    const char *name;
    const char *header;
    const char *element;
    size_t size;
    bool is_crc;
    enum crc_kind crc;       /* if is_crc */
    enum digest_kind digest; /* otherwise */
};

static const struct algorithm algorithms[N_S3_CHECKSUM_ALGORITHMS] = {
    [S3_CHECKSUM_CRC32] = { "CRC32", "x-amz-checksum-crc32", "ChecksumCRC32", 4,
                            .is_crc = true, .crc = CRC_32 },
    [S3_CHECKSUM_CRC32C] = { "CRC32C", "x-amz-checksum-crc32c",
                             "ChecksumCRC32C", 4, .is_crc = true,
                             .crc = CRC_32C },
    [S3_CHECKSUM_CRC64NVME] = { "CRC64NVME", "x-amz-checksum-crc64nvme",
                                "ChecksumCRC64NVME", 8, .is_crc = true,
                                .crc = CRC_64_NVME },
    [S3_CHECKSUM_SHA1] = { "SHA1", "x-amz-checksum-sha1", "ChecksumSHA1",
                           DIGEST_SHA1_SIZE, .digest = DIGEST_SHA1 },
    [S3_CHECKSUM_SHA256] = { "SHA256", "x-amz-checksum-sha256",
                             "ChecksumSHA256", DIGEST_SHA256_SIZE,
                             .digest = DIGEST_SHA256 },
    [S3_CHECKSUM_SHA512] = { "SHA512", "x-amz-checksum-sha512",
                             "ChecksumSHA512", DIGEST_SHA512_SIZE,
                             .digest = DIGEST_SHA512 },
};

/* -------------------------------------------------------------------- names */

static const struct algorithm *describe(enum s3_checksum_algorithm algorithm)
{
    assert(algorithm > S3_CHECKSUM_NONE &&
           algorithm < N_S3_CHECKSUM_ALGORITHMS);
    return &algorithms[algorithm];
}

size_t s3_checksum_size(enum s3_checksum_algorithm algorithm)
{
    return describe(algorithm)->size;
}

const char *s3_checksum_name(enum s3_checksum_algorithm algorithm)
{
    return describe(algorithm)->name;
}

const char *s3_checksum_header(enum s3_checksum_algorithm algorithm)
{
    return describe(algorithm)->header;
}

const char *s3_checksum_element(enum s3_checksum_algorithm algorithm)
{
    return describe(algorithm)->element;
}

enum s3_checksum_algorithm s3_checksum_by_name(const char *name)
{
    for (int i = S3_CHECKSUM_NONE + 1; i < N_S3_CHECKSUM_ALGORITHMS; i++) {
        if (strcasecmp(algorithms[i].name, name) == 0) {
            return (enum s3_checksum_algorithm)i;
        }
    }
    return S3_CHECKSUM_NONE;
}

enum s3_checksum_algorithm s3_checksum_by_header(const char *header)
{
    size_t length = strlen(S3_CHECKSUM_HEADER_PREFIX);

    return strncasecmp(header, S3_CHECKSUM_HEADER_PREFIX, length) == 0
               ? s3_checksum_by_name(header + length)
               : S3_CHECKSUM_NONE;
}

const char *s3_checksum_type_name(enum s3_checksum_type type)
{
    return type == S3_CHECKSUM_COMPOSITE ? "COMPOSITE" : "FULL_OBJECT";
}

int s3_checksum_choose_type(enum s3_checksum_algorithm algorithm,
                            const char *name,
                            enum s3_checksum_type *ret_type)
{
    enum s3_checksum_type usual = algorithm == S3_CHECKSUM_CRC64NVME
                                      ? S3_CHECKSUM_FULL_OBJECT
                                      : S3_CHECKSUM_COMPOSITE;

    if (name == nullptr ||
        strcasecmp(name, s3_checksum_type_name(usual)) == 0) {
        *ret_type = usual;
        return 0;
    }
    if (algorithms[algorithm].is_crc &&
        strcasecmp(name, s3_checksum_type_name(S3_CHECKSUM_FULL_OBJECT)) == 0) {
        *ret_type = S3_CHECKSUM_FULL_OBJECT;
        return 0;
    }
    return -EINVAL;
}

/* ------------------------------------------------------------------- values */

int s3_checksum_parse(enum s3_checksum_algorithm algorithm,
                      const char *text,
                      struct s3_checksum *ret_checksum)
{
    struct s3_checksum checksum = { .algorithm = algorithm };
    char base64[S3_CHECKSUM_TEXT_SIZE] = "";
    size_t length = strcspn(text, "-");
    uint64_t n_parts = 0;
    size_t size;

    if (length >= sizeof base64) {
        return -EINVAL;
    }
    memcpy(base64, text, length);
    if (encoding_from_base64(base64, sizeof checksum.value, checksum.value,
                             &size) != 0 ||
        size != s3_checksum_size(algorithm)) {
        return -EINVAL;
    }
    if (text[length] == '-' &&
        (!decimal_parse(text + length + 1, UINT32_MAX, &n_parts) ||
         n_parts == 0)) {
        return -EINVAL;
    }
    checksum.n_parts = (uint32_t)n_parts;
    *ret_checksum = checksum;
    return 0;
}

void s3_checksum_format(const struct s3_checksum *checksum,
                        char ret_text[S3_CHECKSUM_TEXT_SIZE])
{
    encoding_to_base64(checksum->value, s3_checksum_size(checksum->algorithm),
                       ret_text);
    if (checksum->n_parts > 0) {
        size_t length = strlen(ret_text);

        (void)snprintf(ret_text + length, S3_CHECKSUM_TEXT_SIZE - length,
                       "-%" PRIu32, checksum->n_parts);
    }
}

bool s3_checksum_is_equal(const struct s3_checksum *a,
                          const struct s3_checksum *b)
{
    return a->algorithm == b->algorithm &&
           memcmp(a->value, b->value, algorithms[a->algorithm].size) == 0;
}

/* -------------------------------------------------------------- computation */

int s3_checksum_init(struct s3_checksum_state *state,
                     enum s3_checksum_algorithm algorithm)
{
    *state = (struct s3_checksum_state){ .algorithm = algorithm };
    if (algorithm == S3_CHECKSUM_NONE || describe(algorithm)->is_crc) {
        return 0;
    }
    return digest_new(describe(algorithm)->digest, &state->digest);
}

void s3_checksum_close(struct s3_checksum_state *state)
{
    digest_free(state->digest);
    state->digest = nullptr;
}

void s3_checksum_update(struct s3_checksum_state *state,
                        const void *data,
                        size_t size)
{
    const struct algorithm *algorithm = &algorithms[state->algorithm];

    if (algorithm->is_crc) {
        state->crc = crc_extend(algorithm->crc, state->crc, data, size);
    } else if (state->digest != nullptr) {
        digest_update(state->digest, data, size);
    }
}

void s3_checksum_add_part(struct s3_checksum_state *state,
                          enum s3_checksum_type type,
                          const struct s3_checksum *part,
                          uint64_t size)
{
    const struct algorithm *algorithm = &algorithms[state->algorithm];
    uint64_t crc = 0;

    if (state->algorithm == S3_CHECKSUM_NONE) {
        return;
    }
    assert(part->algorithm == state->algorithm);
    if (type == S3_CHECKSUM_COMPOSITE) {
        s3_checksum_update(state, part->value, algorithm->size);
        state->n_parts++;
        return;
    }
    assert(algorithm->is_crc);
    for (size_t i = 0; i < algorithm->size; i++) {
        crc = crc << 8 | part->value[i];
    }
    state->crc = crc_concatenate(algorithm->crc, state->crc, crc, size);
}

int s3_checksum_finish(struct s3_checksum_state *state,
                       struct s3_checksum *ret_checksum)
{
    size_t size = algorithms[state->algorithm].size;

    *ret_checksum = (struct s3_checksum){ .algorithm = state->algorithm,
                                          .n_parts = state->n_parts };
    if (state->digest != nullptr) {
        return digest_finish(state->digest, ret_checksum->value);
    }
    for (size_t i = 0; i < size; i++) {
        ret_checksum->value[i] = (uint8_t)(state->crc >> 8 * (size - 1 - i));
    }
    return 0;
}
