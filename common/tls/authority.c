#include "common/tls/authority.h"

#include <errno.h>
#include <openssl/bn.h>
#include <openssl/crypto.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/clock.h"
#include "common/tls/identity.h"
#include "common/tls/pem_file.h"

constexpr int64_t YEAR_S = (int64_t)365 * 86400;
constexpr int64_t OWN_VALID_S = 30 * YEAR_S;
constexpr int SERIAL_BITS = 127;

/* The minimum strength of a requester's key: that of P-256 or RSA-3072. */
constexpr int SECURITY_BITS_MIN = 128;

/* Certificates are backdated, for clocks that are behind. */
constexpr int CLOCK_SKEW_S = 3600;

struct authority {
    struct pem_file file; /* owned */
};

/* ------------------------------------------------------------ certificates */

static int set_serial(X509 *certificate)
{
    BIGNUM *number = BN_new();
    int rc = -ENOMEM;

    if (number != nullptr &&
        BN_rand(number, SERIAL_BITS, BN_RAND_TOP_ANY, BN_RAND_BOTTOM_ANY) ==
            1 &&
        BN_to_ASN1_INTEGER(number, X509_get_serialNumber(certificate)) !=
            nullptr) {
        rc = 0;
    }
    BN_free(number);
    return rc;
}

static int set_name(X509_NAME *name, const char *text)
{
    return X509_NAME_add_entry_by_txt(name, "CN", MBSTRING_UTF8,
                                      (const unsigned char *)text, -1, -1,
                                      0) == 1
               ? 0
               : -ENOMEM;
}

/* For a self-signed certificate, `issuer` is the certificate itself. */
static int add_extension(X509 *certificate,
                         X509 *issuer,
                         int nid,
                         const char *value)
{
    X509V3_CTX context;
    X509_EXTENSION *extension;
    int rc;

    X509V3_set_ctx_nodb(&context);
    X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
    extension = X509V3_EXT_conf_nid(nullptr, &context, nid, value);
    rc = extension != nullptr && X509_add_ext(certificate, extension, -1) == 1
             ? 0
             : -ENOMEM;
    X509_EXTENSION_free(extension);
    return rc;
}

/* Set the fields that CA and leaf certificates have in common. */
static int fill(X509 *certificate,
                const char *name,
                EVP_PKEY *key,
                int64_t valid_s)
{
    time_t now = clock_real_s();
    int rc = set_serial(certificate);

    if (rc == 0) {
        rc = set_name(X509_get_subject_name(certificate), name);
    }
    if (rc == 0 && (X509_set_version(certificate, X509_VERSION_3) != 1 ||
                    X509_time_adj(X509_getm_notBefore(certificate),
                                  -CLOCK_SKEW_S, &now) == nullptr ||
                    X509_time_adj(X509_getm_notAfter(certificate), valid_s,
                                  &now) == nullptr ||
                    X509_set_pubkey(certificate, key) != 1)) {
        rc = -ENOMEM;
    }
    return rc;
}

static int sign(X509 *certificate, EVP_PKEY *key)
{
    return X509_sign(certificate, key, EVP_sha256()) > 0 ? 0 : -ENOMEM;
}

static int make_own(X509 *certificate, EVP_PKEY *key)
{
    static const char name[] = "Gabion cluster";
    int rc = fill(certificate, name, key, OWN_VALID_S);

    if (rc == 0) {
        rc = set_name(X509_get_issuer_name(certificate), name);
    }
    if (rc == 0) {
        rc = add_extension(certificate, certificate, NID_basic_constraints,
                           "critical,CA:TRUE");
    }
    if (rc == 0) {
        rc = add_extension(certificate, certificate, NID_key_usage,
                           "critical,keyCertSign,cRLSign");
    }
    if (rc == 0) {
        rc = add_extension(certificate, certificate, NID_subject_key_identifier,
                           "hash");
    }
    return rc == 0 ? sign(certificate, key) : rc;
}

