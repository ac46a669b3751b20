/* The format of a state file:
 *
 *   8 bytes   magic, the last of them the format: 1
 *   4 bytes   size of the message, little endian
 *   4 bytes   its CRC32C, little endian
 *   the message, to the end of the file
 */
#include "storaged/state/state_file.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/checksum.h"
#include "common/fd_io.h"
#include "storaged/state/bad_sector.h"

constexpr unsigned FORMAT = 1;
constexpr unsigned MAGIC_SIZE = 7;

struct header {
    char magic[MAGIC_SIZE];
    uint8_t format;
    uint32_t size;     /* little endian */
    uint32_t checksum; /* little endian */
};
static_assert(sizeof(struct header) == 16, "as in the file");

static const char magic[MAGIC_SIZE + 1] = "GabionS";

/* ------------------------------------------------------------------- write */

int state_file_save(int dir, const char *name, const ProtobufCMessage *message)
{
    size_t size = protobuf_c_message_get_packed_size(message);
    struct header header = { .format = FORMAT,
                             .size = htole32((uint32_t)size) };
    char *file;
    int rc;

    assert(size <= STATE_FILE_SIZE_MAX);
    file = malloc(sizeof header + size);
    if (file == nullptr) {
        return -ENOMEM;
    }
    (void)protobuf_c_message_pack(message, (uint8_t *)file + sizeof header);
    memcpy(header.magic, magic, MAGIC_SIZE);
    header.checksum = htole32(checksum_crc32c(file + sizeof header, size));
    memcpy(file, &header, sizeof header);
    rc = fd_replace_file(dir, name, file, sizeof header + size);
    free(file);
    return rc;
}

/* -------------------------------------------------------------------- read */

/* Read a whole file; the caller frees `*ret_data`. Errors: -EBADMSG the size is
 * invalid, or it has a bad sector */
static int read_file(int dir,
                     const char *name,
                     char **ret_data,
                     size_t *ret_size)
{
    int fd = openat(dir, name, O_RDONLY | O_CLOEXEC);
    struct stat stat;
    char *data = nullptr;
    int rc;

    if (fd < 0) {
        return -errno;
    }
    rc = fstat(fd, &stat) == 0 ? 0 : -errno;
    if (rc == 0 &&
        ((size_t)stat.st_size < sizeof(struct header) ||
         (size_t)stat.st_size > sizeof(struct header) + STATE_FILE_SIZE_MAX)) {
        rc = -EBADMSG;
    }
    if (rc == 0) {
        data = malloc((size_t)stat.st_size);
        rc = data != nullptr ? 0 : -ENOMEM;
    }
    if (rc == 0) {
        ssize_t n = bad_sector_pread(fd, data, (size_t)stat.st_size, 0);

        rc = n < 0 ? (int)n : n == stat.st_size ? 0 : -EBADMSG;
    }
    (void)close(fd);
    if (rc != 0) {
        free(data);
        return rc;
    }
    *ret_data = data;
    *ret_size = (size_t)stat.st_size;
    return 0;
}

/* Errors: -EBADMSG; -EINVAL a newer format; -ENOMEM */
static int unpack(const char *file,
                  size_t size,
                  const ProtobufCMessageDescriptor *type,
                  ProtobufCMessage **ret_message,
                  struct errmsg *msg)
{
    struct header header;

    memcpy(&header, file, sizeof header);
    if (memcmp(header.magic, magic, MAGIC_SIZE) != 0) {
        return -EBADMSG;
    }
    if (header.format > FORMAT) {
        errmsg_set(msg, "written by a newer Gabion: upgrade this node");
        return -EINVAL;
    }
    file += sizeof header;
    size -= sizeof header;
    if (le32toh(header.size) != size ||
        le32toh(header.checksum) != checksum_crc32c(file, size)) {
        return -EBADMSG;
    }
    *ret_message =
        protobuf_c_message_unpack(type, nullptr, size, (const uint8_t *)file);
    return *ret_message != nullptr ? 0 : -EBADMSG;
}

int state_file_load(int dir,
                    const char *name,
                    const ProtobufCMessageDescriptor *type,
                    ProtobufCMessage **ret_message,
                    struct errmsg *msg)
{
    char *file = nullptr;
    size_t size = 0;
    int rc = read_file(dir, name, &file, &size);

    if (file != nullptr) {
        rc = unpack(file, size, type, ret_message, msg);
        free(file);
    }
    if (rc == -EBADMSG) {
        errmsg_set(msg, "damaged");
    } else if (rc != 0 && rc != -EINVAL) {
        errmsg_set(msg, "%s", err_text(rc));
    }
    return rc;
}

int state_file_save_in(const char *dir,
                       const char *name,
                       const ProtobufCMessage *message)
{
    char path[PATH_MAX];

    return snprintf(path, sizeof path, "%s/%s", dir, name) < PATH_MAX
               ? state_file_save(AT_FDCWD, path, message)
               : -ENAMETOOLONG;
}

int state_file_load_in(const char *dir,
                       const char *name,
                       const ProtobufCMessageDescriptor *type,
                       ProtobufCMessage **ret_message,
                       struct errmsg *msg)
{
    char path[PATH_MAX];

    return snprintf(path, sizeof path, "%s/%s", dir, name) < PATH_MAX
               ? state_file_load(AT_FDCWD, path, type, ret_message, msg)
               : -ENAMETOOLONG;
}

bool state_file_is_damage(int rc)
{
    return rc == -EBADMSG || rc == -EINVAL;
}
