/* Checks of the memory that the processes allocate: nothing is written beyond
 * a block, and a process that ends cleanly has lost none. A build with
 * AddressSanitizer leaves the heap to that. */
#pragma once

#include <sys/queue.h>

struct process;

/* The blocks of one process. All zeros is an empty list. */
LIST_HEAD(heap, heap_tag);

/* Fail the run if the process has a block to which its global variables do not
 * lead. No thread of it may use any block afterwards. */
void heap_check_leaks(struct process *process);