static int make_certificate(const struct authority *authority,
                            X509 *certificate,
                            const struct role *role,
                            EVP_PKEY *key,
                            int64_t valid_s)
{
    X509 *issuer = authority->file.certificate;
    char name[ROLE_TEXT_SIZE];
    char names[ROLE_TEXT_SIZE + 64];
    int rc;

    role_print(role, name);
    (void)snprintf(names, sizeof names, "URI:" IDENTITY_URI_PREFIX "%s%s", name,
                   role->kind == ROLE_NODE ? ",DNS:" IDENTITY_HOST : "");
    rc = fill(certificate, name, key, valid_s);
    if (rc == 0 &&
        X509_set_issuer_name(certificate, X509_get_subject_name(issuer)) != 1) {
        rc = -ENOMEM;
    }
    if (rc == 0) {
        rc = add_extension(certificate, issuer, NID_subject_alt_name, names);
    }
    if (rc == 0) {
        rc = add_extension(certificate, issuer, NID_authority_key_identifier,
                           "keyid:always");
    }
    return rc == 0 ? sign(certificate, authority->file.key) : rc;
}

/* ------------------------------------------------------------------- files */

/* Format the parts as PEM text. `key` and `issuer` may be NULL. */
static int print(X509 *certificate,
                 const EVP_PKEY *key,
                 X509 *issuer,
                 char **ret_pem)
{
    BIO *text = BIO_new(BIO_s_secmem());
    int rc = text != nullptr ? pem_put_certificate(text, certificate) : -ENOMEM;

    if (rc == 0 && key != nullptr) {
        rc = pem_put_key(text, key);
    }
    if (rc == 0 && issuer != nullptr) {
        rc = pem_put_certificate(text, issuer);
    }
    if (rc != 0) {
        (void)BIO_free(text);
        return rc;
    }
    *ret_pem = pem_take_text(text);
    return *ret_pem != nullptr ? 0 : -ENOMEM;
}

/* Write the file if `rc`, the result of creating its certificate, is 0. */
static int write_file(const char *path,
                      int rc,
                      X509 *certificate,
                      const EVP_PKEY *key,
                      X509 *issuer,
                      struct errmsg *msg)
{
    char *text = nullptr;

    if (rc == 0) {
        rc = print(certificate, key, issuer, &text);
    }
    if (rc == 0) {
        rc = pem_file_write(path, text, false);
        OPENSSL_cleanse(text, strlen(text));
        free(text);
    }
    if (rc != 0) {
        errmsg_set(msg, "%s: cannot be created: %s", path, err_text(rc));
    }
    ERR_clear_error();
    return rc;
}

int authority_create(const char *path, struct errmsg *msg)
{
    X509 *certificate = X509_new();
    EVP_PKEY *key = EVP_EC_gen("P-256");
    int rc = certificate != nullptr && key != nullptr
                 ? make_own(certificate, key)
                 : -ENOMEM;

    rc = write_file(path, rc, certificate, key, nullptr, msg);
    EVP_PKEY_free(key);
    X509_free(certificate);
    return rc;
}

int authority_issue(const struct authority *authority,
                    const struct role *role,
                    int64_t valid_s,
                    const char *path,
                    struct errmsg *msg)
{
    X509 *certificate = X509_new();
    EVP_PKEY *key = EVP_EC_gen("P-256");
    int rc = certificate != nullptr && key != nullptr
                 ? make_certificate(authority, certificate, role, key, valid_s)
                 : -ENOMEM;

    rc = write_file(path, rc, certificate, key, authority->file.certificate,
                    msg);
    EVP_PKEY_free(key);
    X509_free(certificate);
    return rc;
}

/* ---------------------------------------------------------------- requests */

/* Parse an untrusted signing request. Returns NULL if it is malformed, its key
 * is weak or its signature is wrong. `*ret_key` is borrowed from the result. */
