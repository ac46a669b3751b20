#include "common/tls/identity.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509_vfy.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "common/clock.h"
#include "common/text/time_text.h"
#include "common/tls/certificate.h"
#include "common/tls/pem_file.h"

struct identity {
    unsigned n_refs; /* atomic */
    struct role role;
    int64_t issued_s;  /* since the epoch */
    int64_t expires_s; /* since the epoch */
    int64_t authority_expires_s;
    char *certificate; /* owned, as what follows */
    char *key;
    char *authorities;
};

/* Some gRPC threads are never joined and may still use OpenSSL while the
 * program exits. OpenSSL must therefore not clean up at exit(3), which can be
 * requested only in the very first call to it. */
__attribute__((constructor)) static void keep_openssl(void)
{
    (void)OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, nullptr);
}

/* ------------------------------------------------------------------ checks */

/* The role in a "gabion:" URI, or NULL for any other name. */
static const char *role_text(const GENERAL_NAME *name)
{
    size_t n = strlen(IDENTITY_URI_PREFIX);
    const char *uri;

    if (name->type != GEN_URI) {
        return nullptr;
    }
    uri = (const char *)ASN1_STRING_get0_data(name->d.ia5);
    return strncmp(uri, IDENTITY_URI_PREFIX, n) == 0 ? uri + n : nullptr;
}

/* Errors: -EINVAL */
static int find_role(const X509 *certificate, struct role *ret_role)
{
    GENERAL_NAMES *names =
        X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr);
    int rc = -EINVAL;

    for (int i = 0; rc != 0 && i < sk_GENERAL_NAME_num(names); i++) {
        const char *text = role_text(sk_GENERAL_NAME_value(names, i));

        rc = text != nullptr ? role_parse(text, ret_role) : -EINVAL;
    }
    GENERAL_NAMES_free(names);
    return rc;
}

int identity_certificate_role(const char *certificate, struct role *ret_role)
{
    X509 *parsed = pem_first_certificate(certificate);
    int rc = parsed != nullptr ? find_role(parsed, ret_role) : -EINVAL;

    X509_free(parsed);
    ERR_clear_error();
    return rc;
}

static int check_role(X509 *certificate,
                      const char *path,
                      struct role *ret_role,
                      struct errmsg *msg)
{
    if (find_role(certificate, ret_role) != 0) {
        errmsg_set(msg,
                   "%s: the certificate has no role: it needs a subject "
                   "alternative name such as URI:gabion:client/laptop",
                   path);
        return -EINVAL;
    }
    if (ret_role->kind == ROLE_NODE &&
        X509_check_host(certificate, IDENTITY_HOST, 0, 0, nullptr) != 1) {
        errmsg_set(msg,
                   "%s: a node certificate needs the subject alternative name "
                   "DNS:" IDENTITY_HOST,
                   path);
        return -EINVAL;
    }
    return 0;
}

static int64_t to_seconds(const ASN1_TIME *date)
{
    struct tm tm = { 0 };

    return ASN1_TIME_to_tm(date, &tm) == 1 ? (int64_t)timegm(&tm) : 0;
}

/* Add to `msg` how the holder of an expired certificate gets a new one. */
static void add_remedy(const struct role *role, struct errmsg *msg)
{
    const struct errmsg why = *msg;

    if (role->kind == ROLE_NODE) {
        errmsg_set(
            msg,
            "%s: if its clock is right, join this machine to the cluster "
            "again, with a token from 'gabion node token %" PRIu64
            "', see 'gabion node --help'",
            why.text, role->id);
    } else {
        errmsg_set(msg,
                   "%s: if the clock is right, get a new one with 'gabion %s%s "
                   "NEW-FILE' on the host that has authority.pem",
                   why.text,
                   role->kind == ROLE_ADMIN ? "identity admin/"
                                            : "client renew ",
                   role->name);
    }
}

/* Describe a verification error in `msg`, and return its negative errno. */
static int describe_error(int error,
                          const char *path,
                          X509 *culprit,
                          bool is_own,
                          struct errmsg *msg)
{
    int64_t end_s = to_seconds(X509_get0_notAfter(culprit));
    struct role role;

