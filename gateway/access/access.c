#include "gateway/access/access.h"

#include <errno.h>
#include <string.h>
#include <strings.h>

#include "gateway/access/admission.h"
#include "gateway/access/decision.h"
#include "gateway/access/owner.h"
#include "gateway/access/s3_acl.h"
#include "gateway/auth/users.h"

/* Decide the query for another operation. */
static enum decision decide_as(struct query query, enum s3_operation operation)
{
    query.operation = operation;
    return decide(&query);
}

/* The operation whose permission suffices, too, unless `operation` is denied.
 * A user who may upload parts may list and discard them. */
static enum s3_operation implied_by(enum s3_operation operation)
{
    switch (operation) {
    case S3_OP_ABORT_MULTIPART_UPLOAD:
    case S3_OP_LIST_PARTS:
        return S3_OP_UPLOAD_PART;
    case S3_OP_GET_OBJECT_ATTRIBUTES:
        return S3_OP_GET_OBJECT;
    default:
        return S3_OP_UNKNOWN;
    }
}

/* Refuse the request because of the latest decision. */
static enum s3_error refuse(struct s3_request *request)
{
    request->refusal = request->verdict;
    return S3_ACCESS_DENIED;
}

static enum s3_error check(const struct query *query)
{
    enum s3_operation implied = implied_by(query->operation);
    enum decision decision = decide(query);
    const struct s3_verdict verdict = query->request->verdict;

    if (decision == DECISION_NOT_ALLOWED && implied != S3_OP_UNKNOWN &&
        decide_as(*query, implied) == DECISION_ALLOWED) {
        return S3_OK;
    }
    query->request->verdict = verdict;
    return decision == DECISION_ALLOWED ? S3_OK : refuse(query->request);
}

static enum s3_error check_expected_owner(struct s3_request *request,
                                          const struct bucket *bucket,
                                          const char *header)
{
    const char *expected = s3_header(request, header);

    if (expected != nullptr &&
        strcmp(expected, owner_name(request, bucket, OWNER_OF_BUCKET)) != 0) {
        return s3_fail(request, S3_ACCESS_DENIED,
                       "The bucket does not belong to %s.", expected);
    }
    return S3_OK;
}

/* Translate a result of admission.h. */
static enum s3_error admit(struct s3_request *request, int rc)
{
    if (rc == -ESTALE) {
        return S3_SLOW_DOWN;
    }
    return rc == ADMISSION_REFUSED || rc == -EPERM
               ? s3_refuse(request, "file-mode", S3_ACCESS_DENIED)
               : s3_fail_errno(request, rc);
}

/* Refuse a change of a key in the request's bucket if a mount would. */
static enum s3_error check_key(struct s3_request *request,
                               const char *key,
                               bool is_final)
{
    struct admission_view view = admission_view_of(request, request->bucket);

    return admit(request, admission_check_key(&view, key, is_final));
}

/* Whether the operation writes or deletes its key, or prepares that. */
static bool changes_key(const struct s3_request *request)
{
    const struct action *action = action_of(request->operation, false);

    return request->key != nullptr && action != nullptr &&
           (request->operation == S3_OP_DELETE_OBJECT ||
            strcmp(action->name, "s3:PutObject") == 0);
}

/* ---------------------------------------------------------- whole requests */

/* Whether the caller may give a new bucket the settings that its headers ask
 * for. Object lock can never be disabled again. */
static bool may_configure_new_bucket(struct s3_request *request)
{
    const char *lock = s3_header(request, "x-amz-bucket-object-lock-enabled");
    bool locks = lock != nullptr && strcasecmp(lock, "true") == 0;
    const struct {
        bool is_needed;
        enum s3_operation operation;
    } rights[] = {
        { locks, S3_OP_PUT_OBJECT_LOCK_CONFIGURATION },
        { locks, S3_OP_PUT_BUCKET_VERSIONING },
        { s3_header(request, "x-amz-object-ownership") != nullptr,
          S3_OP_PUT_BUCKET_OWNERSHIP_CONTROLS },
    };

    for (size_t i = 0; i < sizeof rights / sizeof *rights; i++) {
        if (rights[i].is_needed &&
            decide_for_user(request, rights[i].operation,
                            request->bucket_name) != DECISION_ALLOWED) {
            return false;
        }
    }
    return true;
}

