/* Validation of the whole-file ops and reads, and of the replies to them. */
#include <inttypes.h>
#include <sys/stat.h>

#include "cluster/meta/name_order.h"
#include "cluster/validate/validate_internal.h"
#include "common/acl.h"

/* --------------------------------------------------------------------- ops */

int validate_annotation(const ProtobufCBinaryData *annotation,
                        struct errmsg *msg)
{
    return REQUIRE(annotation->len <= ANNOTATION_SIZE_MAX, msg,
                   "annotation of %zu bytes is too large", annotation->len);
}

int validate_condition(const Gabion__Condition *condition, struct errmsg *msg)
{
    int rc;

    if (condition == nullptr) {
        return 0;
    }
    switch (condition->kind) {
    case GABION__CONDITION_KIND__CONDITION_ANY:
    case GABION__CONDITION_KIND__CONDITION_ABSENT:
        return REQUIRE(condition->ino == 0 && condition->content_version == 0 &&
                           condition->attr_version_below == 0 &&
                           !condition->checks_annotation &&
                           condition->annotation.len == 0,
                       msg, "this kind of condition cannot describe an inode");
    case GABION__CONDITION_KIND__CONDITION_INODE:
        rc = validate_inode(condition->ino, msg);
        return rc != 0 ? rc : validate_annotation(&condition->annotation, msg);
    default:
        return INVALID(msg, "unknown condition kind %d", (int)condition->kind);
    }
}

int validate_presets(const Gabion__Create *op, struct errmsg *msg)
{
    int rc = REQUIRE(S_ISDIR(op->mode), msg, "only directories have presets");

    if (rc == 0) {
        rc = validate_packed_policy(op->presets->policy, msg);
    }
    return rc != 0 ? rc : validate_annotation(&op->presets->annotation, msg);
}

int validate_create_draft(const Gabion__CreateDraft *op, struct errmsg *msg)
{
    int rc = validate_inode(op->ino, msg);

    return rc != 0 ? rc : validate_packed_policy(op->policy, msg);
}

/* `retention` may be NULL. */
static int validate_retention(const Gabion__Retention *retention,
                              struct errmsg *msg)
{
    bool has_period;

    if (retention == nullptr) {
        return 0;
    }
    has_period = retention->mode != GABION__RETENTION_MODE__RETENTION_NONE;
    return REQUIRE(
        (unsigned)retention->mode <=
                GABION__RETENTION_MODE__RETENTION_COMPLIANCE &&
            (unsigned)retention->hold <= GABION__LEGAL_HOLD__LEGAL_HOLD_ON &&
            (has_period ? retention->until_ms > 0 : retention->until_ms == 0) &&
            retention->anchor <= INT64_MAX,
        msg, "invalid retention");
}

int validate_set_retention(const Gabion__Op *op, struct errmsg *msg)
{
    int rc =
        REQUIRE(op->manages_retention, msg, "the op may not set retention");

    if (rc == 0) {
        rc = validate_inode(op->set_retention->ino, msg);
    }
    if (rc == 0) {
        rc = REQUIRE(protobuf_c_enum_descriptor_get_value(
                         &gabion__pin_change__descriptor,
                         (int)op->set_retention->pin) != nullptr,
                     msg, "unknown change of a pin");
    }
    return rc != 0 ? rc : validate_retention(op->set_retention->retention, msg);
}

static int validate_properties(const Gabion__FileProperties *properties,
                               struct errmsg *msg)
{
    const ProtobufCBinaryData *acl = &properties->access_acl;
    int rc = validate_packed_policy(properties->policy, msg);

    if (rc != 0) {
        return rc;
    }
    if (acl->len > 0 &&
        (acl->len > XATTR_VALUE_MAX || acl_check(acl->data, acl->len) != 0 ||
         acl_is_minimal(acl->data, acl->len))) {
        return INVALID(msg, "invalid or redundant ACL of %zu bytes", acl->len);
    }
    if (properties->mode > 07777) {
        return INVALID(msg, "invalid permission bits %#o", properties->mode);
    }
    if (!validate_is_owner(properties->uid) ||
        !validate_is_owner(properties->gid)) {
        return INVALID(msg, "invalid owner: uid or gid is -1");
    }
    if (validate_retention(properties->retention, msg) != 0) {
        return -EINVAL;
    }
    return validate_annotation(&properties->annotation, msg);
}

