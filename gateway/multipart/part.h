/* The parts of a multipart upload. Each is a file in the upload's directory,
 * named by its number in five digits, with its digests in its annotation. A
 * part that is uploaded again replaces the file in one step. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "gateway/multipart/upload.h"

constexpr unsigned PART_NUMBER_MAX = 10000;
constexpr uint64_t PART_SIZE_MIN = UINT64_C(5) << 20; /* of all but the last */

struct part {
    uint32_t number;
    uint64_t content_version;
    uint64_t ino;
    int64_t mtime_ns;
    uint64_t size;
    uint8_t md5[DIGEST_MD5_SIZE];
    struct s3_checksum checksum;
};

/* The parts of an upload, in ascending order. They are in an arena. */
struct part_list {
    struct part *parts;
    size_t n_parts;
};

/* Read the first `n_max` parts whose numbers are above `after`. A part that a
 * mount has changed counts as missing. Errors: -ENOENT the upload is gone */
MUST_CHECK int part_read_list(struct arena *arena,
                              struct client *client,
                              const struct upload *upload,
                              uint32_t after,
                              uint32_t n_max,
                              struct part_list *ret_list);

/* Make the draft of `put` a part, with the digests in the record of `put`.
 * Errors: S3_NO_SUCH_UPLOAD */
MUST_CHECK enum s3_error part_publish(struct s3_request *request,
                                      const struct upload *upload,
                                      uint32_t number,
                                      const struct put *put,
                                      struct part *ret_part);

/* The ETag of a part, with its quotes. */
const char *part_etag(struct arena *arena, const struct part *part);