static enum s3_error check_new_bucket(struct s3_request *request)
{
    if (request->user != nullptr && request->user->is_read_only) {
        return s3_refuse(request, "read-only", S3_ACCESS_DENIED);
    }
    if (owner_is_confined(request) &&
        !owner_path_contains(request, request->bucket_name, nullptr)) {
        return s3_refuse(request, "path", S3_ACCESS_DENIED);
    }
    return decide_for_user(request, S3_OP_CREATE_BUCKET,
                           request->bucket_name) == DECISION_ALLOWED &&
                   may_configure_new_bucket(request)
               ? S3_OK
               : refuse(request);
}

static enum s3_error check_path(struct s3_request *request,
                                const struct bucket *bucket)
{
    const struct action *action = action_of(request->operation, false);
    const struct admission_view view = admission_view_of(request, bucket);
    bool lists = action != nullptr && action->scope == ACTION_ON_LISTING;
    enum s3_error error = owner_check_path(request, bucket);

    if (error == S3_ACCESS_DENIED) {
        return s3_refuse(request, "replaced-path", error);
    }
    return error != S3_OK ? error
                          : admit(request, admission_enter(&view, lists));
}

/* Whether DeleteObjects could succeed for some key, which is all that can be
 * decided before its body is read. */
static bool may_delete_some(const struct query *query)
{
    struct s3_request *request = query->request;
    const struct bucket_policy *policy =
        decision_policy(request, query->bucket);

    if (request->user != nullptr && request->user->is_read_only) {
        return false;
    }
    if (owner_is_confined(request)) {
        return access_lists_bucket(request, query->bucket);
    }
    return user_has_policy(request->user) ||
           owner_has_rights(request, query->bucket, nullptr) ||
           s3_acl_grants(request, query->bucket, query->bucket->settings->acl,
                         false, PERMISSION_WRITE) ||
           (policy != nullptr && bucket_policy_may_allow(policy, request->user,
                                                         S3_OP_DELETE_OBJECT));
}

static enum s3_error check_request(struct s3_request *request,
                                   const struct bucket *bucket)
{
    const struct action *action = action_of(request->operation, false);
    struct query query = { .request = request,
                           .operation = request->operation,
                           .bucket = bucket };

    if (action == nullptr) {
        return S3_ACCESS_DENIED;
    }
    if (request->operation == S3_OP_DELETE_OBJECTS) {
        return may_delete_some(&query)
                   ? S3_OK
                   : s3_refuse(request, "no-deletion", S3_ACCESS_DENIED);
    }
    /* A parameter counts only where the handler honours it. */
    if (action->scope == ACTION_ON_LISTING) {
        query.prefix = s3_param(request, "prefix");
    } else if (action->scope != ACTION_ON_BUCKET) {
        query.key = request->key;
    }
    if (action_of(request->operation, true) != action) {
        query.version_id = s3_param(request, "versionId");
    }
    /* The handler repeats these queries once it has the objects. */
    query.is_preliminary = action->scope == ACTION_ON_OBJECT ||
                           request->operation == S3_OP_PUT_OBJECT_RETENTION ||
                           request->operation == S3_OP_PUT_OBJECT_LEGAL_HOLD ||
                           strcmp(action->name, "s3:PutObject") == 0;
    return check(&query);
}

static enum s3_error check_rules(struct s3_request *request)
{
    enum s3_error error;

    switch (request->operation) {
    case S3_OP_PREFLIGHT: /* a browser sends it without credentials */
        return S3_OK;
    case S3_OP_LIST_BUCKETS:
        /* Without an Allow, the list has the buckets that the user may use. */
        return decide_for_user(request, S3_OP_LIST_BUCKETS, "") !=
                       DECISION_DENIED
                   ? S3_OK
                   : refuse(request);
    case S3_OP_CREATE_BUCKET:
        return check_new_bucket(request);
    default:
        break;
    }
    error = check_path(request, request->bucket);
    if (error == S3_OK) {
        error = check_request(request, request->bucket);
    }
    if (error != S3_OK) {
        return error;
    }
    return check_expected_owner(request, request->bucket,
                                "x-amz-expected-bucket-owner");
}

enum s3_error access_authorize(struct s3_request *request)
{
    enum s3_error error = check_rules(request);

    if (error == S3_OK && changes_key(request)) {
        error = check_key(request, request->key,
                          request->operation == S3_OP_DELETE_OBJECT);
    }
    return error;
}

