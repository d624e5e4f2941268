package api

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// Field names in a declared state, in addition to those used by the requests for single overrides.
const (
	inServices = "services"
	inHosts    = "hosts"
	inRoutes   = "routes"
	inSplit    = "split"
	inSelector = "selector"
	inReason   = "reason"
	inUntil    = "until"
)

var (
	// The fields that each kind of object in a declared state may have.
	ofState    = []string{inServices, inRoutes, inHosts}
	ofService  = slices.Concat(override.SettingNames, []string{inSplit, string(override.Pin), string(override.Merge), inHosts, inReason, inUntil})
	ofHost     = []string{"state", "load_balancing_weight", "tags", inReason, inUntil}
	ofSplit    = []string{"tag", "shares", "rest", "overflow", "ramp", "abort_on", "max_errors", inReason, inUntil}
	ofList     = []string{inHosts, inReason, inUntil}
	ofRoute    = []string{"service", inServices, inReason, inUntil}
	ofSelected = []string{inSelector, "state", inReason, inUntil}
)

// stateReader parses a declared state, which is a JSON document that lists all the overrides that one owner wants. It
// reuses the decoders of the requests for single overrides, and collects every mistake rather than stopping at the
// first.
type stateReader struct {
	now      time.Time
	most     int // The store's limit on active overrides.
	wanted   []override.Override
	over     int // The number of overrides skipped because they have already expired.
	seen     map[override.Key]bool
	mistakes []client.Mistake
}

// readState parses and validates a declared state. It returns the overrides sorted by key, and the number that have
// already expired. A state with more than maxOverrides overrides fails with override.ErrFull.
func readState(body []byte, now time.Time, most int) (wanted []override.Override, over int, err error) {
	r := stateReader{now: override.Moment(now), most: most, seen: make(map[override.Key]bool)}
	if r.object("", body, ofState) != nil {
		r.parts(body)
	}
	if len(r.mistakes) > 0 {
		if len(r.mistakes) == maxMistakes {
			r.mistakes = append(r.mistakes, client.Mistake{Detail: fmt.Sprintf("reading ended after %d mistakes", maxMistakes)})
		}
		p := problemf(http.StatusBadRequest, "%s: %s", r.mistakes[0].Pointer, r.mistakes[0].Detail)
		p.Errors = r.mistakes
		return nil, 0, p
	}
	if len(r.wanted) > most {
		return nil, 0, fmt.Errorf("%w: a declared state has %d at most", override.ErrFull, most)
	}
	slices.SortFunc(r.wanted, func(a, b override.Override) int { return a.Compare(b.Key) })
	return r.wanted, r.over, nil
}

// readSections reads the top-level sections in document order, until shouldStop is true.
func (r *stateReader) parts(body []byte) {
	for part, v := range r.each("", body) {
		at := pointer("", part)
		switch part {
		case inServices:
			for name, v := range r.each(at, v) {
				r.service(pointer(at, name), name, v)
			}
		case inRoutes:
			for name, v := range r.each(at, v) {
				r.route(pointer(at, name), name, v)
			}
		case inHosts:
			r.selections(at, v)
		}
	}
}

func (r *stateReader) service(at jsontext.Pointer, name string, v jsontext.Value) {
	if err := fleet.CheckService(name); err != nil {
		r.wrong(at, err)
		return
	}
	fields := r.object(at, v, ofService)
	of := func(endpoint string) override.Override {
		return override.Override{Key: override.Key{Service: name, Endpoint: endpoint}}
	}
	for host, v := range r.each(pointer(at, inHosts), fields[inHosts]) {
		r.host(pointer(pointer(at, inHosts), host), of(host), v)
	}
	for _, mode := range []override.Mode{override.Pin, override.Merge} {
		if v := fields[string(mode)]; v != nil {
			r.list(pointer(at, string(mode)), of(""), mode, v)
		}
	}
	if v := fields[inSplit]; v != nil {
		r.split(pointer(at, inSplit), of(override.Split), v)
	}
	maps.DeleteFunc(fields, func(name string, _ jsontext.Value) bool {
		return !slices.Contains(override.SettingNames, name) && name != inReason && name != inUntil
	})
	if len(fields) > 0 {
		r.patched(at, of(override.Settings), fields)
	}
}

// readHost reads an endpoint's override. It accepts only addresses, because a file outlives the processes that UUIDs
// identify.
func (r *stateReader) host(at jsontext.Pointer, o override.Override, v jsontext.Value) {
	addr, err := netip.ParseAddrPort(o.Endpoint)
	if err != nil {
		r.wrong(at, fmt.Errorf("host %.100q is no ip:port: want one, since the id of a process is new at each start", o.Endpoint))
		return
	}
	o.Endpoint = addr.String()
	r.patched(at, o, r.object(at, v, ofHost))
}

// readAsPatch applies fields to o in the same way as a PATCH request, and adds the result.
func (r *stateReader) patched(at jsontext.Pointer, o override.Override, fields map[string]jsontext.Value) {
	if fields == nil {
		return
	}
	_, until := r.terms(at, fields)
	made, err := patch(fields).apply(o, o.Actor, r.now)
	if err == nil && made.Revoked {
		err = errors.New("nothing is set")
	}
	if err != nil {
		if about := fieldOf(at, fields, err); about != at || !r.mistaken(at) {
			r.wrong(about, err)
		}
		return
	}
	made.Until = until
	r.add(at, made)
}

