/* Multipart uploads as directories.
 *
 *     BUCKET/.gabion-s3/uploads/NAME/        annotation: the Upload record
 *     BUCKET/.gabion-s3/uploads/NAME/00001   a part: see part.h
 *
 * upload_name.h defines NAME. The directory has the owner of the future file.
 * It has the shard and the storage policy of the key's directory, so that the
 * file can share the extents of the parts. It is also encrypted if the request
 * or the bucket demands that.
 *
 * An upload is *open* while its directory has the record. It ends in one step,
 * by losing the record; the removal of the parts and the directory follows. If
 * a gateway is killed before that is done, the expiry thread finishes it.
 *
 * Completion, abortion and expiry hold the upload's lock, so only one of them
 * ends it. Parts are uploaded without the lock. */
#pragma once

#include <stdint.h>

#include "gateway/auth/s3_checksum.h"
#include "gateway/multipart/upload_name.h"
#include "gateway/protocol/xml_writer.h"
#include "gateway/store/put.h"

/* An upload at one moment. Everything is in an arena. */
struct upload {
    struct upload_id id;
    struct fs_name name; /* of its directory */
    struct fs_info info;
    Gabion__S3__Upload *record; /* NULL if the upload has ended */
};

/* Read the upload whose directory has this name.
 * Errors: -ENOENT there is no such directory, or it is not an upload's */
MUST_CHECK int upload_read(struct arena *arena,
                           struct client *client,
                           struct fs_name name,
                           struct upload *ret_upload);

/* As upload_read(), from a complete entry of a listing of `directory`. */
MUST_CHECK int upload_from_entry(struct arena *arena,
                                 uint64_t directory,
                                 const struct fs_list_entry *entry,
                                 struct upload *ret_upload);

/* Acquire the upload's lock and read the upload again. On success the caller
 * releases `*ret_mutex` with fs_whole_unlock(). Errors: -ENOENT */
MUST_CHECK int upload_lock(struct arena *arena,
                           struct client *client,
                           struct upload *upload,
                           struct fs_mutex **ret_mutex);

/* End an upload whose lock the caller holds, and remove it. A failure of the
 * removal is only logged. */
MUST_CHECK int upload_end(struct client *client, const struct upload *upload);

/* Remove the directories that contain the uploads of `request->bucket` if they
 * are empty, so that mounts see only the objects. */
void upload_prune(const struct s3_request *request);

/* Create an upload in `request->bucket` for the object that `put` describes.
 * Sets the response header for its encryption.
 * Errors: S3_NO_SUCH_BUCKET */
MUST_CHECK enum s3_error upload_create(struct s3_request *request,
                                       const struct put *put,
                                       struct upload_id *ret_id);

/* Find the open upload that the request names by its key and its parameter
 * "uploadId". Errors: S3_NO_SUCH_UPLOAD, S3_ACCESS_DENIED */
MUST_CHECK enum s3_error upload_find(struct s3_request *request,
                                     struct upload *ret_upload);

/* As upload_find(), with the lock as from upload_lock(). */
MUST_CHECK enum s3_error upload_find_and_lock(struct s3_request *request,
                                              struct upload *ret_upload,
                                              struct fs_mutex **ret_mutex);

/* Set `put->draft` to a new file beside the parts, encrypted if the upload, the
 * bucket or the key's directory is by now. It is freed with the request.
 * Errors: S3_NO_SUCH_UPLOAD */
MUST_CHECK enum s3_error upload_begin_part(struct s3_request *request,
                                           const struct upload *upload,
                                           struct put *put);

/* Set `put->draft` to a new file for the request's key. It is beside the parts
 * and can share their extents, unless the key's directory has another realm or
 * storage policy. Errors: S3_NO_SUCH_UPLOAD; those of put_begin() */
MUST_CHECK enum s3_error upload_begin_object(struct s3_request *request,
                                             const struct upload *upload,
                                             struct put *put);

/* Translate 0 or the errno of an access to an upload's directory. */
MUST_CHECK enum s3_error upload_error(struct s3_request *request, int rc);

/* The checksum that each part and the object will have. */
enum s3_checksum_algorithm upload_checksum_algorithm(
    const struct upload *upload);
enum s3_checksum_type upload_checksum_type(const struct upload *upload);

/* Add what ListParts and ListMultipartUploads both report: the owner, the
 * initiator, the storage class and the kind of checksum. */
void upload_add_xml(struct xml_writer *xml,
                    struct s3_request *request,
                    const struct upload *upload);
