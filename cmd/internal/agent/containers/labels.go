package containers

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
	"github.com/rollcall-fleet/rollcall/internal/util/spelling"
)

// labelPrefix starts every label that rollcall reads. It is followed by a field of the container's main service:
//
//	rollcall.service=shop  rollcall.port=8080  rollcall.tag.version=2
//
// A section name before the field defines an additional service. Such a service must have a port label, and inherits no
// fields from the main service:
//
//	rollcall.admin.port=9090  rollcall.admin.health=/healthz  rollcall.admin.service=another-name-than-admin
const prefix = "rollcall."

// labelFields lists the fields that labels can set for a service.
var fields = []string{"service", "port", "health", "network", "weight", "zone", "region", "canary", "route", "protocol", "tag.NAME"}

// composeServiceLabels are the labels in which Compose stores its own name for a service.
var composes = []string{"com.docker.compose.service", "io.podman.compose.service"}

// groupLabels groups the rollcall labels by section and then by field. The main service has the section "".
func group(labels map[string]string) map[string]map[string]string {
	services := make(map[string]map[string]string)
	for label, value := range labels {
		field, ok := strings.CutPrefix(label, prefix)
		if !ok {
			continue
		}
		word, rest, _ := strings.Cut(field, ".")
		if rest == "" || word == "tag" {
			word, rest = "", field
		}
		if services[word] == nil {
			services[word] = make(map[string]string)
		}
		services[word][rest], _ = userinput.Unquote(value) // docker run --label-file does not strip quotes.
	}
	return services
}

// hasRollcallLabel reports whether any label starts with labelPrefix.
func asks(labels map[string]string) bool {
	for label := range labels {
		if strings.HasPrefix(label, prefix) {
			return true
		}
	}
	return false
}

// serviceSpec holds the parsed labels of one service.
type wish struct {
	fleet.Member
	health  string
	port    uint16 // Container port. Zero selects the container's only port.
	network string
}

// endpointsFromLabels returns the endpoints that a running container's labels describe, and the services that cannot be
// registered. It is a pure function.
func endpoints(c *container, m machine) (served []Endpoint, refused []Refusal) {
	services := group(c.Config.Labels)
	for _, word := range slices.Sorted(maps.Keys(services)) {
		w, err := read(c, word, services[word])
		var e Endpoint
		if err == nil {
			e, err = w.endpoint(c, m)
		}
		if err != nil {
			refused = append(refused, Refusal{Container: c.name(), Service: w.Service, Reason: strings.ReplaceAll(err.Error(), "\n", "; ")})
			continue
		}
		served = append(served, e)
	}
	return served, refused
}

// parseServiceLabels parses the labels of one section. The error joins all problems that were found.
func read(c *container, word string, labels map[string]string) (wish, error) {
	w := wish{Member: fleet.Member{
		Version: fleet.FormatVersion, Role: fleet.RoleUpstream, Service: word, Endpoint: fleet.Endpoint{Weight: fleet.DefaultWeight, Health: fleet.Healthy},
	}}
	var errs []error
	for _, field := range slices.Sorted(maps.Keys(labels)) {
		if err := w.set(field, labels[field]); errors.Is(err, errUnknown) {
			errs = append(errs, unknown(word, field))
		} else if err != nil {
			errs = append(errs, fmt.Errorf("label %s: %w", label(word, field), err))
		}
	}
	_, named := labels["service"]
	switch {
	case word != "" && w.port == 0 && len(errs) == 0:
		errs = append(errs, fmt.Errorf("label %s is missing, which makes %q a further service of the container", label(word, "port"), word))
	case word == "" && !named && len(errs) == 0:
		errs = append(errs, errors.New("label rollcall.service is missing, which names the service"))
	case named && w.Service == "":
		for _, label := range composes {
			w.Service = c.Config.Labels[label]
			if w.Service != "" {
				return w, errors.Join(errs...)
			}
		}
		errs = append(errs, fmt.Errorf("label %s is empty, and Compose has not named the service: give it a name", label(word, "service")))
	}
	return w, errors.Join(errs...)
}

func label(word, field string) string {
	if word == "" {
		return prefix + field
	}
	return prefix + word + "." + field
}

