/* Reading of objects, and changes of their tags and grants. */
#pragma once

#include <stdint.h>

#include "client/annotation/version_id.h"
#include "gateway/auth/s3_checksum.h"
#include "gateway/store/bucket.h"

/* Quotes, MD5 in hex, "-", a count, NUL. */
constexpr unsigned OBJECT_ETAG_SIZE = 48;

constexpr unsigned OBJECT_VERSION_ID_SIZE = 17;

/* The id of the version that is written while versioning is not enabled. */
#define OBJECT_NULL_VERSION "null"

/* What a record says about access: see gateway/access/admission.h. */
struct object_admission {
    bool is_of_s3;    /* S3 has written the file, or has shared it */
    bool is_recorded; /* the rest is from an Admission, and not presumed */
    int64_t bucket_created_ns;
    uint64_t bucket_ino;
    mode_t mode;
    uid_t uid;
};

/* One version of an object, or a delete marker. */
struct object {
    uint64_t size;
    int64_t mtime_ns;
    char etag[OBJECT_ETAG_SIZE]; /* with its quotes */
    uint64_t version;            /* 0: the null version */
    char version_id[OBJECT_VERSION_ID_SIZE];
    uint64_t file_id; /* tells null versions apart: normally the inode */
    struct object_claim claim;
    struct object_admission admission;
    bool has_md5; /* the ETag is a digest of the bytes */
    bool is_delete_marker;
    uint32_t storage_class;      /* gateway/object/storage_class.h */
    uint64_t owner;              /* as in its Acl */
    struct s3_checksum checksum; /* of the present bytes, if known */
    struct fs_info info;         /* the annotation is valid with `record` */

    /* The rest is in the request's arena. object_describe() leaves it NULL. */
    Gabion__S3__Object *record; /* has an `acl` and a `content` */
    /* `record->content` while that is valid; otherwise empty. */
    const Gabion__S3__Content *content;
    uint64_t directory;       /* in which it was found; 0: the history */
    struct fs_reader *reader; /* set by object_open(), except for a folder */
};

/* What a directory entry means in S3. */
enum object_kind {
    OBJECT_NONE,               /* a symbolic link, a device and so on */
    OBJECT_FILE,               /* an object or a delete marker */
    OBJECT_FOLDER,             /* a directory that is also the object "NAME/" */
    OBJECT_DIRECTORY,          /* a directory that a mount has created */
    OBJECT_IMPLICIT_DIRECTORY, /* exists only for the keys below it */
};

/* Classify an inode, and describe it in `*ret_object`, which refers to no
 * memory. Only `info` is set unless the result is OBJECT_FILE or OBJECT_FOLDER.
 * An annotation that cannot be decoded is ignored. */
enum object_kind object_describe(const struct fs_info *info,
                                 struct object *ret_object);

/* Describe a file or folder whose annotation is already decoded. */
void object_describe_record(const struct fs_info *info,
                            const Gabion__S3__Object *record,
                            struct object *ret_object);

/* Give a described object the ETag of a file from a mount, and no checksum. */
void object_conceal_digests(struct object *object);

/* Record that the ACL of `record` is for a file in `bucket` with this mode and
 * owner. The admission is in the arena. */
void object_admit(struct arena *arena,
                  const struct bucket *bucket,
                  Gabion__S3__Object *record,
                  mode_t mode,
                  uid_t uid);

/* The place of the files at the paths of a bucket's keys. */
enum object_place object_place_in(const struct bucket *bucket);

/* Set the version and `is_delete_marker` of a described object, which depend on
 * where it is. Until then, they are as for OBJECT_UNVERSIONED. */
void object_identify(struct object *object,
                     const char *key,
                     enum object_place place);

/* Choose the id of a new version, above `highest`. It follows the clock and is
 * partly random, so that a deleted version's id is not used again. */
uint64_t object_new_version(uint64_t highest);

void object_format_version(uint64_t version,
                           char ret_version_id[OBJECT_VERSION_ID_SIZE]);

/* Parse a version id. Returns false if it is malformed. */
bool object_parse_version(const char *version_id, uint64_t *ret_version);

/* The object that a request names. */
struct object_name {
    const struct bucket *bucket;
    const char *key;
    const char *version_id;  /* NULL: the latest version */
    struct fs_span expected; /* for object_open() */
};

/* The bucket, key and parameter versionId of the request. */
struct object_name object_name_of(const struct s3_request *request);

/* Check the key and parse the version id; `*ret_version` is 0 without one.
 * Errors: those of key_check(); S3_INVALID_ARGUMENT */
MUST_CHECK enum s3_error object_check_name(struct s3_request *request,
                                           struct object_name name,
                                           uint64_t *ret_version);

/* Look up an object. The latest version costs one RPC.
 *
 * If the result is a delete marker, `*ret_object` describes it, and the error
 * is S3_NO_SUCH_KEY for the latest version and S3_METHOD_NOT_ALLOWED for a
 * version id. After any other error, `*ret_object` is zeroed.
 *
 * Errors: S3_NO_SUCH_KEY, S3_NO_SUCH_VERSION; those of object_check_name() */
MUST_CHECK enum s3_error object_stat(struct s3_request *request,
                                     struct object_name name,
                                     struct object *ret_object);

/* Like object_stat(), and keep the bytes of that version readable until the
 * request ends. */
MUST_CHECK enum s3_error object_open(struct s3_request *request,
                                     struct object_name name,
                                     struct object *ret_object);

/* Read bytes of an open object. Errors: those of fs_reader_read() */
MUST_CHECK int object_read(const struct object *object,
                           uint64_t offset,
                           void *data,
                           size_t size);

/* Edit `object->record`, and optionally the permissions in `object->info.mode`.
 * An error cancels the update. */
typedef enum s3_error object_edit_cb(struct s3_request *request,
                                     struct object *object,
                                     void *context);

/* Change the record of an object atomically. `edit` is called again if another
 * change came first. `*ret_object` is as for object_stat().
 * Errors: those of object_stat(); S3_OPERATION_ABORTED too many conflicts */
MUST_CHECK enum s3_error object_update(struct s3_request *request,
                                       struct object_name name,
                                       object_edit_cb *edit,
                                       void *context,
                                       struct object *ret_object);

/* Give a file of object_stat() a storage class, and have it moved to its cold
 * tier. Errors: S3_PRECONDITION_FAILED it has changed; those of object_stat()
 */
MUST_CHECK enum s3_error object_make_cold(struct s3_request *request,
                                          struct object_name name,
                                          const struct object *object,
                                          uint32_t storage_class);
