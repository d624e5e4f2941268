package everyenvoy

import (
	"github.com/rollcall-fleet/rollcall/envoy"
	"net/netip"
	"time"
)

// These uses cover the exports of release 0.2.0 that the other files of this package do not.

var _ envoy.Certificate

func _(x *envoy.Certificate) { var v []string = x.Names; x.Names = v }
func _(x *envoy.Certificate) { var v string = x.Chain; x.Chain = v }
func _(x *envoy.Certificate) { var v string = x.Key; x.Key = v }
func _(x *envoy.Certificate) { var v string = x.Followed; x.Followed = v }

var _ func(path string, chain []byte, key string) ([]byte, error) = envoy.CertificateFile

const _ = envoy.DefaultChallenges

var _ envoy.Followed

func _(x *envoy.Followed) { var v string = x.Servers; x.Servers = v }
func _(x *envoy.Followed) { var v string = x.Certificate; x.Certificate = v }
func _(x *envoy.Followed) { var v string = x.CA; x.CA = v }
func _(x *envoy.Followed) { var v string = x.Listeners; x.Listeners = v }

var _ envoy.HTTPS

func _(x *envoy.HTTPS) { var v []envoy.Certificate = x.Certificates; x.Certificates = v }
func _(x *envoy.HTTPS) { var v netip.AddrPort = x.Redirect; x.Redirect = v }
func _(x *envoy.HTTPS) { var v netip.AddrPort = x.Challenges; x.Challenges = v }
func _(x *envoy.HTTPS) { var v bool = x.ProxyProtocol; x.ProxyProtocol = v }
func _(x *envoy.HTTPS) { var v time.Duration = x.HSTS; x.HSTS = v }
func _(x *envoy.HTTPS) { var v bool = x.GRPCWeb; x.GRPCWeb = v }

var _ func(o envoy.Options) ([]byte, error) = envoy.Listeners

func _(x *envoy.Options) { var v bool = x.LeanEndpoints; x.LeanEndpoints = v }
func _(x *envoy.Options) { var v envoy.Followed = x.Followed; x.Followed = v }
func _(x *envoy.Options) { var v *envoy.HTTPS = x.HTTPS; x.HTTPS = v }
