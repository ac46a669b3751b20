/* How the record of an S3 object (proto/annotation.proto) relates to the bytes
 * of its file, which a mount can change at any time.
 *
 * A record is *intact* while the file has the content version that the record
 * was written for. Otherwise its digests, version id and user metadata describe
 * other bytes. These functions neither allocate nor free memory. */
#pragma once

#include <stdint.h>

#include "proto/annotation.pb-c.h"

/* The content version of a file that has been published. */
constexpr unsigned RECORD_PUBLISHED_VERSION = 1;

/* A value of Object.content_version that no file has. */
constexpr uint64_t RECORD_NEVER_INTACT = UINT64_MAX;

/* A value of Admission.bucket_created_ns that no bucket has. */
constexpr int64_t RECORD_NO_BUCKET = -1;

/* Identifies the bytes of a file among all files and times. */
struct record_bytes {
    uint64_t ino;
    uint64_t content_version;
};

bool record_is_intact(const Gabion__S3__Object *record,
                      uint64_t content_version);

/* The first file that had the bytes of `file`, whose record this is. */
struct record_bytes record_origin(const Gabion__S3__Object *record,
                                  struct record_bytes file);

/* Remove the headers that depend on the bytes: Content-Encoding, and the user
 * metadata, in which clients keep digests and times. */
void record_drop_content_headers(Gabion__S3__Object *record);

/* Make the record intact for `file`, by removing what described other bytes,
 * and store the origin, so that a copy of the file has the same one. */
void record_renew(Gabion__S3__Object *record, struct record_bytes file);
