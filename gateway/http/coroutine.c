#include "gateway/http/coroutine.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <ucontext.h>

/* Address space, of which only the pages that are used cost memory. An overflow
 * faults in the guard area at the bottom. */
constexpr unsigned STACK_SIZE = 1u << 20;
constexpr unsigned GUARD_SIZE = 128u << 10;

/* One side of a switch between stacks. */
struct side {
    ucontext_t registers;
    const void *stack; /* for AddressSanitizer: the lowest address */
    size_t stack_size;
    void *fiber; /* for ThreadSanitizer */
};

struct coroutine {
    struct side inside;
    struct side outside;
    char *stack;         /* owned */
    void (*run)(void *); /* NULL unless active */
    void *context;       /* borrowed */
};

/* The coroutine that this thread enters, because makecontext(3) cannot portably
 * pass a pointer. */
static thread_local struct coroutine *entering;

#ifdef __SANITIZE_THREAD__
#include <sanitizer/tsan_interface.h>
#else
#define __tsan_create_fiber(flags)           nullptr
#define __tsan_destroy_fiber(fiber)          ((void)0)
#define __tsan_get_current_fiber()           nullptr
#define __tsan_switch_to_fiber(fiber, flags) ((void)0)
#endif

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#else
#define __sanitizer_start_switch_fiber(state, stack, size)  ((void)(state))
#define __sanitizer_finish_switch_fiber(state, stack, size) ((void)(state))
#define __asan_unpoison_memory_region(address, size)        ((void)0)
#endif

/* Continue on the other side, and return when that switches back. This is
 * swapcontext(3), which AddressSanitizer does not support. */
static void switch_sides(struct side *from, struct side *to)
{
    volatile bool is_back = false;
    void *state = nullptr;

    (void)getcontext(&from->registers);
    if (!is_back) {
        is_back = true;
        __sanitizer_start_switch_fiber(&state, to->stack, to->stack_size);
        from->fiber = __tsan_get_current_fiber();
        __tsan_switch_to_fiber(to->fiber, 0);
        (void)setcontext(&to->registers);
        abort();
    }
    __sanitizer_finish_switch_fiber(state, &to->stack, &to->stack_size);
}

static void run_functions(void)
{
    struct coroutine *coroutine = entering;

    __sanitizer_finish_switch_fiber(nullptr, &coroutine->outside.stack,
                                    &coroutine->outside.stack_size);
    for (;;) {
        coroutine->run(coroutine->context);
        coroutine->run = nullptr;
        coroutine_pause(coroutine);
    }
}

static void prepare(struct side *side, char *stack)
{
    side->stack = stack;
    side->stack_size = STACK_SIZE;
    (void)getcontext(&side->registers);
    side->registers.uc_stack.ss_sp = stack;
    side->registers.uc_stack.ss_size = STACK_SIZE;
    makecontext(&side->registers, run_functions, 0);
}

int coroutine_new(struct coroutine **ret_coroutine)
{
    struct coroutine *coroutine = calloc(1, sizeof *coroutine);

    if (coroutine == nullptr) {
        return -ENOMEM;
    }
    coroutine->stack = mmap(nullptr, STACK_SIZE, PROT_READ | PROT_WRITE,
                            /* cppcheck-suppress invalidFunctionArg */
                            MAP_PRIVATE | MAP_ANONYMOUS | MAP_STACK, -1, 0);
    if (coroutine->stack == MAP_FAILED) {
        free(coroutine);
        return -ENOMEM;
    }
    coroutine->inside.fiber = __tsan_create_fiber(0);
    if (mprotect(coroutine->stack, GUARD_SIZE, PROT_NONE) != 0) {
        coroutine_free(coroutine);
        return -ENOMEM;
    }
    prepare(&coroutine->inside, coroutine->stack);
    *ret_coroutine = coroutine;
    return 0;
}

void coroutine_free(struct coroutine *coroutine)
{
    if (coroutine != nullptr) {
        assert(!coroutine_is_active(coroutine));
        __asan_unpoison_memory_region(coroutine->stack, STACK_SIZE);
        __tsan_destroy_fiber(coroutine->inside.fiber);
        (void)munmap(coroutine->stack, STACK_SIZE);
        free(coroutine);
    }
}

void coroutine_start(struct coroutine *coroutine,
                     void (*run)(void *),
                     void *context)
{
    assert(!coroutine_is_active(coroutine));
    coroutine->run = run;
    coroutine->context = context;
    coroutine_resume(coroutine);
}

void coroutine_resume(struct coroutine *coroutine)
{
    assert(coroutine_is_active(coroutine));
    entering = coroutine;
    switch_sides(&coroutine->outside, &coroutine->inside);
}

void coroutine_pause(struct coroutine *coroutine)
{
    switch_sides(&coroutine->inside, &coroutine->outside);
}

bool coroutine_is_active(const struct coroutine *coroutine)
{
    return coroutine->run != nullptr;
}
