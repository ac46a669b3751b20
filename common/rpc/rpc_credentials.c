#include "common/rpc/rpc_credentials.h"

#include <errno.h>
#include <pthread.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/rpc_address.h"
#include "common/tls/identity.h"

struct rpc_badge {
    bool is_for_anybody;
    pthread_mutex_t lock;      /* guards what follows */
    struct identity *identity; /* counted; NULL: always plain text */
    bool is_changed;           /* gRPC does not have it yet */
};

/* ---------------------------------------------------------------- channels */

int rpc_credentials_channel(const struct identity *identity,
                            const char *address,
                            grpc_channel_credentials **ret_credentials)
{
    grpc_ssl_pem_key_cert_pair pair;

    if (identity == NULL) {
        if (!rpc_address_is_loopback(address)) {
            return -EPERM;
        }
        *ret_credentials = grpc_insecure_credentials_create();
        return 0;
    }
    pair = (grpc_ssl_pem_key_cert_pair){ identity_key(identity),
                                         identity_certificate(identity) };
    *ret_credentials = grpc_ssl_credentials_create_ex(
        identity_authorities(identity), pair.cert_chain != NULL ? &pair : NULL,
        NULL, NULL);
    return 0;
}

/* ----------------------------------------------------------------- servers */

int rpc_badge_new(struct identity *identity,
                  bool is_for_anybody,
                  struct rpc_badge **ret_badge)
{
    struct rpc_badge *badge = calloc(1, sizeof *badge);

    if (badge == NULL) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&badge->lock, NULL);
    badge->is_for_anybody = is_for_anybody;
    badge->identity = identity_ref(identity);
    badge->is_changed = true;
    *ret_badge = badge;
    return 0;
}

void rpc_badge_free(struct rpc_badge *badge)
{
    if (badge != NULL) {
        identity_unref(badge->identity);
        (void)pthread_mutex_destroy(&badge->lock);
        free(badge);
    }
}

bool rpc_badge_is_secure(const struct rpc_badge *badge)
{
    return badge->identity != NULL;
}

void rpc_badge_change(struct rpc_badge *badge, struct identity *identity)
{
    struct identity *old;

    (void)pthread_mutex_lock(&badge->lock);
    old = badge->identity;
    badge->identity = identity_ref(identity);
    badge->is_changed = true;
    (void)pthread_mutex_unlock(&badge->lock);
    identity_unref(old);
}

/* A server for anonymous callers also sends the authority's certificate,
 * because they know only its fingerprint. Returns NULL when out of memory. */
static grpc_ssl_server_certificate_config *make_config(
    const struct rpc_badge *badge)
{
    const struct identity *identity = badge->identity;
    grpc_ssl_pem_key_cert_pair pair = { identity_key(identity), NULL };
    grpc_ssl_server_certificate_config *config;
    char *chain;

    if (asprintf(&chain, "%s%s", identity_certificate(identity),
                 badge->is_for_anybody ? identity_authorities(identity) : "") <
        0) {
        return NULL;
    }
    pair.cert_chain = chain;
    config = grpc_ssl_server_certificate_config_create(
        identity_authorities(identity), &pair, 1);
    free(chain);
    return config;
}

/* A grpc_ssl_server_certificate_config_callback; runs before each handshake. */
static grpc_ssl_certificate_config_reload_status fetch_config(
    void *context,
    grpc_ssl_server_certificate_config **ret_config)
{
    struct rpc_badge *badge = context;
    grpc_ssl_certificate_config_reload_status status =
        GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_UNCHANGED;

    (void)pthread_mutex_lock(&badge->lock);
    if (badge->is_changed) {
        *ret_config = make_config(badge);
        badge->is_changed = *ret_config == NULL;
        status = *ret_config != NULL ? GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_NEW
                                     : GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_FAIL;
    }
    (void)pthread_mutex_unlock(&badge->lock);
    return status;
}

int rpc_credentials_server(struct rpc_badge *badge,
                           const char *listen,
                           grpc_server_credentials **ret_credentials,
                           struct errmsg *msg)
{
    if (badge->identity == NULL) {
        if (!rpc_address_is_loopback(listen)) {
            errmsg_set(msg,
                       "cannot listen on %s without an identity: all data "
                       "would be accessible without authentication. Set "
                       "'identity', or listen on 127.0.0.1",
                       listen);
            return -EPERM;
        }
        *ret_credentials = grpc_insecure_server_credentials_create();
        return 0;
    }
    *ret_credentials = grpc_ssl_server_credentials_create_with_options(
        grpc_ssl_server_credentials_create_options_using_config_fetcher(
            badge->is_for_anybody
                ? GRPC_SSL_DONT_REQUEST_CLIENT_CERTIFICATE
                : GRPC_SSL_REQUEST_AND_REQUIRE_CLIENT_CERTIFICATE_AND_VERIFY,
            fetch_config, badge));
    return 0;
}
