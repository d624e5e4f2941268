package override

import (
	"errors"
	"fmt"
	"maps"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// A service's settings are one override for the users of a Store, but are stored and replicated as two records:
//
//	Key.Endpoint      Holds                                       A server of 0.4.0
//	SettingsKey       the settings that 0.4.0 knows, as fields    accepts it
//	extraSettingsKey  the extra settings, as a map by name        rejects it whole, and receives it after its upgrade
//
// One record would not do. An older server would either store it without the new fields and keep its stamp, so that
// anti-entropy could never repair it, or reject it and so miss a change of "internal". The map lets this release retain
// the settings of later ones.
//
// Each record is an ordinary last-writer-wins register with its own expiry and audit entries. Edits are split between
// the two (createSettings), and reads join them (lookup). A service that has never had an extra setting has no second
// record, not even a tombstone, so an older server sees nothing that it cannot read.

// extraSettingsKey is the Key.Endpoint of the record that holds a service's extra settings.
const extraSettingsKey = "extra-settings"

// The limits of Override.Extra, which leave room for later releases.
const (
	maxExtraSettings      = 100
	maxExtraSettingsBytes = 64 << 10
)

// RecordKeys returns the keys of the records that can hold the override with key k. The first is k itself.
func (k Key) RecordKeys() []Key {
	if k.Kind() == KindSettings {
		return []Key{k, k.extraKey()}
	}
	return []Key{k}
}

func (k Key) extraKey() Key { return Key{Service: k.Service, Endpoint: extraSettingsKey} }

// Visible returns the key of the override that the record with key k is part of.
func (k Key) Visible() Key {
	if k.isExtra() {
		k.Endpoint = SettingsKey
	}
	return k
}

func (k Key) isExtra() bool { return k.Kind() == KindSettings && k.Endpoint == extraSettingsKey }

// lookup returns the override with key k as users see it, given a function that returns single records. If both records
// of a service's settings are active, the actor, reason and expiry are those of the later one.
func lookup(get func(Key) record, k Key) record {
	base := get(k)
	if k.Kind() != KindSettings {
		return base
	}
	extra := get(k.extraKey())
	isExtraLater := extra.Stamp.Compare(base.Stamp) > 0
	joined := base
	switch {
	case extra.active && base.active:
		if isExtraLater {
			joined = extra
		}
		joined.ServiceSettings = base.ServiceSettings
		for _, setting := range extraSettings() {
			setting.Set(&joined.HTTPSettings, setting.Get(extra.HTTPSettings))
		}
		joined.Extra = extra.Extra
		joined.Stamp, joined.extraStamp = base.Stamp, extra.Stamp
	case extra.active, isExtraLater && !base.active:
		joined = extra
	default:
		return base
	}
	joined.Key, joined.ID = k, k.ID()
	return joined
}

// createSettings is like create, for the override that holds all settings of a service. For each of its two records:
//
//	The record would be   It is now        What is stored
//	a tombstone           active           the tombstone
//	a tombstone           not active       nothing
//	active                the same         a repetition, unless the other record ends and cannot name the actor
//	active                anything else    the record
//
// An unchanged record keeps its stamp, so a change of "internal" does not wait for an older server to accept the extra
// settings.
func (b *batch) createSettings(o Override) (Override, error) {
	base, extra := o.splitSettings()
	if extra.Revoked && !b.get(extra.Key).active {
		return b.create(o)
	}
	endsOne := b.endsActive(base) || b.endsActive(extra)
	for _, part := range []Override{base, extra} {
		switch prev := b.get(part.Key); {
		case part.Revoked && !prev.active:
		case !part.Revoked && prev.active && !endsOne && hasSameSettingsAndTerms(prev.Override, part):
			b.recordRepetition(prev, o.Actor)
		default:
			if _, err := b.create(part); err != nil {
				return Override{}, err
			}
		}
	}
	return lookup(b.get, o.Key).Override, nil
}

// endsActive reports whether o is a tombstone for a record that is active.
func (b *batch) endsActive(o Override) bool { return o.Revoked && b.get(o.Key).active }

func hasSameSettingsAndTerms(a, b Override) bool {
	hasSameSettings := a.ServiceSettings == b.ServiceSettings && maps.Equal(a.Extra, b.Extra)
	return hasSameSettings && a.Until.Equal(b.Until) && a.Reason == b.Reason && a.Owner == b.Owner
}

// splitSettings returns the two records for o. One that would have no settings is a tombstone.
func (o Override) splitSettings() (base, extra Override) {
	base, extra = o, o
	base.Extra = nil
	extra.Key = o.extraKey()
	extra.ServiceSettings = ServiceSettings{}
	for _, setting := range extraSettings() {
		setting.Set(&extra.HTTPSettings, setting.Get(o.HTTPSettings))
		setting.Set(&base.HTTPSettings, "")
	}
	return base.orTombstone(), extra.orTombstone()
}

func (o Override) orTombstone() Override {
	if o.HasEffect() {
		return o
	}
	return Override{Key: o.Key, Revoked: true, Owner: o.Owner, Actor: o.Actor, Reason: o.Reason}
}

func extraSettings() (list []fleet.HTTPSetting) {
	for _, setting := range fleet.AllHTTPSettings() {
		if setting.Extra {
			list = append(list, setting)
		}
	}
	return list
}

// withExtrasInMap prepares a record for the wire and the disk, where all extra settings are in Extra.
func (o Override) withExtrasInMap() Override {
	if !o.isExtra() {
		return o
	}
	all := make(map[string]string)
	maps.Copy(all, o.Extra)
	for _, setting := range extraSettings() {
		if value := setting.Get(o.HTTPSettings); value != "" {
			all[setting.Name] = value
		}
	}
	o.Extra, o.ServiceSettings = all, ServiceSettings{}
	return o
}

// withExtrasInFields is the inverse of withExtrasInMap. It fails if the record has settings that belong in the other
// one.
func (o Override) withExtrasInFields() (Override, error) {
	if !o.isExtra() {
		if _, extra := o.splitSettings(); !extra.Revoked && o.Kind() == KindSettings {
			return o, errors.New("it has extra settings, which belong in their own record")
		}
		return o, nil
	}
	if o.ServiceSettings != (ServiceSettings{}) {
		return o, errors.New("it has settings outside its map")
	}
	o.Extra = maps.Clone(o.Extra)
	for _, setting := range extraSettings() {
		setting.Set(&o.HTTPSettings, o.Extra[setting.Name])
		delete(o.Extra, setting.Name)
	}
	if len(o.Extra) == 0 {
		o.Extra = nil
	}
	return o, nil
}

// checkSettings validates a service's settings. Those of later releases are only limited in size.
func (o Override) checkSettings() error {
	if !o.usedFields().settings {
		return fmt.Errorf("nothing is set: want %s", joinSettingNames("or"))
	}
	if len(o.Extra) > maxExtraSettings || o.unknownSettingsBytes() > maxExtraSettingsBytes {
		return fmt.Errorf("the settings of later releases exceed the limit of %d, or of %d bytes",
			maxExtraSettings, maxExtraSettingsBytes)
	}
	return o.ServiceSettings.check()
}

func (o Override) unknownSettingsBytes() (n int) {
	for name, value := range o.Extra {
		n += len(name) + len(value)
	}
	return n
}
