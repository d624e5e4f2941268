package everyenvoy

import (
	"github.com/rollcall-fleet/rollcall/envoy"
)

// These uses cover the exports of release 0.6.0 that the other files of this package do not.

func _(x *envoy.HTTPS)   { var v string = x.ErrorPage; x.ErrorPage = v }
func _(x *envoy.Options) { var v string = x.ProcessID; x.ProcessID = v }
func _(x *envoy.Options) { var v bool = x.KeepForwardedProto; x.KeepForwardedProto = v }
func _(x *envoy.Options) { var v bool = x.AccessLogJSON; x.AccessLogJSON = v }
func _(x *envoy.Options) { var v bool = x.FailureLog; x.FailureLog = v }
func _(x *envoy.Options) { var v bool = x.ErrorHeaders; x.ErrorHeaders = v }