enum s3_error access_explain(struct s3_request *request,
                             const Gabion__S3__Object *record)
{
    const struct query query = { .request = request,
                                 .operation = request->operation,
                                 .bucket = request->bucket,
                                 .key = request->key,
                                 .version_id = s3_param(request, "versionId"),
                                 .object = record };
    enum s3_error error;

    if (request->operation == S3_OP_LIST_BUCKETS) {
        return access_lists_all_buckets(request) ? S3_OK : refuse(request);
    }
    error = check_rules(request);
    if (error == S3_OK && request->key != nullptr) {
        error = check(&query);
    }
    return error == S3_OK && changes_key(request)
               ? check_key(request, request->key, true)
               : error;
}

struct bucket_change {
    bucket_edit_cb *edit;
    void *context;
};

static enum s3_error check_and_edit_bucket(struct s3_request *request,
                                           struct bucket *bucket,
                                           void *context)
{
    const struct bucket_change *change = context;
    enum s3_error error = check_request(request, bucket);

    return error != S3_OK ? error
                          : change->edit(request, bucket, change->context);
}

enum s3_error access_update_bucket(struct s3_request *request,
                                   bucket_edit_cb *edit,
                                   void *context)
{
    struct bucket_change change = { edit, context };

    return bucket_update(request, check_and_edit_bucket, &change);
}

/* -------------------------------------------------------- existing objects */

static bool is_copy(const struct s3_request *request)
{
    return request->operation == S3_OP_COPY_OBJECT ||
           request->operation == S3_OP_UPLOAD_PART_COPY;
}

static struct query object_query(struct s3_request *request,
                                 struct object_name name)
{
    return (struct query){
        .request = request,
        .operation = is_copy(request) ? S3_OP_GET_OBJECT : request->operation,
        .bucket = name.bucket,
        .key = name.key,
        .version_id = name.version_id,
    };
}

/* Replace the outcome of a failed lookup by S3_ACCESS_DENIED if it would show
 * what the user may not list. */
static enum s3_error conceal(struct s3_request *request,
                             struct object_name name,
                             enum s3_error error)
{
    struct query listing = { .request = request,
                             .operation = S3_OP_LIST_OBJECTS,
                             .bucket = name.bucket,
                             .prefix = name.key };
    bool is_absent = error == S3_NO_SUCH_KEY || error == S3_NO_SUCH_VERSION ||
                     error == S3_METHOD_NOT_ALLOWED;

    if (is_absent && decide(&listing) != DECISION_ALLOWED) {
        request->error_message = nullptr;
        request->error_details = nullptr;
        return refuse(request);
    }
    return error;
}

/* access_authorize() has not seen the source of a copy. */
static enum s3_error check_source(struct s3_request *request,
                                  struct object_name name)
{
    struct query query = object_query(request, name);
    enum s3_error error = check_path(request, name.bucket);

    if (error != S3_OK) {
        return error;
    }
    query.is_preliminary = true;
    if (check(&query) != S3_OK) {
        return S3_ACCESS_DENIED;
    }
    return check_expected_owner(request, name.bucket,
                                "x-amz-source-expected-bucket-owner");
}

enum s3_error access_check_file(struct s3_request *request,
                                struct object_name name,
                                struct object *object)
{
    struct admission_view view = admission_view_of(request, name.bucket);
    const enum s3_operation operation = request->operation;
    bool sets_tags = operation == S3_OP_PUT_OBJECT_TAGGING ||
                     operation == S3_OP_DELETE_OBJECT_TAGGING;
    bool is_right_of_owner = operation == S3_OP_PUT_OBJECT_ACL ||
                             operation == S3_OP_PUT_OBJECT_RETENTION ||
                             operation == S3_OP_PUT_OBJECT_LEGAL_HOLD;
    int rc = admission_apply(&view, name.key, object);

    if (rc == 0 && (sets_tags || is_right_of_owner)) {
        rc = admission_check_record(&view, name.key, object, is_right_of_owner);
    }
    return admit(request, rc);
}

typedef enum s3_error lookup_cb(struct s3_request *request,
                                struct object_name name,
                                struct object *ret_object);

static enum s3_error look_up(struct s3_request *request,
                             struct object_name name,
                             lookup_cb *lookup,
                             struct object *ret_object)
{
    struct query query = object_query(request, name);
    enum s3_error error =
        is_copy(request) ? check_source(request, name) : S3_OK;

