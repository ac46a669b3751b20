/* What disk/ and os/ tell the checks of durability. A change may reach the disk
 * as soon as it is made, so all that it relies on must be kept (disk/kept.h)
 * before. No function waits or changes a run, but each may fail it. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct place;
struct vnode;

/* `bytes` is the first buffer of the write. */
void durable_before_write(struct vnode *file,
                          const uint8_t *bytes,
                          size_t size,
                          uint64_t offset);

void durable_before_truncate(struct vnode *file, uint64_t size);
void durable_before_punch(struct vnode *file, uint64_t from, uint64_t end);
void durable_before_unlink(struct vnode *file);

/* Also for link(2). */
void durable_before_rename(const struct place *from, const struct place *to);

/* The current thread replies to a request, or its process exits with 0. */
void durable_before_success(void);
