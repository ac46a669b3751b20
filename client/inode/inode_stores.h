/* Whether the kernel may have pages of a file that programs have changed
 * through a shared mapping, and that it has not written back yet.
 *
 * The kernel reports neither a mapping nor a store to it. Such pages are
 * *possible* while the file is open with O_RDWR and has cached pages. A mapping
 * keeps its handle open, also after close(2). They are *likely* if /proc shows
 * the mapping in a thread that has opened the file or has filled its pages, or
 * in a descendant.
 *
 * The only way to have them written back is to drop them from the cache. So the
 * mount does that for a hole if they are possible, because a wrong hole loses
 * data, and for the times of stat(2) only if they are likely. Thread-safe. */
#pragma once

#include <sys/stat.h>
#include <sys/types.h>

#include "client/inode/inode.h"

/* The thread has opened the file, or has filled pages of it. 0: a thread that
 * is not visible. */
void inode_stores_note_thread(struct inode *inode, uint32_t thread);

/* The file is being opened. If they are possible, make the kernel request the
 * attributes for the fstat(2) by which a copy then goes. */
void inode_stores_note_open(struct inode *inode);

bool inode_stores_are_possible(struct inode *inode);

/* Whether they are likely, for a call by `thread`. `st_ino` is the number by
 * which /proc knows the file. May read /proc. */
bool inode_stores_are_likely(struct inode *inode,
                             uint32_t thread,
                             uint64_t st_ino);

/* Whether they are possible, and the last check has found them likely. */
bool inode_stores_were_likely(struct inode *inode);

/* Whether direct I/O may be filling mapped pages, because /proc has shown a
 * process with a mapping and an O_DIRECT descriptor, or hides a user of the
 * file. Dropping such a page would lose what arrives in it. `st_dev` may be 0
 * if it is not known. May read /proc. */
bool inode_stores_may_be_direct(struct inode *inode,
                                dev_t st_dev,
                                uint64_t st_ino);

/* The kernel is about to write pages of the file back. */
void inode_stores_note_writeback(struct inode *inode);

/* The kernel has taken these attributes from the reply to a SETATTR. */
void inode_stores_note_attr(struct inode *inode, const struct stat *stat);

/* The kernel is about to be given these attributes of a regular file, and would
 * drop its pages at a new mtime. If only a write-back has changed them, and
 * inode_stores_may_be_direct(), make it pass them on without keeping them.
 * Call before inode_pages_export_size(). */
void inode_stores_protect_pages(struct inode *inode,
                                const Gabion__Attr *attr,
                                dev_t st_dev,
                                uint64_t st_ino);
