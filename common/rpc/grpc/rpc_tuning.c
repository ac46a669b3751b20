#include "common/rpc/grpc/rpc_tuning.h"

#include <dlfcn.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/clock.h"
#include "common/tls/certificate.h"

static bool has_found_abseil;
static atomic_bool was_time_read;

/* Replaces time(2) for the whole process. OpenSSL reads it to verify
 * certificates, and gRPC offers no way to give a handshake another time.
 * Otherwise a large step of the local clock would prevent new connections.
 * Gabion's own code does not rely on this. */
time_t time(time_t *timer)
{
    time_t now = (time_t)clock_real_s();

    atomic_store_explicit(&was_time_read, true, memory_order_relaxed);
    if (timer != nullptr) {
        *timer = now;
    }
    return now;
}

bool rpc_tuning_has_corrected_time(void)
{
    was_time_read = false;
    certificate_read_openssl_clock();
    return was_time_read;
}

/* Debian builds Abseil, which gRPC uses, with deadlock detection, at a tenth of
 * the CPU time of a small call. The switch is the C++ function
 * absl::SetMutexDeadlockDetectionMode(kIgnore). Its mangled name contains the
 * ABI namespace: debian3 on Debian 12, debian7 on Debian 13. Other builds of
 * Abseil are left as they are. */
static void disable_deadlock_detection(void)
{
    for (int abi = 3; abi <= 9; abi++) {
        char name[96];
        void *symbol;
        void (*set_mode)(int mode);

        (void)snprintf(name, sizeof name,
                       "_ZN4absl7debian%d29SetMutexDeadlockDetectionMode"
                       "ENS0_15OnDeadlockCycleE",
                       abi);
        symbol = dlsym(RTLD_DEFAULT, name);
        if (symbol != nullptr) {
            memcpy(&set_mode, &symbol, sizeof set_mode);
            set_mode(0);
            has_found_abseil = true;
            return;
        }
    }
}

bool rpc_tuning_has_found_abseil(void)
{
    return has_found_abseil;
}

/* gRPC's only way to disable TLS 1.2 is that version's cipher list, which it
 * reads once from the environment. A cipher that needs a pre-shared key cannot
 * be negotiated, so only TLS 1.3 remains. */
static void require_tls_13(void)
{
    static const char unusable[] = "PSK-AES256-GCM-SHA384";

    /* NOLINTNEXTLINE: no thread of ours reads the environment */
    (void)setenv("GRPC_SSL_CIPHER_SUITES", unusable, 1);
}

/* gRPC still resolves the name on which a server listens. Its default, c-ares,
 * ignores nsswitch.conf and waits for DNS even for names in /etc/hosts. */
static void use_system_resolver(void)
{
    /* NOLINTNEXTLINE: no thread of ours reads the environment */
    (void)setenv("GRPC_DNS_RESOLVER", "native", 1);
}

void rpc_tuning_apply(void)
{
    require_tls_13();
    use_system_resolver();
    disable_deadlock_detection();
}