    if (error == X509_V_ERR_CERT_HAS_EXPIRED) {
        errmsg_set(msg, "%s: the certificate%s has expired (valid until %s)",
                   path, is_own ? "" : " authority",
                   time_text("%F %R UTC", end_s).text);
        if (is_own && find_role(culprit, &role) == 0) {
            add_remedy(&role, msg);
        }
        return -EKEYEXPIRED;
    }
    if (error == X509_V_ERR_CERT_NOT_YET_VALID) {
        errmsg_set(msg,
                   "%s: the certificate is not valid yet: check this machine's "
                   "clock, which shows %s",
                   path, time_text("%F", clock_real_s()).text);
        return -ERR_NOT_YET_VALID;
    }
    errmsg_set(msg,
               "%s: the certificate is not signed by a CA certificate in the "
               "same file: %s",
               path, X509_verify_cert_error_string(error));
    return -EINVAL;
}

/* The earliest expiry among the issuers in a verified chain. */
static int64_t find_issuers_end(const STACK_OF(X509) * chain)
{
    int64_t first_s = 0;

    for (int i = 1; i < sk_X509_num(chain); i++) {
        int64_t end_s = to_seconds(X509_get0_notAfter(sk_X509_value(chain, i)));

        first_s = i == 1 || end_s < first_s ? end_s : first_s;
    }
    return first_s;
}

static int check_signed(const struct pem_file *file,
                        const char *path,
                        unsigned long flags,
                        int64_t *ret_authority_expires_s,
                        struct errmsg *msg)
{
    X509_STORE *store = X509_STORE_new();
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    int error = X509_V_ERR_OUT_OF_MEM;
    X509 *culprit = file->certificate;

    for (int i = 0; store != nullptr && i < sk_X509_num(file->others); i++) {
        (void)X509_STORE_add_cert(store, sk_X509_value(file->others, i));
    }
    if (store != nullptr && check != nullptr &&
        X509_STORE_CTX_init(check, store, file->certificate, nullptr) == 1) {
        X509_STORE_CTX_set_flags(check, flags);
        if ((flags & X509_V_FLAG_NO_CHECK_TIME) == 0) {
            X509_STORE_CTX_set_time(check, 0, clock_real_s());
        }
        error = X509_verify_cert(check) == 1 ? X509_V_OK
                                             : X509_STORE_CTX_get_error(check);
    }
    if (error == X509_V_OK) {
        *ret_authority_expires_s =
            find_issuers_end(X509_STORE_CTX_get0_chain(check));
    } else if (error == X509_V_ERR_CERT_HAS_EXPIRED) {
        culprit = X509_STORE_CTX_get_current_cert(check); /* one of `file` */
    }
    X509_STORE_CTX_free(check);
    X509_STORE_free(store);
    ERR_clear_error();
    return error == X509_V_OK
               ? 0
               : describe_error(error, path, culprit,
                                culprit == file->certificate, msg);
}

/* -------------------------------------------------------------------- life */

static int print_parts(struct identity *identity, const struct pem_file *file)
{
    BIO *certificate = BIO_new(BIO_s_mem());
    BIO *key = BIO_new(BIO_s_secmem());
    BIO *authorities = BIO_new(BIO_s_mem());
    int rc = certificate != nullptr && key != nullptr && authorities != nullptr
                 ? 0
                 : -ENOMEM;

    if (rc == 0) {
        rc = pem_put_certificate(certificate, file->certificate);
    }
    if (rc == 0) {
        rc = pem_put_key(key, file->key);
    }
    for (int i = 0; rc == 0 && i < sk_X509_num(file->others); i++) {
        rc = pem_put_certificate(authorities, sk_X509_value(file->others, i));
    }
    if (rc != 0) {
        (void)BIO_free(certificate);
        (void)BIO_free(key);
        (void)BIO_free(authorities);
        return rc;
    }
    identity->certificate = pem_take_text(certificate);
    identity->key = pem_take_text(key);
    identity->authorities = pem_take_text(authorities);
    return identity->certificate != nullptr && identity->key != nullptr &&
                   identity->authorities != nullptr
               ? 0
               : -ENOMEM;
}

/* Verify the file and copy its contents to `identity`. */
static int fill(struct identity *identity,
                const struct pem_file *file,
                const char *path,
                unsigned long flags,
                struct errmsg *msg)
{
    int rc =
        check_signed(file, path, flags, &identity->authority_expires_s, msg);

    if (rc == 0) {
        rc = check_role(file->certificate, path, &identity->role, msg);
    }
    if (rc == 0) {
        identity->issued_s = to_seconds(X509_get0_notBefore(file->certificate));
        identity->expires_s = to_seconds(X509_get0_notAfter(file->certificate));
        rc = print_parts(identity, file);
    }
    return rc;
}

/* Closes the file. */
static int make(struct pem_file *file,
                const char *path,
                unsigned long flags,
                struct identity **ret_identity,
                struct errmsg *msg)
{
    struct identity *identity = calloc(1, sizeof *identity);
    int rc = -ENOMEM;

