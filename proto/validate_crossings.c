/* Validation of a shard's list of cross-shard directory entries. */
#include "proto/validate_internal.h"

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
    if (rc == 0) {
        /* Otherwise the caller would request the same page forever. */
        rc = REQUIRE(reply->next == 0 || reply->next > after, msg,
                     "listing cursor does not advance");
    }
    return rc;
}
