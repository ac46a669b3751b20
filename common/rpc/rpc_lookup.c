#include "common/rpc/rpc_lookup.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/rpc_address.h"
#include "common/thread/lock_guard.h"

/* Freed by its owner or by its thread, whichever finishes last. */
struct rpc_lookup {
    char host[RPC_TARGET_SIZE_MAX];
    unsigned port;
    char target[RPC_LOOKUP_TARGET_SIZE]; /* the thread's until `rc` is set */
    void *context;                       /* borrowed, for done */
    rpc_lookup_cb *done; /* guarded by `lock`; NULL: the owner has finished */
    int rc;              /* guarded by `lock` */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

/* A target has one address family, so IPv4 addresses are mapped. gRPC reverses
 * that on a machine without IPv6. */
static void add_address(struct rpc_lookup *lookup, const struct addrinfo *info)
{
    size_t length = strlen(lookup->target);
    size_t room = sizeof lookup->target - length;
    char host[INET6_ADDRSTRLEN];

    if (getnameinfo(info->ai_addr, info->ai_addrlen, host, sizeof host, nullptr,
                    0, NI_NUMERICHOST) != 0) {
        return;
    }
    if ((size_t)snprintf(lookup->target + length, room, "%s[%s%s]:%u",
                         length == 0 ? "ipv6:" : ",",
                         info->ai_family == AF_INET ? "::ffff:" : "", host,
                         lookup->port) >= room) {
        lookup->target[length] = '\0';
    }
}

static void *resolve(void *context)
{
    const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
    struct rpc_lookup *lookup = context;
    struct addrinfo *infos;

    (void)pthread_setname_np(pthread_self(), "rpc-lookup");
    if (getaddrinfo(lookup->host, nullptr, &hints, &infos) == 0) {
        for (const struct addrinfo *info = infos; info != nullptr;
             info = info->ai_next) {
            add_address(lookup, info);
        }
        freeaddrinfo(infos);
    }
    LOCK_GUARD(&lock);
    lookup->rc = lookup->target[0] != '\0' ? 0 : -EHOSTUNREACH;
    if (lookup->done != nullptr) {
        lookup->done(lookup->context);
    } else {
        free(lookup);
    }
    return nullptr;
}

int rpc_lookup_start(const char *address,
                     rpc_lookup_cb *done,
                     void *context,
                     struct rpc_lookup **ret_lookup)
{
    struct rpc_lookup *lookup = calloc(1, sizeof *lookup);
    pthread_t thread;

    if (lookup == nullptr) {
        return -ENOMEM;
    }
    rpc_address_host(address, lookup->host);
    lookup->port = rpc_address_port(address);
    lookup->done = done;
    lookup->context = context;
    lookup->rc = -EINPROGRESS;
    if (pthread_create(&thread, nullptr, resolve, lookup) != 0) {
        free(lookup);
        return -EAGAIN;
    }
    (void)pthread_detach(thread);
    *ret_lookup = lookup;
    return 0;
}

int rpc_lookup_result(struct rpc_lookup *lookup,
                      char ret_target[RPC_LOOKUP_TARGET_SIZE])
{
    int rc;

    (void)pthread_mutex_lock(&lock);
    rc = lookup->rc;
    (void)pthread_mutex_unlock(&lock);
    if (rc == 0) {
        memcpy(ret_target, lookup->target, sizeof lookup->target);
    }
    return rc;
}

void rpc_lookup_free(struct rpc_lookup *lookup)
{
    if (lookup == nullptr) {
        return;
    }
    LOCK_GUARD(&lock);
    lookup->done = nullptr;
    if (lookup->rc != -EINPROGRESS) {
        free(lookup);
    }
}
