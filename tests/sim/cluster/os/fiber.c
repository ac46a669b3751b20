/* swapcontext(3) makes a system call, so only the first switch to a fiber uses
 * a context, and the others _longjmp(3). That function is looked up in the C
 * library itself. Its fortified form refuses to jump to another stack, and
 * AddressSanitizer's form stops checking the frames that it leaves. */
#include "tests/sim/cluster/os/fiber.h"

#include <assert.h>
#include <dlfcn.h>
#include <gnu/lib-names.h>
#include <setjmp.h>
#include <string.h>
#include <sys/mman.h>
#include <ucontext.h>

#include "tests/sim/cluster/run/report.h"

#ifdef __SANITIZE_ADDRESS__
#include <sanitizer/asan_interface.h>
#else
#define __sanitizer_start_switch_fiber(state, stack, size)  ((void)(state))
#define __sanitizer_finish_switch_fiber(state, stack, size) ((void)(state))
#define __asan_unpoison_memory_region(address, size)        ((void)0)
#endif

constexpr size_t STACK_SIZE = (size_t)1 << 20;
constexpr size_t GUARD_SIZE = (size_t)1 << 17;

/* Each guard takes two of the 65,530 mappings that Linux allows by default. */
constexpr unsigned GUARDS_MAX = 4096;

struct fiber {
    jmp_buf now;
    jmp_buf start; /* for its next user */
    enum {
        FIBER_NEW,
        FIBER_REUSED,
        FIBER_STARTED
    } state;
    void (*run)(void);
    void *stack;             /* owned */
    struct fiber *next_free; /* owned */

    /* The stack as AddressSanitizer knows it, which includes that of main(). */
    const void *checked_stack;
    size_t checked_size;
};

static struct fiber main_fiber = { .state = FIBER_STARTED };
static struct fiber *current = &main_fiber;
static struct fiber *previous;
static struct fiber *free_fibers;
static unsigned n_fibers;

struct fiber *fiber_new(void (*run)(void))
{
    struct fiber *fiber = free_fibers;

    if (fiber != nullptr) {
        free_fibers = fiber->next_free;
    } else {
        char *memory =
            mmap(nullptr, GUARD_SIZE + STACK_SIZE, PROT_READ | PROT_WRITE,
                 MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

        assert(memory != MAP_FAILED);
        if (n_fibers++ < GUARDS_MAX) {
            (void)mprotect(memory, GUARD_SIZE, PROT_NONE);
        } else {
            (void)madvise(memory, GUARD_SIZE + STACK_SIZE, MADV_NOHUGEPAGE);
        }
        fiber = sim_alloc(sizeof *fiber);
        fiber->checked_stack = fiber->stack = memory + GUARD_SIZE;
        fiber->checked_size = STACK_SIZE;
    }
    fiber->run = run;
    return fiber;
}

void fiber_free(struct fiber *fiber)
{
    assert(fiber != current);
    if (fiber->state == FIBER_STARTED) {
        fiber->state = FIBER_REUSED;
        __asan_unpoison_memory_region(fiber->stack, STACK_SIZE);
    }
    fiber->next_free = free_fibers;
    free_fibers = fiber;
}

struct fiber *fiber_current(void)
{
    return current != &main_fiber ? current : nullptr;
}

static void finish_switch(void *sanitizer_state)
{
    __sanitizer_finish_switch_fiber(sanitizer_state, &previous->checked_stack,
                                    &previous->checked_size);
}

static void begin(void)
{
    (void)_setjmp(current->start);
    finish_switch(nullptr);
    current->state = FIBER_STARTED;
    current->run();
    assert(false);
}

static void jump(void)
{
    static void (*plain_longjmp)(jmp_buf target, int value);
    static ucontext_t context;

    if (plain_longjmp == nullptr) {
        void *symbol = dlsym(dlopen(LIBC_SO, RTLD_LAZY), "_longjmp");

        assert(symbol != nullptr);
        memcpy(&plain_longjmp, &symbol, sizeof symbol);
    }
    if (current->state != FIBER_NEW) {
        plain_longjmp(
            current->state == FIBER_REUSED ? current->start : current->now, 1);
    }
    (void)getcontext(&context);
    context.uc_stack.ss_sp = current->stack;
    context.uc_stack.ss_size = STACK_SIZE;
    makecontext(&context, begin, 0);
    (void)setcontext(&context);
}

void fiber_switch(struct fiber *to)
{
    void *sanitizer_state = nullptr;

    previous = current;
    current = to != nullptr ? to : &main_fiber;
    __sanitizer_start_switch_fiber(&sanitizer_state, current->checked_stack,
                                   current->checked_size);
    if (_setjmp(previous->now) == 0) {
        jump();
    }
    finish_switch(sanitizer_state);
}
