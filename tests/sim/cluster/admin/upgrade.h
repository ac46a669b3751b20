/* Some seeds form their cluster at the level of the last release, and upgrade
 * it under faults. All programs are today's: a node only reports the older
 * level as its highest, until it is upgraded. */
#pragma once

#include <stdint.h>

/* The highest level that the nodes report now. */
uint32_t upgrade_supported_level(void);

/* Call these in order: before the nodes start, once the faults have begun, when
 * they end, and after the recovery, when all shards must migrate. */
void upgrade_choose(void);
void upgrade_start(void);
void upgrade_count(void);
void upgrade_await(void);
