/* The status of a made-up cluster of any size, without servers. */
#pragma once

#include "common/memory/arena.h"
#include "ctl/status/status.h"

constexpr uint64_t SCENE_DISK_BYTES = 20000000000000;

/* A test changes these, and then calls scene_assess(). */
extern struct cluster_status scene;
extern struct arena scene_arena;

/* A healthy cluster with ec:4+2 and one shard of five replicas. Node `i + 1` is
 * on host `i % n_hosts`, and host `j` in zone `j % n_zones + 1`, if there are
 * zones. Lists have consecutive nodes, and the shard the last five. */
void scene_open(uint32_t n_nodes, uint32_t n_hosts, uint32_t n_zones);
void scene_close(void);

/* Give `n` nodes from index `first` on the class of `policy`, a placement of
 * their own, and objects with that policy. */
void scene_add_class(uint32_t policy, uint32_t first, uint32_t n);

void scene_take_down(uint32_t index);

void scene_assess(void);

enum scene_format {
    SCENE_TEXT,
    SCENE_VERBOSE,
    SCENE_JSON
};

/* Call scene_assess(), and return the output of `gabion status`. */
const char *scene_print(enum scene_format format);

#define CHECK_HAS(text, part)                                                \
    ck_assert_msg(strstr(text, part) != nullptr, "no '%s' in %.3000s", part, \
                  text)
#define CHECK_LACKS(text, part) \
    ck_assert_msg(strstr(text, part) == nullptr, "'%s' in %.3000s", part, text)
