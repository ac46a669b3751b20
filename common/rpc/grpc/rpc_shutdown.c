/* For each new call, gRPC 1.51 checks that the server is running, and then
 * matches the call with an armed request or queues it. If the server shuts down
 * in between, the call is queued permanently. It then leaks together with its
 * connection and the server.
 *
 * Any thread that enters gRPC can be in that step, and gRPC's interface offers
 * no way to wait for it. This file therefore wraps the function that does it,
 * Server::CallData::PublishNewRpc(), in a lock. Its mangled name contains
 * Abseil's ABI namespace, which is that of Debian 12 or 13 here. Other builds
 * of gRPC never call the wrapper, and a static gRPC overrides it. */
#include "common/rpc/grpc/rpc_shutdown.h"

#include <assert.h>
#include <dlfcn.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

#define PUBLISH_NAME(abi) \
    "_ZN9grpc_core6Server8CallData13PublishNewRpcEPvN4absl7" abi "6StatusE"

/* An absl::Status is passed as one word. */
typedef void publish_function(void *call, void *status);

__attribute__((weak))
publish_function rpc_shutdown_publish_12 __asm__(PUBLISH_NAME("debian3"));
__attribute__((weak))
publish_function rpc_shutdown_publish_13 __asm__(PUBLISH_NAME("debian7"));

/* New calls hold it for reading, and a shutdown for writing. */
static pthread_rwlock_t lock = PTHREAD_RWLOCK_INITIALIZER;

static atomic_bool was_called;

/* Returns gRPC's own function, or NULL if it has none of these names. */
static void *find_original(void)
{
    static void *_Atomic found;
    void *symbol = found;

    if (symbol == nullptr) {
        symbol = dlsym(RTLD_NEXT, PUBLISH_NAME("debian3"));
        if (symbol == nullptr) {
            symbol = dlsym(RTLD_NEXT, PUBLISH_NAME("debian7"));
        }
        found = symbol;
    }
    return symbol;
}

/* The lock fails with EDEADLK on the thread that is shutting a server down. */
static void publish(void *call, void *status)
{
    void *symbol = find_original();
    bool is_locked = pthread_rwlock_rdlock(&lock) == 0;
    publish_function *original;

    assert(symbol != nullptr);
    atomic_store_explicit(&was_called, true, memory_order_relaxed);
    memcpy(&original, &symbol, sizeof original);
    original(call, status);
    if (is_locked) {
        (void)pthread_rwlock_unlock(&lock);
    }
}

void rpc_shutdown_publish_12(void *call, void *status)
{
    publish(call, status);
}

void rpc_shutdown_publish_13(void *call, void *status)
{
    publish(call, status);
}

void rpc_shutdown_begin(grpc_server *server,
                        grpc_completion_queue *cq,
                        void *tag)
{
    bool is_locked =
        find_original() != nullptr && pthread_rwlock_wrlock(&lock) == 0;

    grpc_server_shutdown_and_notify(server, cq, tag);
    if (is_locked) {
        (void)pthread_rwlock_unlock(&lock);
    }
}

bool rpc_shutdown_is_guarded(void)
{
    return was_called;
}
