/* The subresources ?acl and ?ownershipControls. */
#include "gateway/access/access.h"
#include "gateway/access/admission.h"
#include "gateway/access/handlers.h"
#include "gateway/access/owner.h"
#include "gateway/access/s3_acl.h"
#include "gateway/auth/payload.h"
#include "gateway/protocol/reply.h"
#include "gateway/store/key.h"
#include "gateway/store/protection.h"
#include "gateway/store/tree.h"

constexpr unsigned ACL_XML_SIZE_MAX = 64u << 10;

static bool has_acls(const struct bucket *bucket)
{
    return bucket->settings->ownership != OWNERSHIP_BUCKET_OWNER_ENFORCED;
}

/* ----------------------------------------------------------------- reading */

/* Write a grant, unless its user has been removed. */
static void write_grant(struct s3_request *request,
                        struct xml_writer *xml,
                        const Gabion__S3__Grant *grant)
{
    const char *uri = grants_group_uri(grant->group);
    const char *name = grant->group == GRANTEE_USER
                           ? owner_name(request, request->bucket, grant->user)
                           : nullptr;

    if (uri == nullptr && name == nullptr) {
        return;
    }
    xml_open(xml, "Grant");
    xml_open_typed(xml, "Grantee", uri != nullptr ? "Group" : "CanonicalUser");
    xml_add(xml, "URI", uri);
    xml_add(xml, "ID", name);
    xml_add(xml, "DisplayName", name);
    xml_close(xml);
    xml_add(xml, "Permission", grants_permission_name(grant->permission));
    xml_close(xml);
}

/* Write the grants to groups, or those to users. */
static void write_grants(struct s3_request *request,
                         struct xml_writer *xml,
                         const Gabion__S3__Acl *acl,
                         bool to_groups)
{
    for (size_t i = 0; i < acl->n_grant; i++) {
        if ((acl->grant[i]->group != GRANTEE_USER) == to_groups) {
            write_grant(request, xml, acl->grant[i]);
        }
    }
}

static enum s3_error reply_acl(struct s3_request *request,
                               const Gabion__S3__Acl *acl,
                               uint64_t owner)
{
    Gabion__S3__Grant full_control = GABION__S3__GRANT__INIT;
    struct xml_writer xml;

    xml_begin(&xml, request->arena, "AccessControlPolicy");
    access_write_owner(&xml, "Owner", access_owner_name(request, owner));
    xml_open(&xml, "AccessControlList");
    if (acl->explicit_grants && has_acls(request->bucket)) {
        write_grants(request, &xml, acl, true);
        write_grants(request, &xml, acl, false);
    } else {
        full_control.user = owner;
        full_control.permission = PERMISSION_FULL_CONTROL;
        write_grant(request, &xml, &full_control);
    }
    return s3_reply_xml(request, &xml);
}

enum s3_error handle_get_bucket_acl(struct s3_request *request)
{
    return reply_acl(request, request->bucket->settings->acl, OWNER_OF_BUCKET);
}

static void set_version_header(struct s3_request *request,
                               const struct object *object)
{
    if (bucket_has_versions(request->bucket)) {
        http_set_header(request->http, "x-amz-version-id", object->version_id);
    }
}

enum s3_error handle_get_object_acl(struct s3_request *request)
{
    struct object object;
    enum s3_error error =
        access_stat_object(request, object_name_of(request), &object);

    if (error != S3_OK) {
        return error;
    }
    set_version_header(request, &object);
    return reply_acl(request, object.record->acl,
                     owner_of_object(request, request->bucket, object.owner));
}

/* ---------------------------------------------------------------- changing */

/* Read the ACL from either the headers or the body. */
static enum s3_error read_grants(struct s3_request *request,
                                 struct grants *ret_grants)
{
    enum s3_error error = grants_from_headers(request, ret_grants);
    const char *body;
    size_t size;

    if (error == S3_OK) {
        error = payload_read_all(request, ACL_XML_SIZE_MAX, &body, &size);
    }
    if (error != S3_OK) {
        return error;
    }
    if (size == 0) {
        return ret_grants->is_given ? S3_OK : S3_MISSING_SECURITY_HEADER;
    }
    if (ret_grants->is_given) {
        return S3_UNEXPECTED_CONTENT;
    }
    return grants_from_xml(
        request, xml_parse(request->arena, body, size, "AccessControlPolicy"),
        ret_grants);
}

/* Follow a change of the ACL. The permissions that it does not affect stay as a
 * mount may have set them. */
static void change_mode(mode_t *mode, mode_t of_old_acl, mode_t of_new_acl)
{
    *mode = (*mode & ~(of_old_acl & ~of_new_acl)) | (of_new_acl & ~of_old_acl);
}

static enum s3_error set_bucket_acl(struct s3_request *request,
                                    struct bucket *bucket,
                                    void *grants)
{
    Gabion__S3__Acl *acl = bucket->settings->acl;
    mode_t old_mode = s3_acl_bucket_mode(acl);
    mode_t kept = (bucket->info.mode & S_ISGID) != 0 ? S_IRWXG : 0;
    enum s3_error error = has_acls(bucket)
                              ? s3_acl_set(request, bucket, grants, acl)
                              : S3_ACCESS_CONTROL_LIST_NOT_SUPPORTED;

    change_mode(&bucket->info.mode, old_mode & ~kept,
                s3_acl_bucket_mode(acl) & ~kept);
    return error;
}

