package split

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
)

// FromJSON converts the JSON form of a split, which is used in the API, on the wire and on disk. The caller must still
// call Check.
func FromJSON(j client.Split) (*Split, error) {
	if j.Tag == "canary" { // The values of this tag are the keywords true and false.
		shares := make(map[string]float64, len(j.Shares))
		for value, share := range j.Shares {
			shares[strings.ToLower(value)] = share
		}
		if len(shares) < len(j.Shares) {
			return nil, errors.New("a value of canary is given twice")
		}
		j.Shares = shares
	}
	s := &Split{Tag: j.Tag, Overflow: j.Overflow}
	for _, value := range slices.Sorted(maps.Keys(j.Shares)) {
		s.Groups = append(s.Groups, Group{Value: value})
	}
	if j.Rest != nil {
		s.Groups = append(s.Groups, Group{Rest: true})
	}
	for i, g := range s.Groups {
		percent := j.Shares[g.Value]
		field := "shares." + g.Value
		if g.Rest {
			percent = *j.Rest
			field = "rest"
		}
		share, ok := FromPercent(percent)
		if !ok {
			return nil, fmt.Errorf("%.100s is %v: want 0 to 100, in percent with at most 3 decimals", field, percent)
		}
		s.Groups[i].Share = share
	}
	if len(j.Ramp)+len(j.AbortOn) == 0 && j.MaxErrors == nil {
		return s, nil
	}
	s.Ramp = &Ramp{AbortOn: slices.Clone(j.AbortOn), MaxErrors: DefaultMaxErrors, Steps: make([]Step, len(j.Ramp))}
	for i, condition := range j.AbortOn {
		s.Ramp.AbortOn[i] = strings.ToLower(condition)
	}
	if j.MaxErrors != nil {
		var ok bool
		if s.Ramp.MaxErrors, ok = FromPercent(*j.MaxErrors); !ok {
			return nil, fmt.Errorf("max_errors is %v: want 0 to 100, in percent with at most 3 decimals", *j.MaxErrors)
		}
	}
	for i, step := range j.Ramp {
		var ok bool
		if s.Ramp.Steps[i].Share, ok = FromPercent(step.Share); !ok {
			return nil, fmt.Errorf("ramp[%d].share is %v: want 0 to 100, in percent with at most 3 decimals",
				i, step.Share)
		}
		if step.For == "" {
			continue
		}
		d, err := userinput.Duration(step.For)
		if err != nil || d <= 0 {
			return nil, fmt.Errorf("ramp[%d].for is %.60q: want a duration such as 10m", i, step.For)
		}
		s.Ramp.Steps[i].For = d
	}
	return s, nil
}

// MarshalJSON implements json.Marshaler.
func (s *Split) MarshalJSON() ([]byte, error) { return json.Marshal(s.JSON()) }

// JSON converts s to its JSON form. It returns nil if s is nil.
func (s *Split) JSON() *client.Split {
	if s == nil {
		return nil
	}
	j := &client.Split{Tag: s.Tag, Shares: make(map[string]float64), Overflow: s.Overflow}
	for _, g := range s.Groups {
		if g.Rest {
			j.Rest = new(g.Share.Percent())
		} else {
			j.Shares[g.Value] = g.Share.Percent()
		}
	}
	if s.Ramp != nil {
		j.AbortOn = s.Ramp.AbortOn
		if s.Ramp.MaxErrors != DefaultMaxErrors {
			j.MaxErrors = new(s.Ramp.MaxErrors.Percent())
		}
		for _, step := range s.Ramp.Steps {
			duration := ""
			if step.For > 0 {
				duration = step.For.String()
			}
			j.Ramp = append(j.Ramp, client.Step{Share: step.Share.Percent(), For: duration})
		}
	}
	return j
}

// UnmarshalJSON implements json.Unmarshaler.
func (s *Split) UnmarshalJSON(b []byte) error {
	var j client.Split
	if err := json.Unmarshal(b, &j); err != nil {
		return err
	}
	read, err := FromJSON(j)
	if err == nil {
		*s = *read
	}
	return err
}
