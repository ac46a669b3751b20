#include "gateway/access/grants.h"

#include <string.h>
#include <strings.h>

#include "gateway/http/text.h"
#include "gateway/protocol/xml_schema.h"

#define GROUPS_URI "http://acs.amazonaws.com/groups/global/"
#define PADDING    " \t\""

struct permission_names {
    enum permission permission;
    const char *name;
    const char *header;
};

static const struct permission_names permissions[] = {
    { PERMISSION_READ, "READ", "x-amz-grant-read" },
    { PERMISSION_WRITE, "WRITE", "x-amz-grant-write" },
    { PERMISSION_READ_ACP, "READ_ACP", "x-amz-grant-read-acp" },
    { PERMISSION_WRITE_ACP, "WRITE_ACP", "x-amz-grant-write-acp" },
    { PERMISSION_FULL_CONTROL, "FULL_CONTROL", "x-amz-grant-full-control" },
    { PERMISSION_NONE, nullptr, nullptr },
};

/* What a canned ACL grants besides FULL_CONTROL for the owner. */
struct canned_acl {
    const char *name;
    enum grantee grantee;
    enum permission permissions[2];
};

static const struct canned_acl canned_acls[] = {
    { "private", GRANTEE_OWNER, { PERMISSION_NONE } },
    { "public-read", GRANTEE_ALL_USERS, { PERMISSION_READ } },
    { "public-read-write",
      GRANTEE_ALL_USERS,
      { PERMISSION_READ, PERMISSION_WRITE } },
    { "authenticated-read", GRANTEE_AUTHENTICATED_USERS, { PERMISSION_READ } },
    { "bucket-owner-read", GRANTEE_BUCKET_OWNER, { PERMISSION_READ } },
    { "bucket-owner-full-control",
      GRANTEE_BUCKET_OWNER,
      { PERMISSION_FULL_CONTROL } },
    { nullptr, GRANTEE_OWNER, { PERMISSION_NONE } },
};

const char *grants_group_uri(enum grantee grantee)
{
    switch (grantee) {
    case GRANTEE_ALL_USERS:
        return GROUPS_URI "AllUsers";
    case GRANTEE_AUTHENTICATED_USERS:
        return GROUPS_URI "AuthenticatedUsers";
    default:
        return nullptr;
    }
}

const char *grants_permission_name(enum permission permission)
{
    const struct permission_names *names = permissions;

    while (names->name != nullptr && names->permission != permission) {
        names++;
    }
    return names->name;
}

static void begin(struct s3_request *request, struct grants *grants)
{
    grants->is_given = true;
    grants->items = ARENA_NEW(request->arena, struct grant, GRANTS_MAX);
}

/* Add a grantee of the `kind` "id", "uri" or "emailAddress". */
static enum s3_error add_grantee(struct s3_request *request,
                                 struct grants *grants,
                                 const char *kind,
                                 const char *value,
                                 enum permission permission)
{
    struct grant grant = { .permission = permission };
    bool is_uri = strcasecmp(kind, "uri") == 0;

    if (strcasecmp(kind, "id") == 0) {
        grant.name = value;
    } else if (is_uri && strcmp(value, GROUPS_URI "AllUsers") == 0) {
        grant.grantee = GRANTEE_ALL_USERS;
    } else if (is_uri && strcmp(value, GROUPS_URI "AuthenticatedUsers") == 0) {
        grant.grantee = GRANTEE_AUTHENTICATED_USERS;
    } else if (strcasecmp(kind, "emailAddress") == 0) {
        return s3_fail(request, S3_UNRESOLVABLE_GRANT_BY_EMAIL_ADDRESS,
                       "Users have no email address. Give the name as the ID.");
    } else {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "Unsupported grantee: %s=%s", kind, value);
    }
    if (grants->n_items == GRANTS_MAX) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "An ACL may have at most %u grants.", GRANTS_MAX);
    }
    grants->items[grants->n_items++] = grant;
    return S3_OK;
}

/* ----------------------------------------------------------------- headers */

static enum s3_error parse_canned(struct s3_request *request,
                                  const char *name,
                                  struct grants *grants)
{
    const struct canned_acl *canned = canned_acls;

