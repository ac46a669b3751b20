/* Part of the image: it reports the puts into the ledger to trap.h. */
#include "tests/sim/cluster/mount/trap.h"
#include "tests/sim/cluster/os/replace.h"

#include "client/ledger/ledger.h"

REPLACE(ledger_put);
REPLACE(ledger_put_all);
typeof(ledger_put) real_put __asm__("__real_ledger_put");
typeof(ledger_put_all) real_put_all __asm__("__real_ledger_put_all");

void sim_ledger_put(struct ledger *ledger,
                    struct ledger_key key,
                    const ProtobufCMessage *message)
{
    traps_note_record();
    real_put(ledger, key, message);
}

void sim_ledger_put_all(struct ledger *ledger,
                        const struct ledger_record *records,
                        size_t n)
{
    traps_note_record();
    real_put_all(ledger, records, n);
}
