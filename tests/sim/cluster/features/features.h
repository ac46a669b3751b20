/* Checked workloads for the features that the model leaves out. Call
 * each function right after its counterpart in workload/work.h. */
#pragma once

#include <stdint.h>

struct mount;

/* All their files are below this directory, which others leave alone. So they
 * do with the snapshots of it and its subdirectories. */
#define FEATURES_DIRECTORY "/features"

void features_prepare(void);
void features_start(int64_t end_ns);
void features_finish(void);
void features_verify(struct mount *mount);

/* Remove the directory, with its rules, snapshots and trash. */
void features_remove(struct mount *mount);
