#include "transfer/stream/stream_file.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/config.h"
#include "common/config/text_file.h"
#include "common/crypto/digest.h"
#include "common/fd_io.h"
#include "common/text/utf8.h"

constexpr int POLL_MS = 200;

/* The most that Linux allows by default. */
constexpr int PIPE_SIZE = 1 << 20;

constexpr unsigned KEY_SIZE_MIN = 32;
constexpr unsigned KEY_SIZE_MAX = 4096;

static int await(const struct stream_file *file, short events)
{
    struct pollfd wanted = { .fd = file->fd, .events = events };

    do {
        if (file->is_interrupted != nullptr && file->is_interrupted()) {
            return -EINTR;
        }
    } while (poll(&wanted, 1, POLL_MS) <= 0);
    return 0;
}

/* The outcome of a failed call; 0 if it should be repeated. */
static int last_error(void)
{
    return errno == EINTR || errno == EAGAIN ? 0 : -errno;
}

static int write_all(void *context,
                     const void *data,
                     size_t size,
                     const struct stream_mark *,
                     struct errmsg *msg)
{
    const struct stream_file *file = context;
    size_t done = 0;
    int rc = 0;

    while (rc == 0 && done < size && (rc = await(file, POLLOUT)) == 0) {
        ssize_t n = write(file->fd, (const uint8_t *)data + done, size - done);

        rc = n < 0 ? last_error() : 0;
        done += (size_t)MAX(n, 0);
    }
    if (rc != 0) {
        errmsg_set(msg, "cannot write the stream: %s",
                   rc == -EPIPE ? "the receiver has stopped"
                                : strerrordesc_np(-rc));
    }
    return rc;
}

static int read_some(void *context,
                     void *data,
                     size_t size,
                     size_t *ret_size,
                     struct errmsg *msg)
{
    const struct stream_file *file = context;
    int rc = 0;

    while (rc == 0 && (rc = await(file, POLLIN)) == 0) {
        ssize_t n = read(file->fd, data, size);

        if (n >= 0) {
            *ret_size = (size_t)n;
            return 0;
        }
        rc = last_error();
    }
    errmsg_set(msg, "cannot read the stream: %s", strerrordesc_np(-rc));
    return rc;
}

/* A larger pipe saves context switches. For other files the call fails. */
static void widen(const struct stream_file *file)
{
    (void)fcntl(file->fd, F_SETPIPE_SZ, PIPE_SIZE);
}

struct stream_sink stream_file_sink(struct stream_file *file)
{
    widen(file);
    return (struct stream_sink){ write_all, file };
}

struct stream_source stream_file_source(struct stream_file *file)
{
    widen(file);
    return (struct stream_source){ read_some, file };
}

static bool is_text(const struct text_file *file)
{
    for (size_t i = 0; i < file->size; i++) {
        if ((uint8_t)file->text[i] < ' ' && file->text[i] != '\t' &&
            file->text[i] != '\n') {
            return false;
        }
    }
    return utf8_is_valid(file->text);
}

/* Final line ends do not count, since a copy of a key may gain or lose them. */
static int hash_bytes(const char *bytes,
                      size_t size,
                      uint8_t ret_digest[STREAM_DIGEST_SIZE])
{
    while (size > KEY_SIZE_MIN &&
           (bytes[size - 1] == '\n' || bytes[size - 1] == '\r')) {
        size--;
    }
    return digest_compute(DIGEST_SHA256, bytes, size, ret_digest);
}

/* Hash the text without the white space around it, unless the secret would then
 * be too short. */
static int hash_text(const struct text_file *file,
                     uint8_t ret_digest[STREAM_DIGEST_SIZE])
{
    const char *text = file->text;
    size_t size = config_trim(&text, file->size);

    return size >= KEY_SIZE_MIN
               ? digest_compute(DIGEST_SHA256, text, size, ret_digest)
               : hash_bytes(file->text, file->size, ret_digest);
}

static int derive_key(const char *bytes,
                      size_t size,
                      struct stream_key *ret_key)
{
    struct text_file file;
    int rc;

    if (size < KEY_SIZE_MIN || size > KEY_SIZE_MAX) {
        return -EINVAL;
    }
    rc = text_file_from_bytes(bytes, size, &file);
    if (rc == 0 && file.size >= KEY_SIZE_MIN && is_text(&file)) {
        rc = hash_text(&file, ret_key->bytes);
    } else if (rc == 0 || rc == -EILSEQ) {
        rc = hash_bytes(bytes, size, ret_key->bytes);
    }
    text_file_close(&file);
    if (rc == 0) {
        rc = hash_bytes(bytes, size, ret_key->former_bytes);
    }
    ret_key->has_former =
        rc == 0 && memcmp(ret_key->bytes, ret_key->former_bytes,
                          sizeof ret_key->bytes) != 0;
    return rc;
}

int stream_file_read_key(const char *path,
                         struct stream_key *ret_key,
                         struct errmsg *msg)
{
    char bytes[KEY_SIZE_MAX + 2];
    ssize_t size = fd_read_file(path, bytes, sizeof bytes);
    int rc = size < 0 ? (int)size : derive_key(bytes, (size_t)size, ret_key);

    explicit_bzero(bytes, sizeof bytes);
    if (rc != 0) {
        errmsg_set(msg, "cannot read the key file %s: %s", path,
                   rc == -EINVAL ? "it must have 32 to 4096 bytes, such as the "
                                   "output of openssl rand -hex 32"
                                 : strerrordesc_np(-rc));
    }
    return rc;
}
