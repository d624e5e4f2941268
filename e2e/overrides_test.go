package e2e

import "time"

// prompt limits the delay of something that is due at a given time; it is far longer than necessary.
const prompt = 5 * time.Second
