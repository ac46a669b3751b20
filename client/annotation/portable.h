/* Annotations in a form that can travel with a copy of their file, as the value
 * of an extended attribute. This is a stored format, because backups keep it:
 *
 *   "GAN1" | length, 32 bits, little-endian | a Portable (annotation.proto)
 *
 * A message that is shorter than `length` is compressed, as a stripe of one
 * block (common/object/compression.h). Pure; any function may return -ENOMEM.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

#include "client/annotation/record.h"

#define PORTABLE_XATTR "trusted.gabion.s3"

/* ext4 keeps all xattrs of an inode in one block of 4 KiB. A longer value is
 * compressed, and if that is not enough, loses the checksums of the parts. */
constexpr unsigned PORTABLE_SIZE_WANTED = 3584;

/* An inode at one moment. */
struct portable_inode {
    struct record_bytes bytes;
    uint64_t size;
    bool is_directory;
    bool is_encrypted;
    ProtobufCBinaryData annotation; /* borrowed */
};

/* Read exactly `size` bytes of the inode's file. */
typedef int portable_read_cb(void *context,
                             uint64_t offset,
                             void *data,
                             size_t size);

/* Encode the inode's annotation, without what describes other bytes than its
 * present ones. The caller frees `ret_value->data`.
 * Errors: -ENODATA it has no annotation that this release can read; those of
 * `read` */
MUST_CHECK int portable_export(const struct portable_inode *inode,
                               portable_read_cb *read,
                               void *context,
                               ProtobufCBinaryData *ret_value);

struct portable_import {
    ProtobufCBinaryData annotation; /* owned */
    bool was_encrypted;             /* the exported inode */
};

/* Compute the annotation that `value` gives to `inode`. A file's record is
 * intact only if the file has the exported size and digest. A bucket keeps its
 * settings unless the value has some. One with versions always keeps its
 * versioning and Object Lock.
 * Errors: -EINVAL the value is malformed, or is for another type of inode;
 * those of `read` */
MUST_CHECK int portable_import(const struct portable_inode *inode,
                               ProtobufCBinaryData value,
                               portable_read_cb *read,
                               void *context,
                               struct portable_import *ret_import);

/* Compute the annotation for a file that is known to have the bytes of
 * `original`, with this content version. The caller frees `ret_bytes->data`. */
MUST_CHECK int portable_clone(const struct portable_inode *original,
                              uint64_t content_version,
                              ProtobufCBinaryData *ret_bytes);
