#include "common/tls/https_pair.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

#include "common/config/text_file.h"
#include "common/tls/pem_file.h"

static bool use_chain(SSL_CTX *context, BIO *text)
{
    X509 *certificate =
        PEM_read_bio_X509_AUX(text, nullptr, pem_no_password, nullptr);
    bool is_valid = certificate != nullptr &&
                    SSL_CTX_use_certificate(context, certificate) == 1;

    while (certificate != nullptr) {
        X509_free(certificate);
        certificate =
            PEM_read_bio_X509(text, nullptr, pem_no_password, nullptr);
    }
    /* Any other error means that a certificate is damaged or incomplete. */
    return is_valid &&
           ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
}

static bool use_key(SSL_CTX *context, BIO *text)
{
    EVP_PKEY *key =
        PEM_read_bio_PrivateKey(text, nullptr, pem_no_password, nullptr);
    bool is_valid = key != nullptr && SSL_CTX_use_PrivateKey(context, key) == 1;

    EVP_PKEY_free(key);
    return is_valid;
}

static bool use_file(SSL_CTX *context,
                     const char *path,
                     bool (*use)(SSL_CTX *context, BIO *text))
{
    struct text_file file;
    BIO *text = text_file_read(path, &file) == 0
                    ? BIO_new_mem_buf(file.text, -1)
                    : nullptr;
    bool is_valid = text != nullptr && use(context, text);

    (void)BIO_free(text);
    text_file_close(&file);
    return is_valid;
}

bool https_pair_is_valid(const char *certificate_path, const char *key_path)
{
    SSL_CTX *context = SSL_CTX_new(TLS_server_method());
    bool is_valid = context != nullptr &&
                    use_file(context, certificate_path, use_chain) &&
                    use_file(context, key_path, use_key) &&
                    SSL_CTX_check_private_key(context) == 1;

    SSL_CTX_free(context);
    ERR_clear_error();
    return is_valid;
}