    if (identity != nullptr) {
        identity->n_refs = 1;
        rc = fill(identity, file, path, flags, msg);
    }
    pem_file_close(file);
    if (rc != 0) {
        identity_unref(identity);
        return rc;
    }
    *ret_identity = identity;
    return 0;
}

int identity_load(const char *path,
                  struct identity **ret_identity,
                  struct errmsg *msg)
{
    struct pem_file file;
    int rc = pem_file_read(path, &file, msg);

    return rc == 0 ? make(&file, path, 0, ret_identity, msg) : rc;
}

int identity_parse(const char *text,
                   const char *name,
                   struct identity **ret_identity,
                   struct errmsg *msg)
{
    struct pem_file file;
    int rc = pem_file_parse(text, name, &file, msg);

    return rc == 0 ? make(&file, name, 0, ret_identity, msg) : rc;
}

char *identity_print(const struct identity *identity)
{
    char *text;

    return asprintf(&text, "%s%s%s", identity->certificate, identity->key,
                    identity->authorities) >= 0
               ? text
               : nullptr;
}

int identity_restore(const char *text,
                     struct identity **ret_identity,
                     struct errmsg *msg)
{
    static const char name[] = "the inherited identity";
    struct pem_file file;
    int rc = pem_file_parse(text, name, &file, msg);

    return rc == 0
               ? make(&file, name, X509_V_FLAG_NO_CHECK_TIME, ret_identity, msg)
               : rc;
}

int identity_load_changed(const char *path,
                          struct identity_stamp *stamp,
                          struct identity **ret_identity,
                          struct errmsg *msg)
{
    struct identity_stamp now;
    struct stat stat_now;

    if (stat(path, &stat_now) != 0) {
        return -errno;
    }
    now.changed_ns = (int64_t)stat_now.st_ctim.tv_sec * 1000000000 +
                     stat_now.st_ctim.tv_nsec;
    now.inode = stat_now.st_ino;
    if (now.changed_ns == stamp->changed_ns && now.inode == stamp->inode) {
        return -EALREADY;
    }
    *stamp = now;
    return identity_load(path, ret_identity, msg);
}

int identity_new_anonymous(const char *authorities,
                           struct identity **ret_identity)
{
    struct identity *identity = calloc(1, sizeof *identity);

    if (identity == nullptr) {
        return -ENOMEM;
    }
    identity->n_refs = 1;
    identity->authorities = strdup(authorities);
    if (identity->authorities == nullptr) {
        identity_unref(identity);
        return -ENOMEM;
    }
    *ret_identity = identity;
    return 0;
}

struct identity *identity_ref(struct identity *identity)
{
    if (identity == nullptr) {
        return nullptr;
    }
    (void)__atomic_add_fetch(&identity->n_refs, 1, __ATOMIC_RELAXED);
    return identity;
}

void identity_unref(struct identity *identity)
{
    if (identity == nullptr ||
        __atomic_sub_fetch(&identity->n_refs, 1, __ATOMIC_ACQ_REL) > 0) {
        return;
    }
    if (identity->key != nullptr) {
        OPENSSL_cleanse(identity->key, strlen(identity->key));
    }
    free(identity->certificate);
    free(identity->key);
    free(identity->authorities);
    free(identity);
}

bool identity_is_same(const struct identity *a, const struct identity *b)
{
    return a == b || (a != nullptr && b != nullptr &&
                      a->certificate != nullptr && b->certificate != nullptr &&
                      strcmp(a->certificate, b->certificate) == 0);
}

const struct role *identity_role(const struct identity *identity)
{
    return identity->certificate != nullptr ? &identity->role : nullptr;
}

int64_t identity_issued_s(const struct identity *identity)
{
    return identity->issued_s;
}

int64_t identity_expires_s(const struct identity *identity)
{
    return identity->expires_s;
}

bool identity_is_in_date(const struct identity *identity)
{
    int64_t now_s = clock_real_s();

    return identity->issued_s <= now_s && now_s < identity->expires_s;
}

int64_t identity_authority_expires_s(const struct identity *identity)
{
    return identity->authority_expires_s;
}

int64_t identity_pem_expires_s(const char *pem)
{
    struct certificate certificate;

    return certificate_read(pem, &certificate) == 0 ? certificate.ends_s : 0;
}

const char *identity_certificate(const struct identity *identity)
{
    return identity->certificate;
}

const char *identity_key(const struct identity *identity)
{
    return identity->key;
}

const char *identity_authorities(const struct identity *identity)
{
    return identity->authorities;
}