    while (canned->name != nullptr && strcmp(canned->name, name) != 0) {
        canned++;
    }
    if (canned->name == nullptr) {
        return s3_fail(request, S3_INVALID_ARGUMENT,
                       "Unsupported canned ACL: %s", name);
    }
    begin(request, grants);
    grants->items[grants->n_items++] =
        (struct grant){ GRANTEE_OWNER, nullptr, PERMISSION_FULL_CONTROL };
    for (size_t i = 0; i < 2 && canned->permissions[i] != PERMISSION_NONE;
         i++) {
        grants->items[grants->n_items++] =
            (struct grant){ canned->grantee, nullptr, canned->permissions[i] };
    }
    return S3_OK;
}

/* Parse a list such as: id="ann", uri=http://... */
static enum s3_error parse_grantees(struct s3_request *request,
                                    const char *header,
                                    enum permission permission,
                                    struct grants *grants)
{
    char *rest = arena_strdup(request->arena, header);
    enum s3_error error = S3_OK;

    while (rest != nullptr && error == S3_OK) {
        char *value = strsep(&rest, ",");
        char *kind = strsep(&value, "=");

        if (value == nullptr) {
            return s3_fail(request, S3_INVALID_ARGUMENT, "Invalid grant: %s",
                           header);
        }
        error = add_grantee(
            request, grants, text_trim(request->arena, kind, PADDING),
            text_trim(request->arena, value, PADDING), permission);
    }
    return error;
}

enum s3_error grants_from_headers(struct s3_request *request,
                                  struct grants *ret_grants)
{
    const char *canned = s3_header(request, "x-amz-acl");
    enum s3_error error = S3_OK;

    *ret_grants = (struct grants){ 0 };
    for (const struct permission_names *names = permissions;
         names->name != nullptr && error == S3_OK; names++) {
        const char *header = s3_header(request, names->header);

        if (header == nullptr) {
            continue;
        }
        if (!ret_grants->is_given) {
            begin(request, ret_grants);
        }
        error = parse_grantees(request, header, names->permission, ret_grants);
    }
    /* Some clients send an empty header when no ACL is configured. */
    if (error != S3_OK || canned == nullptr || *canned == '\0') {
        return error;
    }
    if (ret_grants->is_given) {
        return s3_fail(request, S3_INVALID_REQUEST,
                       "A canned ACL cannot be combined with grant headers.");
    }
    return parse_canned(request, canned, ret_grants);
}

/* --------------------------------------------------------------------- XML */

struct grantee_type {
    const char *type;    /* xsi:type */
    const char *element; /* identifies the grantee */
};

static const struct grantee_type grantee_types[] = {
    { "CanonicalUser", "ID" },
    { "Group", "URI" },
    { "AmazonCustomerByEmail", "EmailAddress" },
    { nullptr, nullptr },
};

static enum s3_error parse_grant(struct s3_request *request,
                                 const struct xml_node *grant,
                                 struct grants *grants)
{
    const struct xml_node *grantee = xml_child(grant, "Grantee");
    const char *permission = xml_child_text(grant, "Permission");
    const struct permission_names *names = permissions;
    const struct grantee_type *type = grantee_types;
    const char *value;

    if (grantee == nullptr || grantee->type == nullptr ||
        permission == nullptr) {
        return S3_MALFORMED_ACL;
    }
    while (names->name != nullptr && strcmp(names->name, permission) != 0) {
        names++;
    }
    while (type->type != nullptr && strcmp(type->type, grantee->type) != 0) {
        type++;
    }
    value = type->type != nullptr ? xml_child_text(grantee, type->element)
                                  : nullptr;
    if (names->name == nullptr || value == nullptr) {
        return S3_MALFORMED_ACL;
    }
    return add_grantee(request, grants, type->element, value,
                       names->permission);
}

enum s3_error grants_from_xml(struct s3_request *request,
                              const struct xml_node *root,
                              struct grants *ret_grants)
{
    const struct xml_node *list = xml_child(root, "AccessControlList");
    enum s3_error error = S3_OK;

    *ret_grants = (struct grants){ 0 };
    if (list == nullptr || xml_schema_check(request, root) != S3_OK) {
        return S3_MALFORMED_ACL;
    }
    begin(request, ret_grants);
    ret_grants->owner = xml_child_text(xml_child(root, "Owner"), "ID");
    for (const struct xml_node *grant = list->children;
         grant != nullptr && error == S3_OK; grant = grant->next) {
        error = parse_grant(request, grant, ret_grants);
    }
    return error;
}
