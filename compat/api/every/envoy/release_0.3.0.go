package everyenvoy

import (
	"github.com/rollcall-fleet/rollcall/envoy"
	"net/netip"
	"time"
)

// These uses cover the exports of release 0.3.0 that the other files of this package do not.

func _(x *envoy.Certificate) { var v []string = x.OtherNames; x.OtherNames = v }
func _(x *envoy.Certificate) { var v *envoy.Certificate = x.Alternative; x.Alternative = v }

const _ time.Duration = envoy.DefaultEndpointConnectTimeout

func _(x *envoy.Options)    { var v string = x.HostName; x.HostName = v }
func _(x *envoy.Options)    { var v []envoy.TCPListener = x.TCP; x.TCP = v }
func _(x *envoy.Options)    { var v bool = x.ProxyProtocol; x.ProxyProtocol = v }
func _(x *envoy.Options)    { var v []netip.Prefix = x.TrustedProxies; x.TrustedProxies = v }
func _(x *envoy.Options)    { var v bool = x.GRPCWeb; x.GRPCWeb = v }
func _(x *envoy.RunOptions) { var v time.Duration = x.DrainTimeout; x.DrainTimeout = v }
func _(x *envoy.RunOptions) { var v <-chan struct{} = x.SkipDrain; x.SkipDrain = v }

var _ envoy.TCPListener

func _(x *envoy.TCPListener) { var v netip.AddrPort = x.Address; x.Address = v }
func _(x *envoy.TCPListener) { var v string = x.Service; x.Service = v }
