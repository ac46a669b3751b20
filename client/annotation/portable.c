#include "client/annotation/portable.h"

#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/bounds.h"
#include "common/crypto/digest.h"
#include "common/memory/arena.h"
#include "common/object/compression.h"

constexpr unsigned MAGIC = 0x314e4147; /* "GAN1" */
constexpr unsigned LENGTH_MAX = 1u << 20;
constexpr unsigned N_SAMPLES = 16;
constexpr unsigned SAMPLE_SIZE = 1u << 20;
constexpr unsigned READ_SIZE = SAMPLE_SIZE;
constexpr unsigned PARTS_MAX = 10000;
constexpr unsigned ANNOTATION_FORMAT = 1;

struct header {
    uint32_t magic;
    uint32_t length;
};

/* Returns NULL if the bytes are invalid. The message may lose members. */
static Gabion__S3__Annotation *unpack(struct arena *arena,
                                      ProtobufCBinaryData bytes)
{
    return arena_unpack(arena, &gabion__s3__annotation__descriptor, bytes.data,
                        bytes.len);
}

static bool is_known(const Gabion__S3__Annotation *annotation)
{
    return annotation != nullptr && annotation->format == ANNOTATION_FORMAT;
}

/* --------------------------------------------------------------- verifying */

/* One pass over the bytes of a file. */
struct pass {
    portable_read_cb *read;
    void *context; /* borrowed */
    uint64_t offset;
    uint64_t size;
    uint8_t *buffer;      /* owned: READ_SIZE bytes */
    struct digest *part;  /* owned */
    struct digest *parts; /* owned: of their digests */
};

/* Errors: -EBADMSG the file is too short */
static int digest_part(struct pass *pass, uint64_t size, uint8_t *ret_md5)
{
    if (!bounds_contain(pass->size, pass->offset, size)) {
        return -EBADMSG;
    }
    for (uint64_t end = pass->offset + size; pass->offset < end;) {
        size_t n = MIN(end - pass->offset, READ_SIZE);
        int rc = pass->read(pass->context, pass->offset, pass->buffer, n);

        if (rc != 0) {
            return rc;
        }
        digest_update(pass->part, pass->buffer, n);
        pass->offset += n;
    }
    return digest_finish(pass->part, ret_md5);
}

static int digest_parts(struct pass *pass,
                        const Gabion__S3__Content *content,
                        uint8_t *ret_md5)
{
    unsigned n_parts = 0;

    for (size_t i = 0; i < content->n_runs; i++) {
        for (uint32_t j = 0; j < content->runs[i]->count; j++) {
            int rc = ++n_parts <= PARTS_MAX
                         ? digest_part(pass, content->runs[i]->size, ret_md5)
                         : -EINVAL;

            if (rc != 0) {
                return rc;
            }
            digest_update(pass->parts, ret_md5, DIGEST_MD5_SIZE);
        }
    }
    return digest_finish(pass->parts, ret_md5);
}

/* See Portable.sample_md5. rsync reads the attribute even of the files that it
 * skips, so the work must be bounded. */
static int digest_sample(struct pass *pass, uint8_t *ret_md5)
{
    if (pass->size <= (uint64_t)N_SAMPLES * SAMPLE_SIZE) {
        return digest_part(pass, pass->size, ret_md5);
    }
    for (unsigned i = 0; i < N_SAMPLES; i++) {
        uint64_t last = pass->size - SAMPLE_SIZE;
        uint64_t offset = i < N_SAMPLES - 1 ? last / (N_SAMPLES - 1) * i : last;
        int rc = pass->read(pass->context, offset, pass->buffer, SAMPLE_SIZE);

        if (rc != 0) {
            return rc;
        }
        digest_update(pass->part, pass->buffer, SAMPLE_SIZE);
    }
    return digest_finish(pass->part, ret_md5);
}

static bool has_md5(const Gabion__S3__Content *content)
{
    return content != nullptr && content->md5.len == DIGEST_MD5_SIZE;
}

/* Compute the kind of MD5 that `content` has, or else that of a sample. */
static int digest_file(struct pass *pass,
                       const Gabion__S3__Content *content,
                       uint8_t *ret_md5)
{
    int rc;

    pass->buffer = malloc(READ_SIZE);
    rc =
        pass->buffer != nullptr ? digest_new(DIGEST_MD5, &pass->part) : -ENOMEM;
    if (rc == 0) {
        rc = digest_new(DIGEST_MD5, &pass->parts);
    }
    if (rc == 0 && !has_md5(content)) {
        rc = digest_sample(pass, ret_md5);
    } else if (rc == 0) {
        rc = content->n_runs > 0 ? digest_parts(pass, content, ret_md5)
                                 : digest_part(pass, pass->size, ret_md5);
    }
    digest_free(pass->parts);
    digest_free(pass->part);
    free(pass->buffer);
    return rc;
}

/* Editors and other programs also copy xattrs to files with other bytes.
 * Errors: -EBADMSG the bytes are not those that the record describes */