    if (error == S3_OK) {
        error = conceal(request, name, lookup(request, name, ret_object));
    }
    if (error == S3_OK) {
        error = access_check_file(request, name, ret_object);
    }
    if (error == S3_OK) {
        query.object = ret_object->record;
        error = check(&query);
    }
    if (error == S3_ACCESS_DENIED) {
        *ret_object = (struct object){ 0 };
    }
    return error;
}

enum s3_error access_stat_object(struct s3_request *request,
                                 struct object_name name,
                                 struct object *ret_object)
{
    return look_up(request, name, object_stat, ret_object);
}

enum s3_error access_open_object(struct s3_request *request,
                                 struct object_name name,
                                 struct object *ret_object)
{
    return look_up(request, name, object_open, ret_object);
}

struct object_change {
    struct object_name name;
    object_edit_cb *edit;
    void *context;
};

/* Whether the writer of `query.object` has s3:PutObjectAcl for another reason
 * than being its owner, which s3:PutObject alone makes it. As at Amazon, a
 * bucket whose ACL lets everyone write takes any ACL. */
static bool may_share(struct query query)
{
    struct s3_request anonymous = { 0 };
    Gabion__S3__Object record = *query.object;
    Gabion__S3__Acl acl = GABION__S3__ACL__INIT;
    Gabion__S3__Grant grant = GABION__S3__GRANT__INIT, *grants = &grant;

    grant.group = GRANTEE_ALL_USERS;
    grant.permission = PERMISSION_WRITE_ACP;
    acl.grant = &grants;
    acl.n_grant =
        s3_acl_grants(&anonymous, query.bucket, query.bucket->settings->acl,
                      false, PERMISSION_WRITE)
            ? 1
            : 0;
    record.acl = &acl;
    query.object = &record;
    return decide_as(query, S3_OP_PUT_OBJECT_ACL) == DECISION_ALLOWED;
}

/* A policy may restrict the new tags, which are known only after the edit. */
static enum s3_error check_and_edit_object(struct s3_request *request,
                                           struct object *object,
                                           void *context)
{
    const struct object_change *change = context;
    struct query query = object_query(request, change->name);
    enum s3_error error = access_check_file(request, change->name, object);
    const Gabion__S3__Object before = *object->record;

    query.object = &before;
    query.is_preliminary = request->operation == S3_OP_PUT_OBJECT_TAGGING;
    if (error == S3_OK) {
        error = check(&query);
    }
    if (error == S3_OK) {
        error = change->edit(request, object, change->context);
    }
    /* A grantee with WRITE_ACP has that right from the owner. */
    if (error == S3_OK && request->operation == S3_OP_PUT_OBJECT_ACL &&
        user_has_id(request->user, object->record->acl->owner) &&
        s3_acl_shares_with_others(object->record->acl) && !may_share(query)) {
        return refuse(request);
    }
    if (error == S3_OK && query.is_preliminary) {
        query.new_object = object->record;
        query.is_preliminary = false;
        error = check(&query);
    }
    return error;
}

enum s3_error access_update_object(struct s3_request *request,
                                   struct object_name name,
                                   object_edit_cb *edit,
                                   void *context,
                                   struct object *ret_object)
{
    struct object_change change = { name, edit, context };
    enum s3_error error = object_update(request, name, check_and_edit_object,
                                        &change, ret_object);

    error = conceal(request, name, error);
    if (error == S3_ACCESS_DENIED) {
        *ret_object = (struct object){ 0 };
    }
    return error;
}

bool access_allows(struct s3_request *request,
                   enum s3_operation operation,
                   struct object_name name,
                   const Gabion__S3__Object *record)
{
    struct query query = object_query(request, name);

    query.object = record;
    return decide_as(query, operation) == DECISION_ALLOWED;
}

enum s3_error access_check_delete(struct s3_request *request,
                                  struct object_name name)
{
    struct query query = object_query(request, name);
    enum s3_error error;

    query.operation = S3_OP_DELETE_OBJECT;
    error = check(&query);
    return error != S3_OK ? error : check_key(request, name.key, true);
}

