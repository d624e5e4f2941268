package show

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/rollcall-fleet/rollcall/client"
)

// describeSettings returns a phrase for each service setting in o.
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

// writeSettingChanges writes a line for each service setting that the previewed change affects.
func settingChanges(w io.Writer, p client.Preview) error {
	return errors.Join(
		settingChange(w, "protocol", p.Protocol),
		settingChange(w, "lb_policy", p.Policy),
		settingChange(w, "near", p.Near),
		settingChange(w, "warmup", p.Warmup),
		settingChange(w, "aperture", p.Aperture),
	)
}

// writeSettingChange writes the new and the current value of a setting. It writes nothing if change is nil.
func settingChange(w io.Writer, name string, change *client.BeforeAfter[string]) error {
	if change == nil {
		return nil
	}
	_, err := fmt.Fprintf(w, "%s: %s, now %s\n", name, client.Printable(cmp.Or(change.After, "default")), client.Printable(cmp.Or(change.Before, "default")))
	return err
}

// overrideFromEvent returns the override that an event describes.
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
