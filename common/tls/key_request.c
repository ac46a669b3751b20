#include "common/tls/key_request.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <stdlib.h>
#include <string.h>

#include "common/tls/pem_file.h"

struct key_request {
    EVP_PKEY *key; /* owned */
    char *text;    /* owned */
};

/* The request contains only the key: the authority chooses the subject. */
static int print_request(struct key_request *request)
{
    X509_REQ *draft = X509_REQ_new();
    BIO *text = BIO_new(BIO_s_mem());
    int rc = draft != nullptr && text != nullptr &&
                     X509_REQ_set_pubkey(draft, request->key) == 1 &&
                     X509_REQ_sign(draft, request->key, EVP_sha256()) > 0 &&
                     PEM_write_bio_X509_REQ(text, draft) == 1
                 ? 0
                 : -ENOMEM;

    X509_REQ_free(draft);
    if (rc != 0) {
        (void)BIO_free(text);
        ERR_clear_error();
        return rc;
    }
    request->text = pem_take_text(text);
    return request->text != nullptr ? 0 : -ENOMEM;
}

int key_request_new(struct key_request **ret_request)
{
    struct key_request *request = calloc(1, sizeof *request);
    int rc;

    if (request == nullptr) {
        return -ENOMEM;
    }
    request->key = EVP_EC_gen("P-256");
    rc = request->key != nullptr ? print_request(request) : -ENOMEM;
    if (rc != 0) {
        key_request_free(request);
        return rc;
    }
    *ret_request = request;
    return 0;
}

void key_request_free(struct key_request *request)
{
    if (request != nullptr) {
        EVP_PKEY_free(request->key);
        free(request->text);
        free(request);
    }
}

const char *key_request_text(const struct key_request *request)
{
    return request->text;
}

/* Whether the first certificate of `pem` is for the key. */
static int check_certificate(const struct key_request *request, const char *pem)
{
    X509 *certificate = pem_first_certificate(pem);
    int rc = certificate != nullptr &&
                     X509_check_private_key(certificate, request->key) == 1
                 ? 0
                 : -EPROTO;

    X509_free(certificate);
    ERR_clear_error();
    return rc;
}

/* The certificates and the key; NULL: out of memory. */
static char *print_identity(const struct key_request *request, const char *pem)
{
    BIO *text = BIO_new(BIO_s_secmem());

    if (text == nullptr || BIO_puts(text, pem) <= 0 ||
        pem_put_key(text, request->key) != 0) {
        (void)BIO_free(text);
        return nullptr;
    }
    return pem_take_text(text);
}

/* The caller releases `*ret_text` with wipe(). */
static int combine(const struct key_request *request,
                   const char *pem,
                   char **ret_text,
                   struct errmsg *msg)
{
    int rc = check_certificate(request, pem);

    if (rc != 0) {
        errmsg_set(
            msg,
            "the issued certificate does not match the key of the request");
        return rc;
    }
    *ret_text = print_identity(request, pem);
    return *ret_text != nullptr ? 0 : -ENOMEM;
}

static void wipe(char *text)
{
    OPENSSL_cleanse(text, strlen(text));
    free(text);
}

int key_request_save(const struct key_request *request,
                     const char *pem,
                     const char *path,
                     struct errmsg *msg)
{
    char *text;
    int rc = combine(request, pem, &text, msg);

    if (rc != 0) {
        return rc;
    }
    rc = pem_file_write(path, text, true);
    if (rc != 0) {
        errmsg_set(msg, "%s: cannot be written: %s", path, err_text(rc));
    }
    wipe(text);
    return rc;
}

int key_request_to_identity(const struct key_request *request,
                            const char *pem,
                            struct identity **ret_identity,
                            struct errmsg *msg)
{
    char *text;
    int rc = combine(request, pem, &text, msg);

    if (rc == 0) {
        rc = identity_parse(text, "the new identity", ret_identity, msg);
        wipe(text);
    }
    return rc;
}