enum s3_error access_check_upload(struct s3_request *request,
                                  uint64_t initiator)
{
    struct query query = { .request = request,
                           .operation = request->operation,
                           .bucket = request->bucket,
                           .key = request->key };
    bool has_own_action = implied_by(request->operation) == S3_OP_UPLOAD_PART;

    if ((request->user != nullptr ? user_has_id(request->user, initiator)
                                  : initiator == 0) ||
        owner_has_rights(request, request->bucket, request->key) ||
        (has_own_action && decision_policy_allows(&query))) {
        return S3_OK;
    }
    return s3_fail(request, S3_ACCESS_DENIED,
                   "The upload belongs to another user.");
}

/* ------------------------------------------------- new objects and buckets */

/* Authorize a new object. A policy that denies changes of ACLs or tags also
 * denies giving them to a new object. Sharing it needs s3:PutObjectAcl. */
static enum s3_error check_new_object(struct s3_request *request,
                                      const struct put *put)
{
    struct query query = { .request = request,
                           .operation = request->operation,
                           .bucket = request->bucket,
                           .key = put->key,
                           .object = put->record,
                           .new_object = put->record };

    if (s3_acl_shares_with_others(put->record->acl) && !may_share(query)) {
        return refuse(request);
    }
    if ((put->record->acl->explicit_grants &&
         decide_as(query, S3_OP_PUT_OBJECT_ACL) == DECISION_DENIED) ||
        (put->record->n_tags > 0 &&
         decide_as(query, S3_OP_PUT_OBJECT_TAGGING) == DECISION_DENIED)) {
        return refuse(request);
    }
    if ((put->retention.mode != FS_RETENTION_NONE &&
         decide_as(query, S3_OP_PUT_OBJECT_RETENTION) != DECISION_ALLOWED) ||
        (put->retention.hold != FS_HOLD_UNSET &&
         decide_as(query, S3_OP_PUT_OBJECT_LEGAL_HOLD) != DECISION_ALLOWED)) {
        return refuse(request);
    }
    query.object = nullptr;
    return check(&query);
}

static enum s3_error set_new_acl(struct s3_request *request,
                                 const char *key,
                                 Gabion__S3__Acl *acl)
{
    const struct bucket *bucket = request->bucket;
    enum ownership ownership = bucket->settings->ownership;
    const char *canned = s3_header(request, "x-amz-acl");
    struct grants grants;
    enum s3_error error = grants_from_headers(request, &grants);

    if (error != S3_OK) {
        return error;
    }
    acl->owner = access_new_owner(request, key);
    if (ownership >= OWNERSHIP_BUCKET_OWNER_PREFERRED && canned != nullptr &&
        strcmp(canned, "bucket-owner-full-control") == 0) {
        acl->owner = OWNER_OF_BUCKET;
        return s3_acl_set(request, bucket, &grants, acl);
    }
    error = s3_acl_set(request, bucket, &grants, acl);
    /* With ACLs disabled, only the owner's own "private" changes nothing. */
    if (error == S3_OK && ownership == OWNERSHIP_BUCKET_OWNER_ENFORCED &&
        grants.is_given &&
        (acl->explicit_grants || (!user_has_policy(request->user) &&
                                  !owner_has_rights(request, bucket, key)))) {
        return S3_ACCESS_CONTROL_LIST_NOT_SUPPORTED;
    }
    return error;
}

/* A bucket that ignores public ACLs also accepts them from callers that may not
 * set ACLs, but then does not store them. */
static void drop_ignored_grants(struct s3_request *request, struct put *put)
{
    Gabion__S3__Acl *acl = put->record->acl;
    const struct query query = { .request = request,
                                 .operation = S3_OP_PUT_OBJECT_ACL,
                                 .bucket = request->bucket,
                                 .key = put->key,
                                 .object = put->record,
                                 .new_object = put->record };

    if ((request->bucket->settings->public_access_block & IGNORE_PUBLIC_ACLS) !=
            0 &&
        s3_acl_is_public(acl) && !may_share(query)) {
        acl->explicit_grants = false;
        acl->n_grant = 0;
    }
}

enum s3_error access_new_object(struct s3_request *request, struct put *put)
{
    const struct user *user = request->user;
    enum s3_error error = set_new_acl(request, put->key, put->record->acl);

    if (error != S3_OK) {
        return error;
    }
    drop_ignored_grants(request, put);
    put->mode = s3_acl_file_mode(put->record->acl);
    put->uid = user != nullptr ? user->uid : request->bucket->info.uid;
    put->gid = user != nullptr ? user->gid : request->bucket->info.gid;
    return check_new_object(request, put);
}

