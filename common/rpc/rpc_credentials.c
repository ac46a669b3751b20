#include "common/rpc/rpc_credentials.h"

#include <errno.h>
#include <inttypes.h>
#include <pthread.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/log.h"
#include "common/rpc/rpc_client.h"
#include "common/rpc_address.h"
#include "common/thread/lock_guard.h"
#include "common/tls/identity.h"

constexpr int LOG_PERIOD_MS = 10000;

struct rpc_server_identity {
    bool allows_anonymous;
    pthread_mutex_t lock;      /* guards what follows */
    struct identity *identity; /* counted; NULL: always plain text */
    bool is_changed;           /* gRPC does not have it yet */
};

/* ---------------------------------------------------------------- channels */

/* Runs in the handshake, after TLS has verified the certificate and before any
 * call is sent. `context` is the expected id. Returns 0 to accept. */
static int verify_node(const char *, const char *certificate, void *context)
{
    static struct log_limit limit;
    uint32_t node = (uint32_t)(uintptr_t)context;
    char found[ROLE_TEXT_SIZE] = "none";
    struct role role;
    uint64_t n_more;

    if (identity_certificate_role(certificate, &role) == 0) {
        if (role.kind == ROLE_NODE &&
            (node == RPC_ANY_NODE || role.id == node)) {
            return 0;
        }
        role_print(&role, found);
    }
    if (log_limit_allow(&limit, LOG_PERIOD_MS, &n_more) != 0) {
        log_warn("audit refused=server expected=node/%" PRIu32
                 " found=%s more=%" PRIu64,
                 node, found, n_more);
    }
    return 1;
}

int rpc_credentials_check(const struct identity *identity, const char *address)
{
    return identity != nullptr || rpc_address_is_loopback(address) ? 0 : -EPERM;
}

grpc_channel_credentials *rpc_credentials_channel(
    const struct identity *identity,
    uint32_t node)
{
    const grpc_ssl_verify_peer_options verify = {
        .verify_peer_callback = verify_node,
        .verify_peer_callback_userdata = (void *)(uintptr_t)node,
    };
    grpc_ssl_pem_key_cert_pair pair;

    if (identity == nullptr) {
        return grpc_insecure_credentials_create();
    }
    pair = (grpc_ssl_pem_key_cert_pair){ identity_key(identity),
                                         identity_certificate(identity) };
    return grpc_ssl_credentials_create_ex(
        identity_authorities(identity),
        pair.cert_chain != nullptr ? &pair : nullptr, &verify, nullptr);
}

/* ----------------------------------------------------------------- servers */

int rpc_server_identity_new(struct identity *identity,
                            bool allows_anonymous,
                            struct rpc_server_identity **ret_server_identity)
{
    struct rpc_server_identity *server_identity =
        calloc(1, sizeof *server_identity);

    if (server_identity == nullptr) {
        return -ENOMEM;
    }
    (void)pthread_mutex_init(&server_identity->lock, nullptr);
    server_identity->allows_anonymous = allows_anonymous;
    server_identity->identity = identity_ref(identity);
    server_identity->is_changed = true;
    *ret_server_identity = server_identity;
    return 0;
}

void rpc_server_identity_free(struct rpc_server_identity *server_identity)
{
    if (server_identity != nullptr) {
        identity_unref(server_identity->identity);
        (void)pthread_mutex_destroy(&server_identity->lock);
        free(server_identity);
    }
}

bool rpc_server_identity_is_secure(
    const struct rpc_server_identity *server_identity)
{
    return server_identity->identity != nullptr;
}

void rpc_server_identity_change(struct rpc_server_identity *server_identity,
                                struct identity *identity)
{
    struct identity *old;

    (void)pthread_mutex_lock(&server_identity->lock);
    old = server_identity->identity;
    server_identity->identity = identity_ref(identity);
    server_identity->is_changed = true;
    (void)pthread_mutex_unlock(&server_identity->lock);
    identity_unref(old);
}

/* A server for anonymous callers also sends the authority's certificate,
 * because they know only its fingerprint. Returns NULL when out of memory. */
static grpc_ssl_server_certificate_config *make_config(
    const struct rpc_server_identity *server_identity)
{
    const struct identity *identity = server_identity->identity;
    grpc_ssl_pem_key_cert_pair pair = { identity_key(identity), nullptr };
    grpc_ssl_server_certificate_config *config;
    char *chain;

    if (asprintf(&chain, "%s%s", identity_certificate(identity),
                 server_identity->allows_anonymous
                     ? identity_authorities(identity)
                     : "") < 0) {
        return nullptr;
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
    struct rpc_server_identity *server_identity = context;
    grpc_ssl_certificate_config_reload_status status =
        GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_UNCHANGED;

    LOCK_GUARD(&server_identity->lock);
    if (server_identity->is_changed) {
        *ret_config = make_config(server_identity);
        server_identity->is_changed = *ret_config == nullptr;
        status = *ret_config != nullptr
                     ? GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_NEW
                     : GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_FAIL;
    }
    return status;
}

int rpc_credentials_server(struct rpc_server_identity *server_identity,
                           const char *listen,
                           grpc_server_credentials **ret_credentials,
                           struct errmsg *msg)
{
    if (server_identity->identity == nullptr) {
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
            server_identity->allows_anonymous
                ? GRPC_SSL_DONT_REQUEST_CLIENT_CERTIFICATE
                : GRPC_SSL_REQUEST_AND_REQUIRE_CLIENT_CERTIFICATE_AND_VERIFY,
            fetch_config, server_identity));
    return 0;
}
