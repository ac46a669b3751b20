#include "common/object/write_quorum.h"

#include "common/object/object_writer.h"

void write_quorum_waive(struct objio *objio, bool is_waived)
{
    objio->is_waived = is_waived;
}

bool write_quorum_is_waived(const struct objio *objio)
{
    return objio->is_waived;
}

uint32_t write_quorum_get(const struct object_writer *writer)
{
    return writer->is_waived || writer->objio->is_waived
               ? writer->policy.k
               : writer->policy.min_write;
}

void write_quorum_note(struct object_writer *writer, uint32_t n_blocks)
{
    if (n_blocks < writer->policy.min_write) {
        writer->is_waived = true;
    }
}
