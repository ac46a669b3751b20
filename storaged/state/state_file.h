/* Small files in a data directory that are replaced atomically: a new version
 * is synced and then moved into place with rename(2). Stored messages have a
 * checksum.
 *
 * `dir` is a descriptor of the directory, and `name` the file's name in
 * it. A file may have only one writer at a time. */
#pragma once

#include <stddef.h>

#include <protobuf-c/protobuf-c.h>

#include "common/err.h"

/* Maximum size of a message in a file. */
constexpr unsigned STATE_FILE_SIZE_MAX = 64u << 20;

/* Store a message with its checksum, durably.
 * Errors: those of fd_replace_file(); -ENOMEM */
MUST_CHECK int state_file_save(int dir,
                               const char *name,
                               const ProtobufCMessage *message);

/* Load a message of `type`. The caller frees `*ret_message` with
 * protobuf_c_message_free_unpacked(message, NULL). On failure `msg` describes
 * the problem without naming the file.
 *
 * Errors: -ENOENT   the file does not exist
 *         -EBADMSG  it is not what state_file_save() has written
 *         -EINVAL   it has a newer format
 *         -EIO and others of open(2), read(2); -ENOMEM */
MUST_CHECK int state_file_load(int dir,
                               const char *name,
                               const ProtobufCMessageDescriptor *type,
                               ProtobufCMessage **ret_message,
                               struct errmsg *msg);

/* state_file_save() and state_file_load() for a directory given by its path. */
MUST_CHECK int state_file_save_in(const char *dir,
                                  const char *name,
                                  const ProtobufCMessage *message);
MUST_CHECK int state_file_load_in(const char *dir,
                                  const char *name,
                                  const ProtobufCMessageDescriptor *type,
                                  ProtobufCMessage **ret_message,
                                  struct errmsg *msg);

/* Whether this result of state_file_load() means that the file is damaged. A
 * newer format counts as damage, because the superblock would have stopped this
 * release from opening a newer directory. */
bool state_file_is_damage(int rc);
