#include "tests/sim/raft/raft_plants.h"

unsigned raft_plants;