static int validate_content(const Gabion__Publish *op, struct errmsg *msg)
{
    const Gabion__CommitWrites *content = op->content;

    if (op->source != GABION__PUBLISH_SOURCE__PUBLISH_NEW) {
        return INVALID(msg, "only a new file is published with its content");
    }
    if (content->n_file != 1 || content->file[0]->ino != op->ino) {
        return INVALID(msg, "the content must be that of the published file");
    }
    return validate_commit(content, msg);
}

/* The fields that depend on the source. */
static int validate_source(const Gabion__Publish *op, struct errmsg *msg)
{
    bool has_from = op->from_parent != 0 || op->from_name.len > 0;

    switch (op->source) {
    case GABION__PUBLISH_SOURCE__PUBLISH_NEW:
    case GABION__PUBLISH_SOURCE__PUBLISH_DRAFT:
        return REQUIRE(
            op->properties != nullptr && !has_from && op->content_version == 0,
            msg, "an unpublished file needs properties, and has no old name");
    case GABION__PUBLISH_SOURCE__PUBLISH_LINKED:
        if (op->properties != nullptr && op->properties->retention != nullptr) {
            return INVALID(msg,
                           "only a new file is published with a retention");
        }
        return has_from ? validate_entry(op->from_parent, &op->from_name, msg)
                        : 0;
    default:
        return INVALID(msg, "unknown source %d of a file", (int)op->source);
    }
}

int validate_publish(const Gabion__Publish *op, struct errmsg *msg)
{
    int rc = validate_entry(op->parent, &op->name, msg);

    if (rc == 0) {
        rc = validate_inode(op->ino, msg);
    }
    if (rc == 0) {
        rc = validate_condition(op->condition, msg);
    }
    if (rc == 0) {
        rc = validate_source(op, msg);
    }
    if (rc == 0 && op->properties != nullptr) {
        rc = validate_properties(op->properties, msg);
    }
    return rc == 0 && op->content != nullptr ? validate_content(op, msg) : rc;
}

int validate_publish_op(const Gabion__Op *op, struct errmsg *msg)
{
    const Gabion__FileProperties *properties = op->publish->properties;

    if (properties != nullptr && properties->retention != nullptr &&
        !op->manages_retention) {
        return INVALID(msg, "the op may not set retention");
    }
    return validate_publish(op->publish, msg);
}

int validate_remove(const Gabion__Remove *op, struct errmsg *msg)
{
    int rc = validate_entry(op->parent, &op->name, msg);

    return rc != 0 ? rc : validate_condition(op->condition, msg);
}

int validate_annotate(const Gabion__Annotate *op, struct errmsg *msg)
{
    int rc = validate_inode(op->ino, msg);

    if (rc == 0) {
        rc = validate_annotation(&op->expected, msg);
    }
    if (rc == 0) {
        rc = validate_annotation(&op->annotation, msg);
    }
    if (rc != 0 || op->set == nullptr) {
        return rc;
    }
    if (op->set->ino != op->ino ||
        (op->set->valid & (SET_ATTR_SIZE | SET_ATTR_POLICY)) != 0) {
        return INVALID(msg, "only the mode, owner and times of the same inode "
                            "can be set with an annotation");
    }
    return validate_set_attr(op->set, msg);
}

/* ------------------------------------------------------------------- reads */

static int validate_query(const Gabion__InodeQuery *query, struct errmsg *msg)
{
    int rc = validate_inode(query->ino, msg);

    if (rc == 0 && query->name.len > 0) {
        rc = validate_name(&query->name, msg);
    }
    if (rc == 0) {
        rc = REQUIRE(query->offset <= FILE_OFFSET_MAX &&
                         query->n_extents <= INSPECT_EXTENTS_MAX,
                     msg, "offset or number of extents is out of range");
    }
    return rc;
}

int validate_inspect(const Gabion__InspectRequest *request, struct errmsg *msg)
{
    int rc =
        REQUIRE(request->n_query > 0 && request->n_query <= INSPECT_QUERIES_MAX,
                msg, "invalid number of queries: %zu", request->n_query);

    for (size_t i = 0; i < request->n_query && rc == 0; i++) {
        rc = validate_query(request->query[i], msg);
    }
    return rc;
}

