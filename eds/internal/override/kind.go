package override

import (
	"errors"
	"fmt"
)

// Kind says what an override applies to. It is derived from the Key.
type Kind int

// The kinds of overrides, and the fields of Override that each one uses.
const (
	OfEndpoint  Kind = iota // One endpoint of a service: State, Weight and Tags.
	OfList                  // A service's manual list: Mode and Endpoints.
	OfSettings              // A whole service: ServiceSettings.
	OfSplit                 // A traffic split between groups of a service's endpoints: Split.
	OfSelection             // Matching endpoints of all services: State, which must be Drain.
	OfRoute                 // A route: To.

	// The remaining kinds are internal records that are stored and replicated like overrides. They are written as
	// tombstones, so they are never active.

	OfCourse // A ramp was paused or continued: Control.
	OfBack   // A ramp was rolled back: Control.
	OfClaim  // The service that holds a contested route: To.
)

// Special values of Key.Endpoint, which select the corresponding Kind.
const (
	Settings = "settings"
	Split    = "split"
	Course   = "course"
	Back     = "back"
	Claim    = "claim"
)

// Kind returns the kind of the override with this key.
func (k Key) Kind() Kind {
	switch {
	case k.Route != "" && k.Endpoint == Claim:
		return OfClaim
	case k.Route != "":
		return OfRoute
	case k.Endpoint == "":
		return OfList
	case k.Service == "":
		return OfSelection
	case k.Endpoint == Settings:
		return OfSettings
	case k.Endpoint == Split:
		return OfSplit
	case k.Endpoint == Course:
		return OfCourse
	case k.Endpoint == Back:
		return OfBack
	default:
		return OfEndpoint
	}
}

// fieldGroups says which groups of an Override's fields are set. Each kind uses one group.
type fields struct{ host, list, settings, split, services bool }

func (o Override) fields() fields {
	return fields{
		host:     o.State != "" || o.Weight != 0 || len(o.Tags) > 0,
		list:     o.Mode != "" || len(o.Endpoints) > 0,
		settings: o.ServiceSettings != ServiceSettings{},
		split:    o.Split != nil,
		services: len(o.To) > 0,
	}
}

// check validates the fields that kind k uses, and that all other fields are empty.
func (k Kind) check(o Override) error {
	has, err := o.fields(), error(nil)
	switch k {
	case OfEndpoint:
		has.host, err = false, o.checkHost()
	case OfSelection:
		has.host, err = false, o.checkSelection()
	case OfList:
		has.list, err = false, o.checkList()
	case OfSettings:
		has.settings, err = false, o.ServiceSettings.check()
	case OfSplit:
		has.split, err = false, o.checkSplit()
	case OfRoute:
		has.services, err = false, o.checkRoute()
	default:
		return errors.New("it is never in force: only a tombstone can have this key")
	}
	switch {
	case has.host:
		return errors.New("state, load_balancing_weight and tags can be set for a host, not for a service as a whole, its list or a route")
	case has.list:
		return errors.New("mode and hosts can be set for a list alone")
	case has.settings:
		return fmt.Errorf("%s can be set for a service as a whole, not for a host, a list or a route", settingsBy("and"))
	case has.split:
		return errors.New("shares can be set for the split of a service alone")
	case has.services:
		return errors.New("services can be set for a route alone")
	}
	return err
}
