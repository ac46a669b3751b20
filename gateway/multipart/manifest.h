/* The list of parts in the body of CompleteMultipartUpload. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "gateway/multipart/part.h"
#include "gateway/protocol/xml_reader.h"

/* What the client states about a part. */
struct manifest_entry {
    uint32_t number;
    uint8_t md5[DIGEST_MD5_SIZE];
    struct s3_checksum checksum; /* S3_CHECKSUM_NONE if it states none */
    bool is_unmatchable;         /* the ETag or a checksum is malformed */
};

/* At least one entry, in ascending order. They are in the request's arena. */
struct manifest {
    struct manifest_entry *entries;
    size_t n_entries;
};

/* Parse a CompleteMultipartUpload element. If it has a part several times in a
 * row with different ETags, the client has uploaded that part again, and the
 * last entry counts. Errors: S3_MALFORMED_XML, S3_INVALID_PART_ORDER */
MUST_CHECK enum s3_error manifest_parse(struct s3_request *request,
                                        const struct xml_node *root,
                                        struct manifest *ret_manifest);

/* Reduce `list`, the parts that exist, to those of the manifest.
 * Errors: S3_INVALID_PART one is missing or differs; S3_ENTITY_TOO_SMALL */
MUST_CHECK enum s3_error manifest_select(struct s3_request *request,
                                         const struct manifest *manifest,
                                         struct part_list *list);

/* Compute the MD5 of the parts' MD5s. Errors: -ENOMEM */
MUST_CHECK int manifest_md5(const struct manifest *manifest,
                            uint8_t ret_md5[DIGEST_MD5_SIZE]);
