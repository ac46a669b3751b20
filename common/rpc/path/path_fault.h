/* What can be wrong with the network path from a caller to a node. */
#pragma once

/* The numbers are sent in LinkFault.kind. */
enum path_fault {
    PATH_SOUND = 0,
    PATH_CUT = 1,       /* no connection: the node may also be down */
    PATH_LOSS = 2,      /* some packets are lost, in either direction */
    PATH_LARGE_OUT = 3, /* full-sized packets to the node are lost */
    PATH_LARGE_IN = 4,  /* full-sized packets from the node are lost */
    PATH_DAMAGE =
        5, /* messages fail their integrity checks; changes no route */
    PATH_N_FAULTS
};

/* The name in logs, metrics and JSON, such as "packet_loss". Static. */
const char *path_fault_name(enum path_fault fault);