static X509_REQ *read_request(const char *text, EVP_PKEY **ret_key)
{
    BIO *bio = BIO_new_mem_buf(text, -1);
    X509_REQ *request =
        bio != nullptr
            ? PEM_read_bio_X509_REQ(bio, nullptr, pem_no_password, nullptr)
            : nullptr;
    EVP_PKEY *key =
        request != nullptr ? X509_REQ_get0_pubkey(request) : nullptr;

    (void)BIO_free(bio);
    if (key == nullptr || EVP_PKEY_get_security_bits(key) < SECURITY_BITS_MIN ||
        X509_REQ_verify(request, key) != 1) {
        X509_REQ_free(request);
        return nullptr;
    }
    *ret_key = key;
    return request;
}

int authority_sign_request(const struct authority *authority,
                           const char *request,
                           const struct role *role,
                           int64_t valid_s,
                           char **ret_pem)
{
    EVP_PKEY *key = nullptr;
    X509_REQ *read = read_request(request, &key);
    X509 *certificate = X509_new();
    int rc = read == nullptr ? -EINVAL : certificate == nullptr ? -ENOMEM : 0;

    if (rc == 0) {
        rc = make_certificate(authority, certificate, role, key, valid_s);
    }
    if (rc == 0) {
        rc = print(certificate, nullptr, authority->file.certificate, ret_pem);
    }
    X509_free(certificate);
    X509_REQ_free(read);
    ERR_clear_error();
    return rc;
}

/* ------------------------------------------------------------------ tokens */

int authority_fingerprint(const struct authority *authority,
                          uint8_t digest[AUTHORITY_FINGERPRINT_SIZE])
{
    return X509_digest(authority->file.certificate, EVP_sha256(), digest,
                       nullptr) == 1
               ? 0
               : -ENOMEM;
}

/* The result is an HMAC, so it cannot be mistaken for a signature by the
 * key. */
int authority_mac(const struct authority *authority,
                  const uint8_t *data,
                  size_t size,
                  uint8_t *mac,
                  size_t mac_size)
{
    unsigned char digest[EVP_MAX_MD_SIZE];
    unsigned char *key = nullptr;
    int key_size = i2d_PrivateKey(authority->file.key, &key);
    int rc = key_size > 0 && HMAC(EVP_sha256(), key, key_size, data, size,
                                  digest, nullptr) != nullptr
                 ? 0
                 : -ENOMEM;

    if (rc == 0) {
        memcpy(mac, digest, mac_size);
    }
    if (key != nullptr) {
        OPENSSL_clear_free(key, (size_t)key_size);
    }
    ERR_clear_error();
    return rc;
}

/* -------------------------------------------------------------------- life */

int authority_load(const char *path,
                   struct authority **ret_authority,
                   struct errmsg *msg)
{
    struct authority *authority = calloc(1, sizeof *authority);
    int rc;

    if (authority == nullptr) {
        return -ENOMEM;
    }
    rc = pem_file_read(path, &authority->file, msg);
    if (rc == 0 && X509_check_ca(authority->file.certificate) == 0) {
        errmsg_set(msg, "%s: not a CA certificate", path);
        rc = -EINVAL;
    }
    if (rc != 0) {
        authority_free(authority);
        return rc;
    }
    *ret_authority = authority;
    return 0;
}

bool authority_is_in_bundle(const struct authority *authority,
                            const char *authorities)
{
    BIO *text = BIO_new_mem_buf(authorities, -1);
    X509 *other = nullptr;
    bool is_there = false;

    while (text != nullptr && !is_there &&
           PEM_read_bio_X509(text, &other, pem_no_password, nullptr) !=
               nullptr) {
        is_there = X509_cmp(other, authority->file.certificate) == 0;
    }
    X509_free(other);
    (void)BIO_free(text);
    ERR_clear_error();
    return is_there;
}

void authority_free(struct authority *authority)
{
    if (authority != nullptr) {
        pem_file_close(&authority->file);
        free(authority);
    }
}
