/* What a directory demands of the inodes that the gateway creates in it: their
 * encryption, group, mode and POSIX ACL. Errors are those of
 * client/api/fs_whole.h.
 *
 *   the directory has    a new file                 a new directory
 *   a default ACL        as open(2) with 0666       as mkdir(2) with 0777
 *   only the setgid bit  gains its group's rights   has its group's rights
 *   neither              as the S3 ACL implies      0755 */
#pragma once

#include "gateway/protocol/request.h"
#include "gateway/store/annotation.h"

bool protection_is_encrypted(const struct fs_info *info);

/* Check that the cluster can encrypt.
 * Errors: S3_INVALID_REQUEST it has no keys; the message has the remedy */
MUST_CHECK enum s3_error protection_admit_encryption(
    struct s3_request *request);

/* Have a draft encrypted, including the bytes that it has already. */
MUST_CHECK int protection_encrypt_draft(struct client *client,
                                        struct fs_draft *draft);

/* Give an inode the encrypted variant of its policy, unless it has that. */
MUST_CHECK int protection_encrypt(struct client *client,
                                  const struct fs_info *info);

/* As fs_whole_get_acl(), with the result in the arena. */
MUST_CHECK int protection_get_acl(struct arena *arena,
                                  struct client *client,
                                  const struct fs_info *info,
                                  enum fs_acl_kind kind,
                                  struct fs_acl *ret_acl);

/* Adapt a draft and its properties to the directory in which it is about to be
 * published. The ACL is in the arena. Normally costs no RPC. */
MUST_CHECK int protection_inherit(struct arena *arena,
                                  struct client *client,
                                  uint64_t directory,
                                  struct fs_draft *draft,
                                  struct fs_properties *properties);

/* Get the permissions that a directory gives to the group class of new files.
 */
MUST_CHECK int protection_get_shared(struct client *client,
                                     const struct fs_info *directory,
                                     mode_t *ret_mode);

/* Set the mode and group that a new implicit directory gets in `parent`. */
MUST_CHECK int protection_of_directory(struct client *client,
                                       const struct fs_info *parent,
                                       struct fs_properties *properties);

/* A directory may be pruned if it passes the next two checks, which follow
 * cluster/meta/property_table.h. This one covers the properties in its inode.
 * Errors: -ENOTEMPTY it has one that a new directory in its place would lack */
MUST_CHECK int protection_check_ordinary(
    struct client *client,
    uint64_t parent,
    const struct fs_info *directory,
    const Gabion__S3__Annotation *annotation);

/* Check the rules that an administrator sets on a directory. Costs two RPCs.
 * Errors: -ENOTEMPTY it has its own `*ret_property` */
MUST_CHECK int protection_check_rules(struct client *client,
                                      uint64_t directory,
                                      enum property *ret_property);
