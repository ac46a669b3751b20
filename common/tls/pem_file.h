/* Certificates and a key in one PEM file. For the modules of identities only:
 * OpenSSL stays inside them. */
#pragma once

#include <openssl/evp.h>
#include <openssl/x509.h>
#include <stdbool.h>

#include "common/err.h"

struct pem_file {
    X509 *certificate;       /* owned: the first one */
    STACK_OF(X509) * others; /* owned: the rest, may be none */
    EVP_PKEY *key;           /* owned: of `certificate` */
};

/* Read the file, which nobody but its owner and group may read. It has at least
 * one certificate, and the key of the first; what is outside of PEM blocks is
 * passed over. `*ret_file` is to be closed after success.
 *
 * Errors, told in `msg`: -ENOENT, -EACCES... the file cannot be read, or
 * everybody can; -EINVAL something is missing or does not fit; -ENOMEM */
MUST_CHECK int pem_file_read(const char *path,
                             struct pem_file *ret_file,
                             struct errmsg *msg);

/* Likewise of the text of a file; `name` is what `msg` calls it. Errors:
 * -EINVAL, -ENOMEM */
MUST_CHECK int pem_file_parse(const char *text,
                              const char *name,
                              struct pem_file *ret_file,
                              struct errmsg *msg);

void pem_file_close(struct pem_file *file);

/* For whatever reads PEM: otherwise OpenSSL would ask for passwords at the
 * terminal. As pem_password_cb. */
int pem_no_password(char *buffer, int size, int is_writing, void *data);

/* Write a file that its owner alone can read, durably: a new one or, if it
 * `replaces` one, in its place, all of it or nothing, for those who could read
 * that. Errors: -EEXIST; those of the step of writing that failed */
MUST_CHECK int pem_file_write(const char *path,
                              const char *text,
                              bool replaces);

/* The certificate as PEM, or the key if not NULL, at the end of `text`.
 * Errors: -ENOMEM */
MUST_CHECK int pem_put_certificate(BIO *text, X509 *certificate);
MUST_CHECK int pem_put_key(BIO *text, const EVP_PKEY *key);

/* The text, which the caller wipes and frees; frees the BIO. NULL: out of
 * memory. */
char *pem_take_text(BIO *text);
