/* Shows ThreadSanitizer the synchronization inside libraries that were built
 * without it. common/meson.build links this into every program of such a build.
 *
 * What a thread does before it passes a tag to gRPC happens before the event of
 * that tag. The same holds for a slice and its destructor. A send happens
 * before all later events, which is also how ThreadSanitizer treats sockets. */
#include <pthread.h>
#include <sanitizer/tsan_interface.h>
#include <stdlib.h>
#include <time.h>

#include <grpc/grpc.h>

/* The linker's --wrap sends all calls of grpc_NAME() to hook_NAME(). */
#define HOOK(name)                                                 \
    typeof(grpc_##name) real_##name __asm__("__real_grpc_" #name); \
    typeof(grpc_##name) hook_##name __asm__("__wrap_grpc_" #name)

HOOK(call_start_batch);
HOOK(completion_queue_next);
HOOK(server_shutdown_and_notify);
HOOK(slice_new_with_user_data);

static char network;

grpc_call_error hook_call_start_batch(grpc_call *call,
                                      const grpc_op *ops,
                                      size_t n_ops,
                                      void *tag,
                                      void *reserved)
{
    __tsan_release(tag);
    for (size_t i = 0; i < n_ops; i++) {
        if (ops[i].op == GRPC_OP_SEND_MESSAGE ||
            ops[i].op == GRPC_OP_SEND_STATUS_FROM_SERVER) {
            __tsan_release(&network);
        }
    }
    return real_call_start_batch(call, ops, n_ops, tag, reserved);
}

void hook_server_shutdown_and_notify(grpc_server *server,
                                     grpc_completion_queue *cq,
                                     void *tag)
{
    __tsan_release(tag);
    real_server_shutdown_and_notify(server, cq, tag);
}

grpc_event hook_completion_queue_next(grpc_completion_queue *cq,
                                      gpr_timespec deadline,
                                      void *reserved)
{
    grpc_event event = real_completion_queue_next(cq, deadline, reserved);

    if (event.type == GRPC_OP_COMPLETE) {
        __tsan_acquire(event.tag);
        __tsan_acquire(&network);
    }
    return event;
}

struct destructor {
    void (*run)(void *context);
    void *context; /* borrowed */
};

static void destroy_slice(void *context)
{
    struct destructor *destructor = context;

    __tsan_acquire(destructor);
    destructor->run(destructor->context);
    free(destructor);
}

grpc_slice hook_slice_new_with_user_data(void *data,
                                         size_t size,
                                         void (*destroy)(void *),
                                         void *context)
{
    struct destructor *destructor = malloc(sizeof *destructor);

    if (destructor == nullptr) {
        abort();
    }
    *destructor = (struct destructor){ destroy, context };
    __tsan_release(destructor);
    return real_slice_new_with_user_data(data, size, destroy_slice, destructor);
}

/* The runtime of GCC 12 intercepts only pthread_mutex_timedlock(). */
int lock_by_wall_clock(
    pthread_mutex_t *mutex,
    clockid_t clock,
    const struct timespec *until) __asm__("pthread_mutex_clocklock");

int lock_by_wall_clock(pthread_mutex_t *mutex,
                       clockid_t clock,
                       const struct timespec *until)
{
    const long second_ns = 1000000000;
    struct timespec now;
    struct timespec end;

    (void)clock_gettime(clock, &now);
    (void)clock_gettime(CLOCK_REALTIME, &end);
    end.tv_nsec += second_ns + until->tv_nsec - now.tv_nsec;
    end.tv_sec += until->tv_sec - now.tv_sec - 1 + end.tv_nsec / second_ns;
    end.tv_nsec %= second_ns;
    return pthread_mutex_timedlock(mutex, &end);
}
