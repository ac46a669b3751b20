/* Whether the machine has idle processor time. Thread-safe. */
#pragma once

/* Whether less than half a processor was idle during the latest period of at
 * least 100 ms. False if /proc/uptime cannot be read. Most calls cost only a
 * look at the clock. */
bool cpu_load_is_saturated(void);
