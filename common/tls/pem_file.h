/* Certificates and a key in one PEM file. For the modules of identities only:
 * OpenSSL stays inside them. */
#pragma once

#include <openssl/evp.h>
#include <openssl/x509.h>

#include "common/err.h"

struct pem_file {
    X509 *certificate;       /* owned: the first one */
    STACK_OF(X509) * others; /* owned: the rest, may be none */
    EVP_PKEY *key;           /* owned: of `certificate` */
};

/* Read the file, which must be readable only by its owner and group. It must
 * contain at least one certificate, and the key of the first. Text outside PEM
 * blocks is ignored. After success the caller closes `*ret_file`.
 *
 * Errors, described in `msg`: -ENOENT, -EACCES and others if the file cannot be
 * read or is world-readable; -EINVAL a part is missing or does not match;
 * -ENOMEM */
MUST_CHECK int pem_file_read(const char *path,
                             struct pem_file *ret_file,
                             struct errmsg *msg);

/* Like pem_file_read(), but from the file's `text`. `msg` refers to it as
 * `name`. Errors: -EINVAL, -ENOMEM */
MUST_CHECK int pem_file_parse(const char *text,
                              const char *name,
                              struct pem_file *ret_file,
                              struct errmsg *msg);

void pem_file_close(struct pem_file *file);

/* The first certificate of a text, which the caller frees, or NULL. */
X509 *pem_first_certificate(const char *text);

/* A pem_password_cb for every OpenSSL call that reads PEM. Without it, OpenSSL
 * would prompt for passwords on the terminal. */
int pem_no_password(char *buffer, int size, int is_writing, void *data);

/* Durably write a new file that only its owner can read. With `replaces`, an
 * existing file is replaced atomically and keeps its owner, its group and their
 * permissions. Errors: -EEXIST; that of the failed write step */
MUST_CHECK int pem_file_write(const char *path,
                              const char *text,
                              bool replaces);

/* Append the certificate or the key to `text` as PEM. Errors: -ENOMEM */
MUST_CHECK int pem_put_certificate(BIO *text, X509 *certificate);
MUST_CHECK int pem_put_key(BIO *text, const EVP_PKEY *key);

/* Free the BIO and return its text, which the caller wipes and frees. Returns
 * NULL when out of memory. */
char *pem_take_text(BIO *text);
