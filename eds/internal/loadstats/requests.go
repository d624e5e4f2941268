package loadstats

import "encoding/json"

// Requests counts requests that ended, and those of them that failed. EDS servers tell each other [done, failed].
type Requests struct{ Done, Failed uint64 }

// Plus returns the sum of both.
func (r Requests) Plus(o Requests) Requests { return Requests{r.Done + o.Done, r.Failed + o.Failed} }

// Minus returns what r has beyond o, which was counted before.
func (r Requests) Minus(o Requests) Requests { return Requests{r.Done - o.Done, r.Failed - o.Failed} }

// few requests say nothing about a service, even if all of them fail.
const few = 50

// Fail reports whether this share of r failed, or more. With 0 it never does.
func (r Requests) Fail(share float64) bool {
	return share > 0 && r.Done >= few && float64(r.Failed) >= share*float64(r.Done)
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
