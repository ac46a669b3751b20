#include "common/tls/pem_file.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/config/text_file.h"
#include "common/fd_io.h"

int pem_no_password(char *, /* NOLINT: its type is OpenSSL's */
                    int,
                    int,
                    void *)
{
    return -1;
}

X509 *pem_first_certificate(const char *text)
{
    BIO *file = BIO_new_mem_buf(text, -1);
    X509 *first = file != nullptr ? PEM_read_bio_X509(file, nullptr,
                                                      pem_no_password, nullptr)
                                  : nullptr;

    (void)BIO_free(file);
    return first;
}

static int read_certificates(BIO *file, struct pem_file *pem)
{
    X509 *certificate;

    pem->others = sk_X509_new_null();
    if (pem->others == nullptr) {
        return -ENOMEM;
    }
    while ((certificate = PEM_read_bio_X509(file, nullptr, pem_no_password,
                                            nullptr)) != nullptr) {
        if (pem->certificate == nullptr) {
            pem->certificate = certificate;
        } else if (sk_X509_push(pem->others, certificate) == 0) {
            X509_free(certificate);
            return -ENOMEM;
        }
    }
    /* The end of the file counts as an error. */
    ERR_clear_error();
    return 0;
}

static int read_pem(BIO *file,
                    const char *path,
                    struct pem_file *pem,
                    struct errmsg *msg)
{
    int rc = read_certificates(file, pem);

    if (rc != 0) {
        return rc;
    }
    (void)BIO_reset(file);
    pem->key = PEM_read_bio_PrivateKey(file, nullptr, pem_no_password, nullptr);
    ERR_clear_error();
    if (pem->certificate == nullptr || pem->key == nullptr) {
        errmsg_set(msg, "%s: no %s in PEM format found", path,
                   pem->certificate == nullptr ? "certificate"
                                               : "unencrypted private key");
        return -EINVAL;
    }
    if (X509_check_private_key(pem->certificate, pem->key) != 1) {
        ERR_clear_error();
        errmsg_set(msg,
                   "%s: the private key does not match the first certificate",
                   path);
        return -EINVAL;
    }
    return 0;
}

int pem_file_read(const char *path,
                  struct pem_file *ret_file,
                  struct errmsg *msg)
{
    struct text_file file;
    int rc = text_file_read(path, &file);

    if (rc != 0) {
        errmsg_set(msg, "%s: %s", path, err_text(rc));
    } else if (file.is_public) {
        errmsg_set(msg,
                   "%s: the file holds a secret but is accessible to all "
                   "users: run chmod 600 %s",
                   path, path);
        rc = -EACCES;
    } else {
        rc = pem_file_parse(file.text, path, ret_file, msg);
    }
    text_file_close(&file);
    return rc;
}

int pem_file_parse(const char *text,
                   const char *name,
                   struct pem_file *ret_file,
                   struct errmsg *msg)
{
    BIO *file = BIO_new_mem_buf(text, -1);
    struct pem_file pem = { nullptr };
    int rc = file != nullptr ? read_pem(file, name, &pem, msg) : -ENOMEM;

    (void)BIO_free(file);
    if (rc != 0) {
        pem_file_close(&pem);
        return rc;
    }
    *ret_file = pem;
    return 0;
}

void pem_file_close(struct pem_file *file)
{
    X509_free(file->certificate);
    sk_X509_pop_free(file->others, X509_free);
    EVP_PKEY_free(file->key);
    memset(file, 0, sizeof *file);
}

/* ----------------------------------------------------------------- writing */

static int write_text(int fd, const char *text)
{
    int rc = fd_write_all(fd, text, strlen(text));

    return rc == 0 && fsync(fd) != 0 ? -errno : rc;
}

/* Give `draft` the owner and mode of `path`, if that exists. */
static int keep_owner(const char *path, const char *draft)
{
    struct stat old;

    if (stat(path, &old) != 0) {
        return errno == ENOENT ? 0 : -errno;
    }
    return chown(draft, old.st_uid, old.st_gid) == 0 &&
                   chmod(draft, old.st_mode & (mode_t)~S_IRWXO) == 0
               ? 0
               : -errno;
}

/* Open and lock the temporary file, because several programs may replace the
 * same file. A file left by a crashed program is reused. If the file was
 * renamed while this call waited for the lock, a new one is opened. */
static int open_draft(const char *draft, int *ret_fd)
{
    struct stat opened;
    struct stat named;
    int rc;

    for (;;) {
        int fd = open(draft, O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);

        if (fd < 0) {
            return -errno;
        }
        if (flock(fd, LOCK_EX) != 0 || fstat(fd, &opened) != 0) {
            rc = -errno;
            (void)close(fd);
            return rc;
        }
        if (lstat(draft, &named) == 0 && named.st_ino == opened.st_ino) {
            *ret_fd = fd;
            return 0;
        }
        (void)close(fd);
    }
}

/* Even a new file gets its name last, or a start after a crash would accept one
 * that is not durable. */
static int write_through(const char *path,
                         const char *draft,
                         const char *text,
                         bool replaces)
{
    struct stat old;
    int fd = -1;
    int rc = open_draft(draft, &fd);

    if (rc != 0) {
        return rc;
    }
    if (!replaces && lstat(path, &old) == 0) {
        rc = -EEXIST;
    } else {
        rc = ftruncate(fd, 0) == 0 && fchmod(fd, 0600) == 0
                 ? write_text(fd, text)
                 : -errno;
    }
    if (rc == 0) {
        rc = keep_owner(path, draft);
    }
    if (rc == 0 && rename(draft, path) != 0) {
        rc = -errno;
    }
    if (rc != 0) {
        (void)unlink(draft);
    }
    (void)close(fd);
    return rc;
}

int pem_file_write(const char *path, const char *text, bool replaces)
{
    char *draft;
    int rc;

    if (asprintf(&draft, "%s.new", path) < 0) {
        return -ENOMEM;
    }
    rc = write_through(path, draft, text, replaces);
    free(draft);
    return rc == 0 ? fd_sync_parent(path) : rc;
}

int pem_put_certificate(BIO *text, X509 *certificate)
{
    return PEM_write_bio_X509(text, certificate) == 1 ? 0 : -ENOMEM;
}

int pem_put_key(BIO *text, const EVP_PKEY *key)
{
    return PEM_write_bio_PrivateKey(text, key, nullptr, nullptr, 0, nullptr,
                                    nullptr) == 1
               ? 0
               : -ENOMEM;
}

char *pem_take_text(BIO *text)
{
    char *data = nullptr;
    long size = BIO_get_mem_data(text, &data);
    char *copy = size >= 0 ? strndup(data, (size_t)size) : nullptr;

    (void)BIO_free(text);
    return copy;
}