var errUnknown = errors.New("unknown")

// unknownLabelError returns the error for an unknown label, with a suggestion if it looks like a typo.
func unknown(word, field string) error {
	is := label(word, field)
	var known []string
	if word != "" { // The section may be a misspelling of "tag", such as "tags".
		known = append(known, "tag."+field)
	}
	for _, f := range fields {
		known = append(known, f, strings.TrimPrefix(label(word, f), prefix))
	}
	if meant := spelling.Nearest(strings.TrimPrefix(is, prefix), known); meant != "" {
		return fmt.Errorf("label %s is unknown: did you mean %s?", is, prefix+meant)
	}
	return fmt.Errorf("label %s is unknown: want %s and one of %s", is, prefix, strings.Join(fields, ", "))
}

// set parses one label.
func (w *wish) set(field, value string) (err error) {
	if name, ok := strings.CutPrefix(field, "tag."); ok {
		if w.Endpoint.Tags == nil {
			w.Endpoint.Tags = make(map[string]string)
		}
		w.Endpoint.Tags[name] = value
		return nil
	}
	switch field {
	case "service":
		w.Service = value
	case "port":
		w.port, err = readPort(value)
	case "health":
		w.health = value
		if !strings.HasPrefix(value, "/") && !slices.Contains([]string{HealthTCP, HealthGRPC, HealthNone}, value) {
			err = fmt.Errorf("%.60q is no health check: want a path such as /healthz, tcp, grpc or none", value)
		}
	case "network":
		w.network = value
	case "weight":
		w.Endpoint.Weight, err = readWeight(value)
	case "zone":
		w.Endpoint.Locality.Zone = value
	case "region":
		w.Endpoint.Locality.Region = value
	case "canary":
		w.Endpoint.Canary = value == "true"
		if value != "true" && value != "false" {
			err = fmt.Errorf("%.60q: want true or false", value)
		}
	case "route":
		for _, text := range userinput.List(value) {
			route, err := fleet.ParseRoute(text)
			if err != nil {
				return err
			}
			w.Routes = append(w.Routes, route)
		}
	case "protocol":
		// The flags call the default protocol http1, but it is announced as "".
		w.Protocol = strings.TrimPrefix(value, "http1")
		err = fleet.CheckProtocol(w.Protocol)
	default:
		err = errUnknown
	}
	return err
}

func readPort(text string) (uint16, error) {
	port, err := strconv.ParseUint(text, 10, 16)
	if err != nil || port == 0 {
		return 0, fmt.Errorf("%.60q is no port: want the one at which the program listens in the container, 1 to 65535", text)
	}
	return uint16(port), nil
}

func readWeight(text string) (uint32, error) {
	weight, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return 0, fmt.Errorf("%.60q is no weight: want 1 to %d", text, fleet.MaxWeight)
	}
	return uint32(weight), fleet.CheckWeight(uint32(weight))
}

// endpoint resolves the service's address and health check.
func (w wish) endpoint(c *container, m machine) (Endpoint, error) {
	e := Endpoint{Member: w.Member, Instance: c.instance(), Container: c.name(), Process: c.State.Pid, Health: w.health}
	if e.Health == "" {
		e.Health = HealthTCP
		if c.checked() {
			e.Health = HealthImage
		}
	}
	// EDS servers cannot run gRPC checks or the image's HEALTHCHECK, so for those they only check that the port accepts
	// connections.
	e.Member.Probe = fleet.Probe{Kind: fleet.ProbeTCP, OnBehalf: true}
	switch {
	case e.Health == HealthNone:
		e.Member.Probe.Kind = fleet.ProbeNone
	case strings.HasPrefix(e.Health, "/"):
		e.Member.Probe.Kind, e.Member.Probe.Path = fleet.ProbeHTTP, e.Health
	}
	var err error
	if e.Member.Endpoint.Addr, e.Inner, err = m.place(c, w.port, w.network); err != nil {
		return e, err
	}
	e.Why = c.unready(e.Health)
	e.Ready = e.Why == ""
	announced := e.Member
	// Any time will do, because this only tests that the metadata can be encoded.
	announced.Started = time.Unix(1, 0)
	_, err = fleet.Encode(announced)
	return e, err
}
