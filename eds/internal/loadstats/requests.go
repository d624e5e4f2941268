package loadstats

import "encoding/json"

// Requests counts completed requests, and how many of them failed. Its JSON form, which EDS servers exchange, is [done,
// failed].
type Requests struct{ Done, Failed uint64 }

// Plus returns the sum of r and o.
func (r Requests) Plus(o Requests) Requests { return Requests{r.Done + o.Done, r.Failed + o.Failed} }

// Minus returns the increase from o, an earlier count, to r.
func (r Requests) Minus(o Requests) Requests { return Requests{r.Done - o.Done, r.Failed - o.Failed} }

// MinRequests is the smallest sample that says anything about a service, even if every request fails.
const MinRequests = 50

// FailsAtLeast reports whether at least the given fraction of the requests failed. It is false if share is 0 or the
// sample is too small.
func (r Requests) FailsAtLeast(share float64) bool {
	return share > 0 && r.Done >= MinRequests && float64(r.Failed) >= share*float64(r.Done)
}

// MarshalJSON implements json.Marshaler.
func (r Requests) MarshalJSON() ([]byte, error) { return json.Marshal([2]uint64{r.Done, r.Failed}) }

// UnmarshalJSON implements json.Unmarshaler.
func (r *Requests) UnmarshalJSON(b []byte) error {
	var n [2]uint64
	err := json.Unmarshal(b, &n)
	*r = Requests{n[0], n[1]}
	return err
}
