package consulapi

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile"
)

// maxBodyBytes limits the size of a request body.
const maxBodyBytes = 64 << 10

// serviceDefinition is the body of a request that registers a service.
type serviceDefinition struct {
	ID                string                   `json:"ID"`
	Name              string                   `json:"Name"`
	Address           string                   `json:"Address"`
	Port              int                      `json:"Port"`
	Tags              []string                 `json:"Tags"`
	Meta              map[string]string        `json:"Meta"`
	TaggedAddresses   map[string]taggedAddress `json:"TaggedAddresses"`
	EnableTagOverride bool                     `json:"EnableTagOverride"`
	Weights           *weights                 `json:"Weights"`
	Locality          *locality                `json:"Locality"`
	Check             *checkDefinition         `json:"Check"`
	Checks            []*checkDefinition       `json:"Checks"`
	// Ignored. A real Consul agent uses it for its later requests.
	Token string `json:"Token"`

	Other map[string]jsontext.Value `json:",unknown"`
}

// checkDefinition is a check in a registration request.
type checkDefinition struct {
	ID        string `json:"ID"`
	CheckID   string `json:"CheckID"`
	Name      string `json:"Name"`
	Notes     string `json:"Notes"`
	ServiceID string `json:"ServiceID"`

	Status                         string   `json:"Status"` // The initial status of a TTL check.
	TTL                            duration `json:"TTL"`
	Interval                       duration `json:"Interval"`
	Timeout                        duration `json:"Timeout"`
	HTTP                           string   `json:"HTTP"`
	Method                         string   `json:"Method"`
	TCP                            string   `json:"TCP"`
	DeregisterCriticalServiceAfter duration `json:"DeregisterCriticalServiceAfter"`

	// These fields are accepted but ignored. The registry has its own thresholds for consecutive results.
	Token                  string `json:"Token"`
	Shell                  string `json:"Shell"`
	TLSSkipVerify          bool   `json:"TLSSkipVerify"`
	SuccessBeforePassing   int    `json:"SuccessBeforePassing"`
	FailuresBeforeWarning  int    `json:"FailuresBeforeWarning"`
	FailuresBeforeCritical int    `json:"FailuresBeforeCritical"`
	OutputMaxSize          int    `json:"OutputMaxSize"`

	Other map[string]jsontext.Value `json:",unknown"`
}

// duration is a duration in a request, either a string such as "10s" or a number of nanoseconds.
type duration time.Duration

// UnmarshalJSON implements json.Unmarshaler.
func (d *duration) UnmarshalJSON(b []byte) error {
	if n, err := strconv.ParseInt(string(b), 10, 64); err == nil {
		*d = duration(n)
		return nil
	}
	text, err := jsontext.AppendUnquote(nil, b)
	if err != nil || len(text) == 0 {
		return err
	}
	parsed, err := time.ParseDuration(string(text))
	*d = duration(parsed)
	return err
}

// readBody decodes a JSON body as Consul does: it ignores the Content-Type, and ignores case and underscores in field
// names.
func readBody(r *http.Request, v any) error {
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxBodyBytes))
	if big, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return problem.Errorf(http.StatusRequestEntityTooLarge,
			"Request body too large, max allowed is %d bytes", big.Limit)
	}
	if err == nil {
		body, err = textfile.Decode(body) // The body may be a text file, sent with its original encoding.
	}
	if err == nil {
		err = json.Unmarshal(body, v, json.MatchCaseInsensitiveNames(true))
	}
	if err != nil {
		return problem.Errorf(http.StatusBadRequest, "Request decode failed: %v", err)
	}
	return nil
}

// firstUnsupported returns the name of the first unknown field that has a non-zero value, or "".
func firstUnsupported(other map[string]jsontext.Value) string {
	for _, name := range slices.Sorted(maps.Keys(other)) {
		if !slices.Contains([]string{`""`, "0", "false", "null", "{}", "[]"}, string(other[name])) {
			return name
		}
	}
	return ""
}

// invalid returns a 400 Bad Request error. Callers use Consul's wording where Consul has the same error.
func invalid(format string, args ...any) error {
	return problem.Errorf(http.StatusBadRequest, format, args...)
}