static int verify(struct pass *pass, const Gabion__S3__Portable *portable)
{
    const Gabion__S3__Content *content = portable->annotation->object->content;
    ProtobufCBinaryData wanted =
        has_md5(content) ? content->md5 : portable->sample_md5;
    uint8_t md5[DIGEST_MD5_SIZE];
    int rc;

    if (portable->size != pass->size) {
        return -EBADMSG;
    }
    if (wanted.len != sizeof md5) {
        return pass->size == 0 ? 0 : -EBADMSG;
    }
    rc = digest_file(pass, content, md5);
    return rc == 0 && memcmp(md5, wanted.data, sizeof md5) != 0 ? -EBADMSG : rc;
}

/* --------------------------------------------------------------- exporting */

/* The caller frees `ret_value->data`. */
static int encode(struct arena *arena,
                  const Gabion__S3__Portable *portable,
                  ProtobufCBinaryData *ret_value)
{
    uint32_t length = (uint32_t)gabion__s3__portable__get_packed_size(portable);
    const struct header header = { htole32(MAGIC), htole32(length) };
    uint8_t *message = arena_alloc(arena, length);
    uint8_t *value = malloc(sizeof header + length);
    uint32_t stored_length = 0;
    int rc = value != nullptr ? 0 : -ENOMEM;

    if (rc == 0) {
        (void)gabion__s3__portable__pack(portable, message);
    }
    if (rc == 0 && sizeof header + length > PORTABLE_SIZE_WANTED) {
        rc = compression_encode(message, length, 1, value + sizeof header,
                                &stored_length);
    }
    if (rc != 0) {
        free(value);
        return rc;
    }
    memcpy(value, &header, sizeof header);
    if (stored_length == 0) {
        memcpy(value + sizeof header, message, length);
        stored_length = length;
    }
    *ret_value = (ProtobufCBinaryData){ sizeof header + stored_length, value };
    return 0;
}

static int export_inode(struct arena *arena,
                        const struct portable_inode *inode,
                        struct pass *pass,
                        ProtobufCBinaryData *ret_value)
{
    Gabion__S3__Portable portable = GABION__S3__PORTABLE__INIT;
    uint8_t md5[DIGEST_MD5_SIZE];
    Gabion__S3__Object *record;
    int rc;

    portable.annotation = unpack(arena, inode->annotation);
    if (!is_known(portable.annotation)) {
        return -ENODATA;
    }
    portable.annotation->file_md5 = nullptr;
    portable.is_directory = inode->is_directory;
    portable.is_encrypted = inode->is_encrypted;
    record = inode->is_directory ? nullptr : portable.annotation->object;
    if (record != nullptr) {
        record_renew(record, inode->bytes);
        record->content_version = 0; /* so that a copy has the same value */
        portable.size = inode->size;
    }
    if (record != nullptr && inode->size > 0 && !has_md5(record->content)) {
        rc = digest_file(pass, nullptr, md5);
        if (rc != 0) {
            return rc;
        }
        portable.sample_md5 = (ProtobufCBinaryData){ sizeof md5, md5 };
    }
    rc = encode(arena, &portable, ret_value);
    if (rc != 0 || ret_value->len <= PORTABLE_SIZE_WANTED ||
        record == nullptr || record->content == nullptr) {
        return rc;
    }
    free(ret_value->data);
    *ret_value = (ProtobufCBinaryData){ 0 };
    record->content->part_checksums.len = 0;
    if (record->content->extended_checksum != nullptr) {
        record->content->extended_checksum->part_checksums.len = 0;
    }
    return encode(arena, &portable, ret_value);
}

int portable_export(const struct portable_inode *inode,
                    portable_read_cb *read,
                    void *context,
                    ProtobufCBinaryData *ret_value)
{
    struct pass pass = { .read = read,
                         .context = context,
                         .size = inode->size };
    struct arena arena = { 0 };
    int rc = export_inode(&arena, inode, &pass, ret_value);

    arena_close(&arena);
    return rc;
}

/* --------------------------------------------------------------- importing */

/* Replace `*message` by the `length` bytes that it has in compressed form. */
static int decompress(struct arena *arena,
                      uint32_t length,
                      ProtobufCBinaryData *message)
{
    struct frame_table table = { .length = length,
                                 .block_size = stripe_block_size(
                                     (uint32_t)message->len, 1) };
    const struct block_range all = { 0, length };
    struct decompressor_pool decompressors = { 0 };
    uint8_t *block =
        arena_alloc(arena, table.block_size + COMPRESSION_HEAD_MAX);
    uint8_t *data = arena_alloc(arena, length);
    int rc;

    memcpy(block, message->data, message->len);
    rc = compression_parse_table(block, 1, &table);
    if (rc == 0) {
        rc = compression_decode(&decompressors, &table, all,
                                block + compression_locate(&table, all).start,
                                data);
    }
    decompressor_pool_close(&decompressors);
    *message = (ProtobufCBinaryData){ length, data };
    return rc == -EBADMSG ? -EINVAL : rc;
}

