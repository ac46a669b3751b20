/* Writing an object for which redundancy matters more than time. */
#pragma once

struct object_writer;

/* Give slow nodes their blocks, and as much time as other nodes, until one
 * block has failed. Call this before the first put. */
void object_writer_be_patient(struct object_writer *writer);
