/* Authorization: whether the user of a request may carry it out.
 *
 * access_authorize() runs before every handler. It is final unless the decision
 * depends on an object's owner, grants or tags, or on keys in the body. The
 * handlers of such operations reach objects only through the functions below,
 * so the object that is checked is the object that is served.
 *
 * All functions may return S3_ACCESS_DENIED. decision.h has the rules of S3,
 * and admission.h says when the permissions of a mount apply as well. */
#pragma once

#include <stdint.h>

#include "gateway/protocol/request.h"
#include "gateway/protocol/xml_writer.h"
#include "gateway/store/bucket.h"
#include "gateway/store/object.h"
#include "gateway/store/put.h"

/* Refuse the request unless some object could make it legitimate. An operation
 * that has no entry in the table of action.c is refused. */
MUST_CHECK enum s3_error access_authorize(struct s3_request *request);

/* Decide a request finally, without its handler. `record` is that of its object
 * if the action is ACTION_ON_OBJECT, and otherwise NULL. The rule is left in
 * `request->verdict`, or after an error in `request->refusal`. */
MUST_CHECK enum s3_error access_explain(struct s3_request *request,
                                        const Gabion__S3__Object *record);

/* Apply admission.h to an object of object_stat() before access_explain(): void
 * its ACL if that has ended, and refuse the request if a mount would.
 * Errors: S3_SLOW_DOWN it has been moved or removed meanwhile */
MUST_CHECK enum s3_error access_check_file(struct s3_request *request,
                                           struct object_name name,
                                           struct object *object);

/* Call bucket_update(), and authorize the request again on the settings that
 * `edit` is about to change. */
MUST_CHECK enum s3_error access_update_bucket(struct s3_request *request,
                                              bucket_edit_cb *edit,
                                              void *context);

/* -------------------------------------------------------- existing objects */

/* Call object_stat(), object_open() or object_update(), and authorize the
 * request's operation on the result. For CopyObject and UploadPartCopy, `name`
 * is the source.
 *
 * Only a user who may list the bucket learns that an object does not exist.
 * After S3_ACCESS_DENIED, `*ret_object` is zeroed. An `edit` of the tags must
 * replace the array `record->tags`, not change its elements. */
MUST_CHECK enum s3_error access_stat_object(struct s3_request *request,
                                            struct object_name name,
                                            struct object *ret_object);
MUST_CHECK enum s3_error access_open_object(struct s3_request *request,
                                            struct object_name name,
                                            struct object *ret_object);
MUST_CHECK enum s3_error access_update_object(struct s3_request *request,
                                              struct object_name name,
                                              object_edit_cb *edit,
                                              void *context,
                                              struct object *ret_object);

/* Whether the user may also carry out another operation on an object. `record`
 * may be NULL unless the action is ACTION_ON_OBJECT. */
bool access_allows(struct s3_request *request,
                   enum s3_operation operation,
                   struct object_name name,
                   const Gabion__S3__Object *record);

/* Authorize the deletion of one key or version by DeleteObjects. */
MUST_CHECK enum s3_error access_check_delete(struct s3_request *request,
                                             struct object_name name);

/* Authorize an operation on a multipart upload that the user with the id
 * `initiator` has created; 0 stands for an anonymous one. The upload is open to
 * that user and the bucket's owner. Others may list its parts or abort it if
 * the policy allows exactly that action. */
MUST_CHECK enum s3_error access_check_upload(struct s3_request *request,
                                             uint64_t initiator);

/* ------------------------------------------------- new objects and buckets */

/* Authorize the creation of `put->key` with the tags in `put->record`. Then set
 * the record's `acl` from the request's headers or form fields, and set `mode`,
 * `uid` and `gid`.
 *
 * Errors: S3_INVALID_ARGUMENT, S3_INVALID_REQUEST and
 *         S3_UNRESOLVABLE_GRANT_BY_EMAIL_ADDRESS for a bad ACL;
 *         S3_ACCESS_CONTROL_LIST_NOT_SUPPORTED */
MUST_CHECK enum s3_error access_new_object(struct s3_request *request,
                                           struct put *put);

/* Call put_commit() if a mount allows that now. A client can delay its upload
 * until another user's file has the key. */
MUST_CHECK enum s3_error access_commit(struct s3_request *request,
                                       struct put *put,
                                       struct object *ret_object);

/* The settings with which a bucket begins: they block all public access. */
Gabion__S3__Bucket *access_default_bucket(struct arena *arena);

/* For CreateBucket: set the `acl` and `ownership` of `settings` from the
 * request's headers, and return the mode and owner of the directory.
 *
 * Errors: as above for a bad ACL; S3_INVALID_BUCKET_ACL_WITH_OBJECT_OWNERSHIP;
 *         S3_INVALID_BUCKET_ACL_WITH_BLOCK
 */
MUST_CHECK enum s3_error access_new_bucket(
    struct s3_request *request,
    Gabion__S3__Bucket *settings,
    struct fs_properties *ret_properties);

/* ------------------------------------------------------------------ owners */

/* Whether the request's user has the rights of the bucket's owner. */
bool access_owns_bucket(struct s3_request *request,
                        const struct bucket *bucket);

/* Whether the caller has the right s3:ListAllMyBuckets. */
bool access_lists_all_buckets(struct s3_request *request);

/* Whether that right shows the bucket: the user owns it, is confined to a
 * directory in it, or has a policy and no path. */
bool access_lists_bucket(struct s3_request *request,
                         const struct bucket *bucket);

/* The owner, as in an Acl, of a delete marker or of an object without an ACL
 * that the request creates for `key`. */
uint64_t access_new_owner(const struct s3_request *request, const char *key);

/* The ID, which is also the DisplayName, of an object's owner in
 * `request->bucket`. `owner` is as in an Acl. Each call searches the users. */
const char *access_owner_name(struct s3_request *request, uint64_t owner);

/* Add an element such as Owner or Initiator, with `name` as its ID and
 * DisplayName. */
void access_write_owner(struct xml_writer *xml,
                        const char *element,
                        const char *name);