enum s3_error access_commit(struct s3_request *request,
                            struct put *put,
                            struct object *ret_object)
{
    enum s3_error error = check_key(request, put->key, true);

    if (error == S3_OK) {
        error = s3_acl_mark_bucket(request, put->record->acl);
    }
    return error != S3_OK ? error : put_commit(request, put, ret_object);
}

Gabion__S3__Bucket *access_default_bucket(struct arena *arena)
{
    Gabion__S3__Bucket *settings = annotation_new_bucket(arena);

    settings->has_public_access_block = true;
    settings->public_access_block = BLOCK_PUBLIC_ACLS | IGNORE_PUBLIC_ACLS |
                                    BLOCK_PUBLIC_POLICY |
                                    RESTRICT_PUBLIC_BUCKETS;
    return settings;
}

enum s3_error access_new_bucket(struct s3_request *request,
                                Gabion__S3__Bucket *settings,
                                struct fs_properties *ret_properties)
{
    const char *ownership = s3_header(request, "x-amz-object-ownership");
    struct bucket bucket = { .name = request->bucket_name,
                             .settings = settings };
    struct grants grants;
    enum s3_error error = grants_from_headers(request, &grants);

    settings->acl->owner = request->user->id;
    if (error != S3_OK) {
        return error;
    }
    if (ownership != nullptr) {
        settings->ownership = ownership_parse(ownership);
        if (settings->ownership == OWNERSHIP_NOT_SET) {
            return s3_fail(request, S3_INVALID_ARGUMENT,
                           "Invalid object ownership: %s", ownership);
        }
    }
    error = s3_acl_set(request, &bucket, &grants, settings->acl);
    if (error == S3_ACCESS_DENIED) { /* headers cannot name another owner */
        request->error_message = nullptr;
        return S3_INVALID_BUCKET_ACL_WITH_BLOCK;
    }
    if (error != S3_OK) {
        return error;
    }
    if (settings->ownership == OWNERSHIP_BUCKET_OWNER_ENFORCED &&
        s3_acl_is_shared(settings->acl)) {
        return S3_INVALID_BUCKET_ACL_WITH_OBJECT_OWNERSHIP;
    }
    if (s3_acl_is_shared(settings->acl) &&
        decide_for_user(request, S3_OP_PUT_BUCKET_ACL, bucket.name) !=
            DECISION_ALLOWED) {
        return refuse(request);
    }
    *ret_properties = (struct fs_properties){
        .mode = s3_acl_bucket_mode(settings->acl),
        .uid = request->user->uid,
        .gid = request->user->gid,
    };
    return S3_OK;
}

/* ------------------------------------------------------------------ owners */

bool access_owns_bucket(struct s3_request *request, const struct bucket *bucket)
{
    return owner_has_rights(request, bucket, nullptr) &&
           owner_check_path(request, bucket) == S3_OK;
}

bool access_lists_bucket(struct s3_request *request,
                         const struct bucket *bucket)
{
    if (owner_is_confined(request) && owner_path_is_in(request, bucket->name)) {
        return owner_check_path(request, bucket) == S3_OK;
    }
    return owner_has_rights(request, bucket, nullptr) ||
           (user_has_policy(request->user) && !owner_is_confined(request));
}

bool access_lists_all_buckets(struct s3_request *request)
{
    return decide_for_user(request, S3_OP_LIST_BUCKETS, "") == DECISION_ALLOWED;
}

uint64_t access_new_owner(const struct s3_request *request, const char *key)
{
    const struct bucket *bucket = request->bucket;

    if (request->user == nullptr || user_has_policy(request->user) ||
        owner_has_rights(request, bucket, key) ||
        bucket->settings->ownership == OWNERSHIP_BUCKET_OWNER_ENFORCED) {
        return OWNER_OF_BUCKET;
    }
    return request->user->id;
}

const char *access_owner_name(struct s3_request *request, uint64_t owner)
{
    const struct bucket *bucket = request->bucket;
    const char *name =
        owner_name(request, bucket, owner_of_object(request, bucket, owner));

    /* The user may have been removed between the two lookups. */
    return name != nullptr ? name
                           : owner_name(request, bucket, OWNER_OF_BUCKET);
}

void access_write_owner(struct xml_writer *xml,
                        const char *element,
                        const char *name)
{
    xml_open(xml, element);
    xml_add(xml, "ID", name);
    xml_add(xml, "DisplayName", name);
    xml_close(xml);
}