// readReasonAndExpiry returns the values of the reason and until fields, and deletes until from fields.
func (r *stateReader) terms(at jsontext.Pointer, fields map[string]jsontext.Value) (reason string, until time.Time) {
	if v := fields[inReason]; v != nil {
		if err := field(v, inReason, "a string", &reason); err != nil {
			r.wrong(pointer(at, inReason), err)
			delete(fields, inReason)
		}
		reason = sanitize.Line(reason)
	}
	if v := fields[inUntil]; v != nil {
		var text string
		err := field(v, inUntil, "a string", &text)
		if err == nil && text != "" {
			if until, err = time.Parse(time.RFC3339, text); err != nil {
				err = fmt.Errorf("until is %.60q: want a time such as 2026-01-02T15:04:05Z", text)
			}
		}
		if err != nil {
			r.wrong(pointer(at, inUntil), err)
		}
	}
	delete(fields, inUntil)
	return reason, override.Moment(until)
}

// extractBody stores the reason and expiry from v in o, and re-encodes the other fields as a request body for one of
// the single-override decoders.
func (r *stateReader) rest(at jsontext.Pointer, o *override.Override, v jsontext.Value, names []string) (fields map[string]jsontext.Value, body []byte, ok bool) {
	before := len(r.mistakes)
	fields = r.object(at, v, names)
	o.Reason, o.Until = r.terms(at, fields)
	delete(fields, inReason)
	body, err := json.Marshal(fields)
	return fields, body, err == nil && len(r.mistakes) == before
}

func (r *stateReader) list(at jsontext.Pointer, o override.Override, mode override.Mode, v jsontext.Value) {
	fields, body, ok := r.rest(at, &o, v, ofList)
	if !ok {
		return
	}
	body, err := unfold(body)
	if err == nil {
		o.Endpoints, err = decodeHosts(body)
	}
	if err != nil {
		r.wrong(fieldOf(at, fields, err), err)
		return
	}
	o.Mode = mode
	r.add(at, o)
}

// expandHostShorthand rewrites each "ip:port" string in an endpoint list as the object that decodeHosts expects.
func unfold(body []byte) ([]byte, error) {
	var list struct {
		Hosts []jsontext.Value `json:"hosts"`
	}
	if err := json.Unmarshal(body, &list); err != nil {
		return nil, explain(err)
	}
	if list.Hosts == nil {
		return body, nil // decodeHosts reports the missing field.
	}
	for i, v := range list.Hosts {
		if v.Kind() != '"' {
			continue
		}
		var addr netip.AddrPort
		if err := json.Unmarshal(v, &addr); err != nil {
			return nil, fmt.Errorf("hosts[%d] is %.100s: want an ip:port", i, v)
		}
		list.Hosts[i] = fmt.Appendf(nil, `{"ip_address":%q,"port":%d}`, addr.Addr(), addr.Port())
	}
	return json.Marshal(list)
}

func (r *stateReader) split(at jsontext.Pointer, o override.Override, v jsontext.Value) {
	fields, body, ok := r.rest(at, &o, v, ofSplit)
	if !ok {
		return
	}
	var err error
	if o.Split, err = decodeSplit(body); err != nil {
		r.wrong(fieldOf(at, fields, err), err)
		return
	}
	r.add(at, o)
}

// readRoute reads a route, whose value is either a service name or an object.
func (r *stateReader) route(at jsontext.Pointer, name string, v jsontext.Value) {
	route, err := fleet.ParseRoute(name)
	if err != nil {
		r.wrong(at, err)
		return
	}
	if v.Kind() == '"' {
		v = jsontext.Value(`{"service":` + string(v) + `}`)
	}
	o := override.Override{Key: override.Key{Route: route.String()}}
	fields, body, ok := r.rest(at, &o, v, ofRoute)
	if !ok {
		return
	}
	if o.To, err = decodeTargets(body); err != nil {
		r.wrong(fieldOf(at, fields, err), err)
		return
	}
	r.add(at, o)
}

// readSelections reads the top-level hosts list, whose overrides apply to the endpoints of all services that match a
// selector.
func (r *stateReader) selections(at jsontext.Pointer, v jsontext.Value) {
	if v == nil || isNull(v) {
		return
	}
	var list []jsontext.Value
	if err := json.Unmarshal(v, &list); err != nil {
		r.wrong(at, errors.New("want a list of objects with selector and state"))
		return
	}
	for i, v := range list {
		if r.enough() {
			return
		}
		at := pointer(at, fmt.Sprint(i))
		fields := r.object(at, v, ofSelected)
		var s override.Selection
		var err error
		if v := fields[inSelector]; v != nil {
			err = field(v, inSelector, `an object such as {"zone": "eu-1a"}`, (*map[string]string)(&s))
		}
		if err == nil {
			err = s.Check()
		}
		if err != nil {
			if !r.mistaken(at) {
				r.wrong(at, err)
			}
			continue
		}
		delete(fields, inSelector)
		r.patched(at, override.Override{Key: s.Key()}, fields)
	}
}

// add validates o and adds it to the result, unless it has already expired.
func (r *stateReader) add(at jsontext.Pointer, o override.Override) {
	if !o.Until.IsZero() && !o.Until.After(r.now) {
		r.over++
		return
	}
	o.Since = r.now
	err := o.Check()
	if err == nil && r.seen[o.Key] {
		err = fmt.Errorf("the %s is given twice", o.Name())
	}
	if err != nil {
		r.wrong(at, err)
		return
	}
	r.seen[o.Key] = true
	r.wanted = append(r.wanted, o)
}
