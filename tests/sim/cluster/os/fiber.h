/* Stacks, and switching between them. */
#pragma once

struct fiber;

/* `run` begins at the first switch to the fiber, and must not return. */
struct fiber *fiber_new(void (*run)(void));

/* It may be in the middle of any call, but must not be the current one. */
void fiber_free(struct fiber *fiber);

/* NULL is the stack of main(). */
struct fiber *fiber_current(void);
void fiber_switch(struct fiber *to);
