/* POSIX ACLs (acl(5), withdrawn POSIX 1003.1e draft 17) as pure functions on
 * the bytes of the system.posix_acl_* xattrs: a little-endian u32 version 2,
 * then entries {u16 tag, u16 permissions, u32 id} in the order owner, named
 * users, owning group, named groups, mask, others.
 *
 * All but acl_check() take a value that acl_check() has passed. */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/err.h"

#define ACL_XATTR_ACCESS  "system.posix_acl_access"
#define ACL_XATTR_DEFAULT "system.posix_acl_default"

/* Whether the value is a well-formed ACL. One without entries is not.
 * Errors: -EINVAL */
MUST_CHECK int acl_check(const uint8_t *value, size_t size);

/* Whether the value denotes no ACL: it is empty or only a header. */
bool acl_is_empty(const uint8_t *value, size_t size);

/* Whether the ACL is equivalent to permission bits: it has no mask and no named
 * users or groups. */
bool acl_is_minimal(const uint8_t *value, size_t size);

/* The permission bits (0777) that go with an access ACL: the group bits are the
 * mask, where there is one. */
uint32_t acl_mode(const uint8_t *value, size_t size);

/* chmod(2): update an access ACL to match the permission bits of `mode`. */
void acl_chmod(uint8_t *value, size_t size, uint32_t mode);

/* Turn a copy of a directory's default ACL into the access ACL of a new file,
 * by removing the permissions that `mode` does not grant. Returns `mode` with
 * the remaining permissions. The umask is not applied. */
uint32_t acl_inherit(uint8_t *value, size_t size, uint32_t mode);

constexpr uint32_t ACL_NO_ID = UINT32_MAX;
constexpr unsigned ACL_READERS_SIZE = 52;

/* Make an access ACL in which the owner has its permissions of `mode`, and one
 * user and one group may read. One id may be ACL_NO_ID. Returns the size. */
size_t acl_for_readers(uint32_t mode,
                       uint32_t uid,
                       uint32_t gid,
                       uint8_t ret_value[static ACL_READERS_SIZE]);

/* The user and the file of an access check. */
struct acl_request {
    uint32_t uid;
    bool (*is_in_group)(const void *context, uint32_t gid);
    const void *context; /* borrowed */
    uint32_t file_uid, file_gid, file_mode;
};

/* Whether an unprivileged user has all the `wanted` permissions (S_IROTH,
 * S_IWOTH, S_IXOTH) on a file with this access ACL. `size` is 0 if it has none.
 */
bool acl_allows(const uint8_t *value,
                size_t size,
                const struct acl_request *request,
                uint32_t wanted);

/* Whether the ACL names the user or one of its groups, and thereby withholds
 * one of the `wanted` permissions. The mask is ignored. */
bool acl_denies(const uint8_t *value,
                size_t size,
                const struct acl_request *request,
                uint32_t wanted);