static int decode(struct arena *arena,
                  ProtobufCBinaryData value,
                  Gabion__S3__Portable **ret_portable)
{
    ProtobufCBinaryData message;
    struct header header;
    uint32_t length;
    int rc;

    if (value.len <= sizeof header) {
        return -EINVAL;
    }
    memcpy(&header, value.data, sizeof header);
    length = le32toh(header.length);
    message.data = value.data + sizeof header;
    message.len = value.len - sizeof header;
    if (le32toh(header.magic) != MAGIC || length > LENGTH_MAX ||
        length < message.len) {
        return -EINVAL;
    }
    rc = message.len < length ? decompress(arena, length, &message) : 0;
    if (rc != 0) {
        return rc;
    }
    *ret_portable = arena_unpack(arena, &gabion__s3__portable__descriptor,
                                 message.data, message.len);
    if (*ret_portable == nullptr || !is_known((*ret_portable)->annotation)) {
        return -EINVAL;
    }
    return 0;
}

/* Copying files into a bucket must not end the protection of its versions. */
static void keep_settings(Gabion__S3__Annotation *annotation,
                          Gabion__S3__Bucket *old)
{
    Gabion__S3__Bucket *bucket = annotation->bucket;

    if (bucket == nullptr) {
        annotation->bucket = old;
    } else if (old != nullptr &&
               old->versioning != GABION__S3__BUCKET__VERSIONING__UNVERSIONED) {
        bucket->versioning = old->versioning;
        bucket->object_lock = old->object_lock;
        bucket->retention_cursor = old->retention_cursor;
    }
}

/* Adapt the annotation in `portable` to the inode. */
static int adapt(struct arena *arena,
                 const struct portable_inode *inode,
                 struct pass *pass,
                 const Gabion__S3__Portable *portable)
{
    Gabion__S3__Annotation *annotation = portable->annotation;
    int rc = 0;

    if (portable->is_directory != inode->is_directory) {
        return -EINVAL;
    }
    if (inode->is_directory) {
        const Gabion__S3__Annotation *old = unpack(arena, inode->annotation);

        keep_settings(annotation, old != nullptr ? old->bucket : nullptr);
        return 0;
    }
    if (!inode->is_directory && annotation->object != nullptr) {
        rc = verify(pass, portable);
        annotation->object->content_version =
            rc == 0 ? inode->bytes.content_version : RECORD_NEVER_INTACT;
    }
    return rc == -EBADMSG ? 0 : rc;
}

int portable_import(const struct portable_inode *inode,
                    ProtobufCBinaryData value,
                    portable_read_cb *read,
                    void *context,
                    struct portable_import *ret_import)
{
    struct pass pass = { .read = read,
                         .context = context,
                         .size = inode->size };
    ProtobufCBinaryData *bytes = &ret_import->annotation;
    Gabion__S3__Portable *portable;
    struct arena arena = { 0 };
    int rc = decode(&arena, value, &portable);

    *ret_import = (struct portable_import){ 0 };
    if (rc == 0) {
        rc = adapt(&arena, inode, &pass, portable);
    }
    if (rc == 0) {
        bytes->data = malloc(
            gabion__s3__annotation__get_packed_size(portable->annotation));
        rc = bytes->data != nullptr ? 0 : -ENOMEM;
    }
    if (rc == 0) {
        bytes->len =
            gabion__s3__annotation__pack(portable->annotation, bytes->data);
        ret_import->was_encrypted = portable->is_encrypted;
    }
    arena_close(&arena);
    return rc;
}

int portable_clone(const struct portable_inode *original,
                   uint64_t content_version,
                   ProtobufCBinaryData *ret_bytes)
{
    struct arena arena = { 0 };
    Gabion__S3__Annotation *annotation = unpack(&arena, original->annotation);
    bool is_adapted =
        is_known(annotation) && !original->is_directory &&
        (annotation->object != nullptr || annotation->file_md5 != nullptr);

    ret_bytes->len = original->annotation.len;
    if (is_adapted && annotation->object != nullptr) {
        record_renew(annotation->object, original->bytes);
        annotation->object->content_version = content_version;
    } else if (is_adapted) {
        gabion__s3__annotation__init(annotation); /* it had only the MD5 */
    }
    if (is_adapted) {
        annotation->file_md5 = nullptr;
        ret_bytes->len = gabion__s3__annotation__get_packed_size(annotation);
    }
    ret_bytes->data = malloc(ret_bytes->len + 1);
    if (ret_bytes->data != nullptr && is_adapted) {
        (void)gabion__s3__annotation__pack(annotation, ret_bytes->data);
    } else if (ret_bytes->data != nullptr && ret_bytes->len > 0) {
        memcpy(ret_bytes->data, original->annotation.data, ret_bytes->len);
    }
    arena_close(&arena);
    return ret_bytes->data != nullptr ? 0 : -ENOMEM;
}
