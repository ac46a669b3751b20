/* The child process that makes the system calls of fusefs/ops/sync_gate.h. To
 * the kernel it is an ordinary program: it does not have the FUSE device. */
#pragma once

/* The main function of GATE_NAME. */
[[noreturn]] void gate_process_run(void);