enum s3_error handle_put_bucket_acl(struct s3_request *request)
{
    struct grants grants;
    enum s3_error error = read_grants(request, &grants);

    if (error == S3_OK) {
        error = access_update_bucket(request, set_bucket_acl, &grants);
    }
    return error != S3_OK ? error : s3_reply_empty(request, 200);
}

/* The group that shares the key's directory keeps its permissions. */
static enum s3_error change_file_mode(struct s3_request *request,
                                      struct object *object,
                                      mode_t of_old_acl)
{
    struct tree tree = { request->store->client, request->bucket->info.ino };
    struct fs_info directory;
    mode_t shared = 0;
    int rc = tree_stat_nearest(tree, request->key, &directory);

    if (rc == 0) {
        rc = protection_get_shared(tree.client, &directory, &shared);
    }
    if (rc != 0) {
        return s3_fail_errno(request, rc);
    }
    shared &= object->info.mode;
    change_mode(&object->info.mode, of_old_acl,
                s3_acl_file_mode(object->record->acl));
    object->info.mode |= shared;
    return S3_OK;
}

static enum s3_error set_object_acl(struct s3_request *request,
                                    struct object *object,
                                    void *grants)
{
    Gabion__S3__Acl *acl = object->record->acl;
    mode_t old_mode = s3_acl_file_mode(acl);
    struct admission_view view = admission_view_of(request, request->bucket);
    enum admission_power power;
    enum s3_error error;
    int rc;

    if (!has_acls(request->bucket)) {
        return S3_ACCESS_CONTROL_LIST_NOT_SUPPORTED;
    }
    rc = admission_get_power(&view, request->key, object, &power);
    if (rc != 0) {
        return rc == -ESTALE ? S3_SLOW_DOWN : s3_fail_errno(request, rc);
    }
    acl->owner = owner_of_object(request, request->bucket, acl->owner);
    error = s3_acl_set(request, request->bucket, grants, acl);
    if (error == S3_OK && power == ADMISSION_REVOKES) {
        /* Explicit grants would also make it look like a file of S3. */
        error = s3_acl_shares_with_others(acl)
                    ? s3_refuse(request, "file-mode", S3_ACCESS_DENIED)
                    : S3_OK;
        acl->explicit_grants = false;
        acl->n_grant = 0;
        return error;
    }
    /* The mode of a folder governs the keys below it, but its ACL does not. */
    if (error == S3_OK && power == ADMISSION_CHANGES_MODE &&
        !key_is_folder(request->key)) {
        error = change_file_mode(request, object, old_mode);
    }
    object_admit(request->arena, request->bucket, object->record,
                 object->info.mode, object->info.uid);
    return error != S3_OK ? error : s3_acl_mark_bucket(request, acl);
}

enum s3_error handle_put_object_acl(struct s3_request *request)
{
    struct grants grants;
    struct object object;
    enum s3_error error = read_grants(request, &grants);

    if (error == S3_OK) {
        error = access_update_object(request, object_name_of(request),
                                     set_object_acl, &grants, &object);
    }
    if (error != S3_OK) {
        return error;
    }
    set_version_header(request, &object);
    return s3_reply_empty(request, 200);
}

/* ------------------------------------------------------ ownership controls */

enum s3_error handle_get_bucket_ownership_controls(struct s3_request *request)
{
    const char *name = ownership_name(request->bucket->settings->ownership);
    struct xml_writer xml;

    if (name == nullptr) {
        return S3_OWNERSHIP_CONTROLS_NOT_FOUND;
    }
    xml_begin(&xml, request->arena, "OwnershipControls");
    xml_open(&xml, "Rule");
    xml_add(&xml, "ObjectOwnership", name);
    return s3_reply_xml(request, &xml);
}

static enum s3_error set_ownership(struct s3_request *,
                                   struct bucket *bucket,
                                   void *context)
{
    const enum ownership *ownership = context;

    bucket->settings->ownership = *ownership;
    return has_acls(bucket) || !s3_acl_is_shared(bucket->settings->acl)
               ? S3_OK
               : S3_INVALID_BUCKET_ACL_WITH_OBJECT_OWNERSHIP;
}

enum s3_error handle_put_bucket_ownership_controls(struct s3_request *request)
{
    const struct xml_node *root;
    enum ownership ownership;
    const char *name;
    enum s3_error error = payload_read_xml(request, "OwnershipControls", &root);

    if (error != S3_OK) {
        return error;
    }
    name = xml_child_text(xml_child(root, "Rule"), "ObjectOwnership");
    ownership = name != nullptr ? ownership_parse(name) : OWNERSHIP_NOT_SET;
    if (ownership == OWNERSHIP_NOT_SET || xml_count(root, "Rule") != 1) {
        return S3_MALFORMED_XML;
    }
    error = access_update_bucket(request, set_ownership, &ownership);
    return error != S3_OK ? error : s3_reply_empty(request, 200);
}

enum s3_error handle_delete_bucket_ownership_controls(
    struct s3_request *request)
{
    enum ownership ownership = OWNERSHIP_NOT_SET;
    enum s3_error error =
        access_update_bucket(request, set_ownership, &ownership);

    return error != S3_OK ? error : s3_reply_empty(request, 204);
}
