#include "common/tls/trust_bootstrap.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <string.h>

#include "common/tls/identity.h"
#include "common/tls/pem_file.h"

constexpr int TIMEOUT_S = 5;

/* How often OpenSSL polls for a reply. */
constexpr int POLL_MS = 10;

/* The certificate of the chain that has the fingerprint, borrowed, or NULL. */
static X509 *find_authority(STACK_OF(X509) * chain, const uint8_t *fingerprint)
{
    uint8_t digest[EVP_MAX_MD_SIZE];

    for (int i = 0; i < sk_X509_num(chain); i++) {
        X509 *certificate = sk_X509_value(chain, i);

        if (X509_digest(certificate, EVP_sha256(), digest, nullptr) == 1 &&
            memcmp(digest, fingerprint, AUTHORITY_FINGERPRINT_SIZE) == 0) {
            return certificate;
        }
    }
    return nullptr;
}

static int trust(X509 *authority, struct identity **ret_identity)
{
    BIO *text = BIO_new(BIO_s_mem());
    char *pem = nullptr;
    int rc = -ENOMEM;

    if (text != nullptr && pem_put_certificate(text, authority) == 0) {
        pem = pem_take_text(text);
    } else {
        (void)BIO_free(text);
    }
    if (pem != nullptr) {
        rc = identity_new_anonymous(pem, ret_identity);
    }
    free(pem);
    return rc;
}

/* Perform a TLS handshake over `bio` and search the server's certificate chain.
 * The server is not authenticated yet, and no data is sent. */
static int handshake(BIO *bio,
                     const char *address,
                     const uint8_t *fingerprint,
                     struct identity **ret_identity,
                     struct errmsg *msg)
{
    SSL *ssl = nullptr;
    X509 *authority;

    (void)BIO_get_ssl(bio, &ssl);
    if (ssl == nullptr || BIO_set_conn_hostname(bio, address) != 1) {
        return -ENOMEM;
    }
    if (BIO_do_connect_retry(bio, TIMEOUT_S, POLL_MS) != 1) {
        errmsg_set(msg,
                   "cannot connect to %s: the node is unreachable or does not "
                   "accept join requests",
                   address);
        return -EHOSTUNREACH;
    }
    authority = find_authority(SSL_get_peer_cert_chain(ssl), fingerprint);
    if (authority == nullptr) {
        errmsg_set(msg,
                   "%s belongs to another cluster: its certificate authority "
                   "does not match the join token",
                   address);
        return -EACCES;
    }
    return trust(authority, ret_identity);
}

int trust_bootstrap(const char *address,
                    const uint8_t fingerprint[AUTHORITY_FINGERPRINT_SIZE],
                    struct identity **ret_identity,
                    struct errmsg *msg)
{
    static const unsigned char protocols[] = "\2h2"; /* gRPC's */
    SSL_CTX *context = SSL_CTX_new(TLS_client_method());
    BIO *bio = nullptr;
    int rc = -ENOMEM;

    if (context != nullptr &&
        SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1 &&
        SSL_CTX_set_alpn_protos(context, protocols, sizeof protocols - 1) ==
            0) {
        bio = BIO_new_ssl_connect(context);
    }
    if (bio != nullptr) {
        rc = handshake(bio, address, fingerprint, ret_identity, msg);
    }
    BIO_free_all(bio);
    SSL_CTX_free(context);
    ERR_clear_error();
    return rc;
}
