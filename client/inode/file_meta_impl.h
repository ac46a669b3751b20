/* Declarations shared by file_meta.c and file_meta_commit.c. */
#pragma once

#include "client/inode/file_meta.h"

/* `attr` is NULL if the inode is gone; the result is then all zeros. */
void file_meta_convert_attr(const Gabion__Attr *attr,
                            struct file_attr *ret_attr);

/* Implements file_meta.commit(). */
MUST_CHECK int file_meta_commit(struct file_meta_rpc *meta,
                                const struct file_commit *what,
                                struct file_attr *ret_attrs);