// toRecord validates d and converts it to the record of a new service.
func (d *serviceDefinition) toRecord() (r record, err error) {
	r.Service = service{
		ID:                cmp.Or(d.ID, d.Name),
		Service:           d.Name,
		Tags:              append([]string{}, d.Tags...),
		Meta:              d.Meta,
		Port:              d.Port,
		Address:           d.Address,
		TaggedAddresses:   d.TaggedAddresses,
		EnableTagOverride: d.EnableTagOverride,
		Weights:           weights{1, 1},
		Locality:          d.Locality,
	}
	if d.Weights != nil {
		r.Service.Weights = *d.Weights
	}
	if d.Meta == nil {
		r.Service.Meta = map[string]string{} // Clients expect an object, not null.
	}
	switch w := r.Service.Weights; {
	case d.Name == "":
		return r, invalid("Missing service name")
	case w.Passing < 1:
		return r, invalid("Invalid Weights: Passing must be greater than 0")
	case w.Warning < 0:
		return r, invalid("Invalid Weights: Warning must be greater or equal than 0")
	case d.Port < 1 || d.Port > 65535:
		return r, invalid("Validation failed: Port is %d: want 1 to 65535, to which requests can be sent", d.Port)
	case firstUnsupported(d.Other) != "":
		return r, invalid("Validation failed: %.60q is not supported: register the service without it",
			firstUnsupported(d.Other))
	}
	r.Checks, err = d.checks()
	return r, err
}

// checks returns the service's checks, with the default IDs and names that Consul would give them.
func (d *serviceDefinition) checks() (list []check, err error) {
	var defined []*checkDefinition
	for _, c := range append([]*checkDefinition{d.Check}, d.Checks...) {
		if c != nil && !c.isEmpty() {
			defined = append(defined, c)
		}
	}
	for i, c := range defined {
		id := "service:" + cmp.Or(d.ID, d.Name)
		if len(defined) > 1 {
			id += ":" + strconv.Itoa(i+1)
		}
		chk, err := c.toCheck(id, fmt.Sprintf("Service '%s' check", d.Name))
		if err != nil {
			return nil, err
		}
		list = append(list, chk)
	}
	return list, nil
}

func (c *checkDefinition) isEmpty() bool {
	return c.TTL == 0 && c.Interval == 0 && c.HTTP == "" && c.TCP == "" && len(c.Other) == 0
}

// toCheck validates c and converts it to its stored form. id and name are defaults.
func (c *checkDefinition) toCheck(id, name string) (check, error) {
	chk := check{
		ID:              cmp.Or(c.CheckID, c.ID, id),
		Name:            cmp.Or(c.Name, name),
		Notes:           c.Notes,
		Status:          cmp.Or(c.Status, critical),
		TTL:             time.Duration(c.TTL),
		Interval:        time.Duration(c.Interval),
		Timeout:         time.Duration(c.Timeout),
		DeregisterAfter: time.Duration(c.DeregisterCriticalServiceAfter),
	}
	var err error
	switch probed := c.HTTP != "" || c.TCP != ""; {
	case firstUnsupported(c.Other) != "":
		err = invalid("Invalid check: %.60q is not supported: use a check with a TTL, over HTTP or over TCP",
			firstUnsupported(c.Other))
	case !slices.Contains(statuses, chk.Status):
		err = invalid("Status for checks must 'passing', 'warning', 'critical'")
	case chk.TTL > 0 && chk.Interval > 0:
		err = invalid("Invalid check: Interval and TTL cannot both be specified")
	case probed && chk.Interval <= 0:
		err = invalid("Invalid check: Interval must be > 0 for Script, HTTP, or TCP checks")
	case !probed && chk.TTL <= 0:
		err = invalid("Invalid check: TTL must be > 0 for TTL checks")
	case c.HTTP != "":
		chk.Type = "http"
		chk.Path, chk.Port, err = parseCheckURL(c.HTTP, c.Method)
	case c.TCP != "":
		chk.Type = "tcp"
		chk.Port, err = portOf(c.TCP)
	default:
		chk.Type = "ttl"
	}
	return chk, err
}

// parseCheckURL returns the path and port of an HTTP check. The host is ignored, because checks only ever go to the
// endpoint's own address.
func parseCheckURL(text, method string) (path string, port uint16, err error) {
	u, err := url.Parse(text)
	switch {
	case err != nil:
		return "", 0, invalid("Invalid check: HTTP is no URL: %v", err)
	case u.Scheme != "http":
		return "", 0, invalid("Invalid check: HTTP is %.100q: want http://, or a check over TCP", text)
	case method != "" && !strings.EqualFold(method, http.MethodGet):
		return "", 0, invalid("Invalid check: Method is %.20q: want GET", method)
	case u.Port() == "":
		return u.RequestURI(), 80, nil
	}
	port, err = portOf(u.Host)
	return u.RequestURI(), port, err
}

func portOf(address string) (uint16, error) {
	_, text, err := net.SplitHostPort(address)
	if err != nil {
		return 0, invalid("Invalid check: %.100q has no port", address)
	}
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 {
		return 0, invalid("Invalid check: %.100q: want a port, 1 to 65535", address)
	}
	return uint16(port), nil
}
