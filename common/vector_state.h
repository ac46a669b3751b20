/* ISA-L 2.30 returns with the upper halves of the vector registers in use. On
 * x86 every SSE instruction after that is up to four times as slow, until they
 * are cleared. Call leave_vector_code() after its functions. */
#pragma once

#if defined(__x86_64__)
__attribute__((target("avx"))) static inline void clear_upper_halves(void)
{
    __builtin_ia32_vzeroupper();
}

static inline void leave_vector_code(void)
{
    if (__builtin_cpu_supports("avx")) {
        clear_upper_halves();
    }
}
#else
static inline void leave_vector_code(void)
{
}
#endif
