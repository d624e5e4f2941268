package show

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/rollcall-fleet/rollcall/client"
)

// settings describes the settings of a service that an override has.
func settings(o client.Override) []string {
	said := []string{o.Protocol, o.Policy}
	if o.Near != "" {
		said = append(said, "near "+o.Near)
	}
	if o.Warmup != "" {
		said = append(said, "warmup "+o.Warmup)
	}
	if o.Aperture != "" {
		said = append(said, "aperture "+o.Aperture)
	}
	return filled(said)
}

// settingChanges writes how a write would change the settings of a service.
func settingChanges(w io.Writer, p client.Preview) error {
	return errors.Join(
		settingChange(w, "protocol", p.Protocol),
		settingChange(w, "lb_policy", p.Policy),
		settingChange(w, "near", p.Near),
		settingChange(w, "warmup", p.Warmup),
		settingChange(w, "aperture", p.Aperture),
	)
}

// settingChange writes how a setting changes; nil stands for one that does not.
func settingChange(w io.Writer, name string, change *client.BeforeAfter[string]) error {
	if change == nil {
		return nil
	}
	_, err := fmt.Fprintf(w, "%s: %s, now %s\n", name, client.Printable(cmp.Or(change.After, "default")), client.Printable(cmp.Or(change.Before, "default")))
	return err
}

// overrideOf returns the override that an event is about.
func overrideOf(c client.Changed) client.Override {
	return client.Override{
		Mode:     c.Mode,
		State:    client.State(c.State),
		Weight:   c.Weight,
		Protocol: c.Protocol,
		Policy:   c.Policy,
		Near:     c.Near,
		Warmup:   c.Warmup,
		Aperture: c.Aperture,
		Services: c.Services,
		Split:    c.Split,
		Actor:    c.Actor,
		Reason:   c.Reason,
		Until:    c.Until,
	}
}
