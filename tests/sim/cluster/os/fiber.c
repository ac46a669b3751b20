/* swapcontext(3) makes a system call, so only the first switch to a fiber uses
 * a context, and the others _longjmp(3). Its fortified form refuses to jump to
 * another stack. */
#undef _FORTIFY_SOURCE

#include "tests/sim/cluster/os/fiber.h"

#include <assert.h>
#include <setjmp.h>
#include <sys/mman.h>
#include <ucontext.h>

#include "tests/sim/cluster/run/report.h"

#define STACK_SIZE ((size_t)1 << 20)
#define GUARD_SIZE ((size_t)1 << 17)

/* Each guard takes two of the 65,530 mappings that Linux allows by default. */
#define GUARDS_MAX 4096u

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
};

static struct fiber main_fiber = { .state = FIBER_STARTED };
static struct fiber *current = &main_fiber;
static struct fiber *free_fibers;
static unsigned n_fibers;

struct fiber *fiber_new(void (*run)(void))
{
    struct fiber *fiber = free_fibers;

    if (fiber != NULL) {
        free_fibers = fiber->next_free;
    } else {
        char *memory =
            mmap(NULL, GUARD_SIZE + STACK_SIZE, PROT_READ | PROT_WRITE,
                 MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

        assert(memory != MAP_FAILED);
        if (n_fibers++ < GUARDS_MAX) {
            (void)mprotect(memory, GUARD_SIZE, PROT_NONE);
        } else {
            (void)madvise(memory, GUARD_SIZE + STACK_SIZE, MADV_NOHUGEPAGE);
        }
        fiber = sim_alloc(sizeof *fiber);
        fiber->stack = memory + GUARD_SIZE;
    }
    fiber->run = run;
    return fiber;
}

void fiber_free(struct fiber *fiber)
{
    assert(fiber != current);
    if (fiber->state == FIBER_STARTED) {
        fiber->state = FIBER_REUSED;
    }
    fiber->next_free = free_fibers;
    free_fibers = fiber;
}

struct fiber *fiber_current(void)
{
    return current != &main_fiber ? current : NULL;
}

static void begin(void)
{
    (void)_setjmp(current->start);
    current->state = FIBER_STARTED;
    current->run();
    assert(false);
}

static void jump(void)
{
    static ucontext_t context;

    if (current->state != FIBER_NEW) {
        _longjmp(current->state == FIBER_REUSED ? current->start : current->now,
                 1);
    }
    (void)getcontext(&context);
    context.uc_stack.ss_sp = current->stack;
    context.uc_stack.ss_size = STACK_SIZE;
    makecontext(&context, begin, 0);
    (void)setcontext(&context);
}

void fiber_switch(struct fiber *to)
{
    struct fiber *previous = current;

    current = to != NULL ? to : &main_fiber;
    if (_setjmp(previous->now) == 0) {
        jump();
    }
}
