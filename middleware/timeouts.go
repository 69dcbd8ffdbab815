package middleware

import "time"

// Tests of weir proxy replace this file; see guide.BuildPatient.

// timeout of a check, which may borrow from another region, and that takes up to
// 300 ms. With a shorter one, the node would overdraw or deny before the deadline. A stream
// sends no deadline, so there they would time out and pass uncounted.
const timeout = 400 * time.Millisecond

// connectTimeout leaves time to try another node within one check.
const connectTimeout = 100 * time.Millisecond

// correctionTimeout allows for several round trips between regions.
const correctionTimeout = 3 * time.Second
