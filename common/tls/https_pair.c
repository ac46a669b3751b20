#include "common/tls/https_pair.h"

#include <openssl/err.h>
#include <openssl/ssl.h>

bool https_pair_is_valid(const char *certificate_path, const char *key_path)
{
    SSL_CTX *context = SSL_CTX_new(TLS_server_method());
    char password[] = ""; /* prevents a prompt */
    bool is_valid;

    if (context == NULL) {
        return false;
    }
    SSL_CTX_set_default_passwd_cb_userdata(context, password);
    is_valid =
        SSL_CTX_use_certificate_chain_file(context, certificate_path) == 1 &&
        SSL_CTX_use_PrivateKey_file(context, key_path, SSL_FILETYPE_PEM) == 1 &&
        SSL_CTX_check_private_key(context) == 1;
    SSL_CTX_free(context);
    ERR_clear_error();
    return is_valid;
}
