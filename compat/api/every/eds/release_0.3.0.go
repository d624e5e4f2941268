package everyeds

import (
	"context"
	"github.com/rollcall-fleet/rollcall/eds"
	"io"
	"net/netip"
	"time"
)

// These uses cover the exports of release 0.3.0 that the other files of this package do not.

var _ func(ctx context.Context, w io.Writer, dataDir string) error = eds.Backup
var _ func(r io.Reader) bool = eds.IsBackup

func _(x *eds.Machines) { var v <-chan struct{} = x.Joined; x.Joined = v }
func _(x *eds.Machines) { var v netip.Addr = x.PublicIP; x.PublicIP = v }
func _(x *eds.Machines) { var v func(authority []byte) error = x.SaveAuthority; x.SaveAuthority = v }
func _(x *eds.Options)  { var v string = x.LBPolicy; x.LBPolicy = v }

var _ func(archive io.Reader, dataDir string, authority []byte) (eds.Restored, error) = eds.Restore
var _ eds.Restored

func _(x *eds.Restored) { var v time.Time = x.MadeAt; x.MadeAt = v }
func _(x *eds.Restored) { var v bool = x.HasCA; x.HasCA = v }
func _(x *eds.Restored) { var v bool = x.HasKeys; x.HasKeys = v }
func _(x *eds.Restored) { var v string = x.MovedTo; x.MovedTo = v }

var _ interface{ Check(flagPrefix string) error } = *new(eds.TLSFiles)
