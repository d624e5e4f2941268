package show

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// describeSettings returns a phrase for each service setting in o.
func describeSettings(o client.Override) []string {
	text := []string{o.Protocol, o.Policy}
	if o.Near != "" {
		text = append(text, "near "+o.Near)
	}
	if o.Warmup != "" {
		text = append(text, "warmup "+o.Warmup)
	}
	if o.Aperture != "" {
		text = append(text, "aperture "+o.Aperture)
	}
	return nonEmpty(append(text, describeHTTPSettings(o.HTTPSettings)...))
}

// writeSettingChanges writes a line for each service setting that the previewed change affects.
func writeSettingChanges(w io.Writer, p client.Preview, tense Tense) error {
	verb := tense.choose("would change", "changed")
	err := errors.Join(
		writeSettingChange(w, "protocol", verb, p.Protocol),
		writeSettingChange(w, "lb_policy", verb, p.Policy),
		writeSettingChange(w, "near", verb, p.Near),
		writeSettingChange(w, "warmup", verb, p.Warmup),
		writeSettingChange(w, "aperture", verb, p.Aperture),
	)
	for _, setting := range fleet.AllHTTPSettings() {
		change, isChanged := p.HTTPSettings[setting.Name]
		switch {
		case !isChanged:
		case setting.Kind == fleet.SettingHeaders:
			err = errors.Join(err, writeHeaderChanges(w, setting.Name+": "+verb, change.Before, change.After))
		case setting.Kind == fleet.SettingLogin && len(accessChanges(change.Before, change.After)) > 0:
			err = errors.Join(err, writeAccessChanges(w, "login: "+verb, change.Before, change.After))
		default:
			// These are the effective values, so an empty one is the default whether or not an operator has set it.
			change.Before, change.After = cmp.Or(change.Before, setting.Default()), cmp.Or(change.After, setting.Default())
			change.Before, change.After = fleet.DescribeLogin(change.Before), fleet.DescribeLogin(change.After)
			err = errors.Join(err, writeSettingChange(w, setting.Name, verb, &change))
		}
	}
	return err
}

// writeSettingChange writes the old and the new value of a setting. It writes nothing if change is nil.
func writeSettingChange(w io.Writer, name, verb string, change *client.BeforeAfter[string]) error {
	if change == nil {
		return nil
	}
	_, err := fmt.Fprintf(w, "%s: %s from %s to %s\n", name, verb,
		client.Printable(cmp.Or(change.Before, "default")), client.Printable(cmp.Or(change.After, "default")))
	return err
}

// overrideFromEvent returns the override that an event describes.
func overrideFromEvent(c client.Changed) client.Override {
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

		HTTPSettings: c.HTTPSettings,
	}
}