int validate_list_by_name(const Gabion__ListByNameRequest *request,
                          struct errmsg *msg)
{
    if (request->limit == 0 || request->limit > LIST_ENTRIES_MAX) {
        return INVALID(msg, "limit %" PRIu32 " is out of range",
                       request->limit);
    }
    if (request->from.len > LIST_BOUND_SIZE_MAX ||
        request->prefix.len > LIST_BOUND_SIZE_MAX) {
        return INVALID(msg, "the start or prefix of a listing is too long");
    }
    return validate_inode(request->ino, msg);
}

/* ----------------------------------------------------------------- replies */

static int validate_info(const Gabion__InodeInfo *info, struct errmsg *msg)
{
    int rc;

    if (info->error != 0 || info->attr == nullptr) {
        return INVALID(msg, "reply has no attributes for an inode");
    }
    rc = validate_attr(info->attr, msg);
    for (size_t i = 0; rc == 0 && i < info->n_link; i++) {
        const Gabion__FoundName *link = info->link[i];

        rc = validate_inode(link->parent, msg);
        if (rc == 0 && link->name.len > 0) {
            rc = validate_name(&link->name, msg);
        }
    }
    return rc != 0 ? rc : validate_annotation(&info->annotation, msg);
}

static int validate_inspected(const Gabion__InodeQuery *query,
                              const Gabion__InodeInfo *info,
                              struct errmsg *msg)
{
    bool is_complete;
    int rc = validate_info(info, msg);

    if (rc != 0) {
        return rc;
    }
    is_complete = info->attr->data_version != 0;
    if (query->name.len == 0 &&
        (info->attr->ino != query->ino || !is_complete)) {
        return INVALID(msg, "reply does not describe inode %" PRIu64,
                       query->ino);
    }
    if (info->layout == nullptr) {
        return REQUIRE(query->n_extents == 0 || !is_complete ||
                           !S_ISREG(info->attr->mode),
                       msg, "reply has no layout for a file");
    }
    return info->layout->error != 0
               ? INVALID(msg, "reply has a layout with an error")
               : validate_layout_reply(info->layout, msg);
}

int validate_inspect_reply(const Gabion__InspectRequest *request,
                           const Gabion__InspectReply *reply,
                           struct errmsg *msg)
{
    int rc;

    if (reply->error != 0) {
        return validate_errno(reply->error, msg);
    }
    rc = REQUIRE(reply->n_info == request->n_query, msg,
                 "reply has %zu results for %zu queries", reply->n_info,
                 request->n_query);
    for (size_t i = 0; i < reply->n_info && rc == 0; i++) {
        const Gabion__InodeInfo *info = reply->info[i];

        rc = info->error != 0
                 ? validate_errno(info->error, msg)
                 : validate_inspected(request->query[i], info, msg);
    }
    return rc;
}

static bool is_in_order(const Gabion__ListByNameRequest *request,
                        const Gabion__ListByNameReply *reply,
                        size_t index)
{
    const ProtobufCBinaryData *name = &reply->entry[index]->name;

    return name_order_has_prefix(name, &request->prefix) &&
           (index > 0
                ? name_order_compare(name, &reply->entry[index - 1]->name) > 0
                : name_order_compare(name, &request->from) >= 0);
}

int validate_list_by_name_reply(const Gabion__ListByNameRequest *request,
                                const Gabion__ListByNameReply *reply,
                                struct errmsg *msg)
{
    int rc;

    if (reply->error != 0) {
        return validate_errno(reply->error, msg);
    }
    /* After an empty page the caller would request the same page forever. */
    rc = REQUIRE(
        reply->n_entry <= request->limit && (reply->end || reply->n_entry > 0),
        msg, "listing has an invalid number of entries: %zu", reply->n_entry);
    if (rc == 0 && reply->directory != nullptr) {
        rc = validate_info(reply->directory, msg);
    }
    for (size_t i = 0; i < reply->n_entry && rc == 0; i++) {
        rc = validate_name(&reply->entry[i]->name, msg);
        if (rc == 0) {
            rc = REQUIRE(is_in_order(request, reply, i), msg,
                         "listing has a name that is out of order");
        }
        if (rc == 0) {
            rc = validate_info(reply->entry[i], msg);
        }
    }
    return rc;
}
