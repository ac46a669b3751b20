/* Small files of a data directory that are whole or absent, whatever happens
 * while they are written: a new version takes its place by rename(2), when it
 * is on the disk. Messages in them have a checksum.
 *
 * `dir` is always a descriptor of the directory, `name` the file's name in it.
 * One writer of a file at a time. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include <protobuf-c/protobuf-c.h>

#include "common/err.h"

/* Longest name, without NUL. */
#define STATE_FILE_NAME_MAX 250u

/* No message in a file is larger. */
#define STATE_FILE_SIZE_MAX (64u << 20)

/* Put these bytes there, durably. On failure the file is as it was, or (only
 * when the disk fails at the very end) has the new content.
 * Errors: of open(2), write(2), fsync(2), rename(2). */
MUST_CHECK int state_file_put(int dir,
                              const char *name,
                              const void *data,
                              size_t size);

/* Put a message there, with its checksum. Errors likewise, -ENOMEM */
MUST_CHECK int state_file_save(int dir,
                               const char *name,
                               const ProtobufCMessage *message);

/* Get it back: `*ret_message` is of `type` and ends with
 * protobuf_c_message_free_unpacked(message, NULL). `msg` says what is wrong
 * with the file, without its name.
 *
 * Errors: -ENOENT there is none
 *         -EBADMSG  it is not what state_file_save() has written
 *         -EINVAL   a newer format
 *         -EIO and others of open(2), read(2); -ENOMEM */
MUST_CHECK int state_file_load(int dir,
                               const char *name,
                               const ProtobufCMessageDescriptor *type,
                               ProtobufCMessage **ret_message,
                               struct errmsg *msg);

/* Whether this result of state_file_load() means that the file is damaged. A
 * newer format does: the superblock would have kept this version out. */
bool state_file_is_damage(int rc);
