/* Validation of the requests that list or search a shard's objects, extents,
 * names and cross-shard references, and of their replies. */
#include "cluster/validate/validate_internal.h"
#include "common/bounds.h"

/* Without progress, the caller would request the same page forever. */
static int check_progress(bool has_advanced, struct errmsg *msg)
{
    return REQUIRE(has_advanced, msg, "listing cursor does not advance");
}

int validate_objects_list(const Gabion__ListObjectsReply *reply,
                          const struct object_id *after,
                          struct errmsg *msg)
{
    struct object_id last = { 0, 0 };
    int rc = validate_errno(reply->error, msg);

    if (after != nullptr) {
        last = *after;
    }
    if (rc == 0) {
        rc = REQUIRE(reply->n_marked == reply->n_object, msg,
                     "reply has %zu marks for %zu objects", reply->n_marked,
                     reply->n_object);
    }
    for (size_t i = 0; i < reply->n_object && rc == 0; i++) {
        struct object_id id;

        rc = validate_object_info(reply->object[i], msg);
        if (rc == 0) {
            object_id_decode(reply->object[i]->id.data, &id);
            rc = REQUIRE(object_id_compare(&id, &last) > 0, msg,
                         "object ids are out of order");
            last = id;
        }
    }
    if (rc == 0) {
        rc = check_progress(
            reply->error != 0 || reply->end || reply->n_object > 0, msg);
    }
    return rc;
}

/* ------------------------------------------------------------------- extents
 */

int validate_find_extents(const Gabion__FindExtentsRequest *request,
                          struct errmsg *msg)
{
    struct object_id last = { 0, 0 };
    int rc = REQUIRE(
        request->n_object > 0 && request->n_object <= FIND_MAX &&
            request->ino <= INT64_MAX && request->offset <= INT64_MAX,
        msg, "object count %zu is not in 1..%u, or the cursor is invalid",
        request->n_object, FIND_MAX);

    for (size_t i = 0; i < request->n_object && rc == 0; i++) {
        struct object_id id;

        rc = validate_object_id(&request->object[i], &id, msg);
        if (rc == 0) {
            rc = REQUIRE(object_id_compare(&id, &last) > 0, msg,
                         "object ids are out of order");
            last = id;
        }
    }
    return rc;
}

int validate_found_extents(const Gabion__FindExtentsRequest *request,
                           const Gabion__FindExtentsReply *reply,
                           struct errmsg *msg)
{
    int rc = validate_errno(reply->error, msg);

    for (size_t i = 0; i < reply->n_extent && rc == 0; i++) {
        const Gabion__FoundExtent *extent = reply->extent[i];

        rc = REQUIRE(validate_is_inode(extent->ino) && extent->length > 0 &&
                         bounds_contain(FILE_OFFSET_MAX, extent->offset,
                                        extent->length) &&
                         extent->object < request->n_object &&
                         bounds_contain(OBJECT_SIZE_MAX, extent->object_offset,
                                        extent->length),
                     msg, "extent is out of range");
    }
    if (rc == 0) {
        rc = check_progress(
            reply->error != 0 || reply->end || reply->ino > request->ino ||
                (reply->ino == request->ino && reply->offset > request->offset),
            msg);
    }
    return rc;
}

/* --------------------------------------------------------------------- names
 */

int validate_find_names(const Gabion__FindNamesRequest *request,
                        struct errmsg *msg)
{
    int rc = REQUIRE(
        request->n_ino > 0 && request->n_ino <= FIND_MAX &&
            request->parent <= INT64_MAX &&
            request->name.len <= NAME_LENGTH_MAX,
        msg, "inode count %zu is not in 1..%u, or the cursor is invalid",
        request->n_ino, FIND_MAX);

    for (size_t i = 0; i < request->n_ino && rc == 0; i++) {
        rc = REQUIRE(validate_is_inode(request->ino[i]) &&
                         (i == 0 || request->ino[i] > request->ino[i - 1]),
                     msg, "inode numbers are out of range or out of order");
    }
    return rc;
}

int validate_found_names(const Gabion__FindNamesRequest *request,
                         const Gabion__FindNamesReply *reply,
                         struct errmsg *msg)
{
    int rc = validate_errno(reply->error, msg);

    for (size_t i = 0; i < reply->n_found && rc == 0; i++) {
        const Gabion__FoundName *found = reply->found[i];

        rc = REQUIRE(validate_is_inode(found->ino) &&
                         validate_is_inode(found->parent),
                     msg, "inode number is out of range");
        if (rc == 0) {
            rc = validate_name(&found->name, msg);
        }
    }
    if (rc == 0) {
        /* The order of names within a directory is up to the shard, so only the
         * directory is checked. */
        rc = check_progress(reply->error != 0 || reply->end ||
                                reply->parent >= request->parent,
                            msg);
    }
    return rc;
}

/* --------------------------------------------------------------- crossings */

/* Exactly a type, without permissions. */
static bool is_type(uint32_t type)
{
    return validate_is_type(type) && (type & 07777u) == 0;
}

static bool is_name(const Gabion__CrossingName *name)
{
    return validate_is_inode(name->ino) && is_type(name->type) &&
           validate_is_inode(name->parent) && name->cookie <= INT64_MAX &&
           name->top <= INT64_MAX;
}

static bool is_inode(const Gabion__CrossingInode *inode)
{
    return validate_is_inode(inode->ino) && is_type(inode->type) &&
           inode->parent <= INT64_MAX;
}

int validate_crossings(const Gabion__ListCrossingsReply *reply,
                       uint64_t after,
                       struct errmsg *msg)
{
    int rc = validate_errno(reply->error, msg);

    for (size_t i = 0; rc == 0 && i < reply->n_name; i++) {
        rc = REQUIRE(is_name(reply->name[i]), msg,
                     "invalid cross-shard directory entry");
    }
    for (size_t i = 0; rc == 0 && i < reply->n_inode; i++) {
        rc = REQUIRE(is_inode(reply->inode[i]), msg,
                     "invalid cross-shard inode");
    }
    if (rc == 0) {
        rc = validate_inodes(reply->busy, reply->n_busy, msg);
    }
    return rc != 0
               ? rc
               : check_progress(reply->next == 0 || reply->next > after, msg);
}
