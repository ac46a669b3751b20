/* Narrow codes (design/narrow-codes.md). */
#pragma once

/* Wait until status shows no narrow data, and no extent refers to any. */
void narrow_await_conversion(void);

/* While one node too few for their policy is up, writes must succeed, and
 * status must show their data. That data must be readable before and after its
 * conversion. No other fault may be active. */
void narrow_check(void);
