/* The parts of episodes that run in a gateway, on client/api/fs_whole.h. */
#pragma once

#include "tests/sim/cluster/features/episode.h"

/* These take the episode. */
gateway_job objects_assemble; /* leaves the annotated file "whole" */
gateway_job objects_spread;   /* leaves directories in all shards */
gateway_job objects_retain; /* leaves "locked/file", with a hold and a period */
gateway_job objects_release; /* ends that hold */
gateway_job objects_unpin;   /* ends the pin of "locked" */
gateway_job objects_charge;  /* one byte in the directory "limited" */

/* A number that gateways raise, each time on condition that it is unchanged. */
struct counter {
    struct episode *episode; /* borrowed */
    bool is_annotation;      /* of the directory; or else the size of a file */
    bool takes_mutex;
    unsigned n_tried; /* without those that were refused */
    unsigned n_done;
};

/* Check the counter, and try once to raise it. */
gateway_job objects_count;
