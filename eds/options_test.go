package eds

import (
	"net/netip"
	"strings"
	"testing"
	"time"
)

func TestDebugPortRequiresALoopbackAddress(t *testing.T) {
	for addr, ok := range map[string]bool{"127.0.0.1:6060": true, "[::1]:6060": true, "0.0.0.0:6060": false, "10.0.0.1:6060": false, "[::]:6060": false} {
		opts := DefaultOptions()
		opts.DataDir, opts.Debug = t.TempDir(), netip.MustParseAddrPort(addr)
		if err := opts.Check(); (err == nil) != ok {
			t.Errorf("%s: Check returned %v, want an error unless the address is loopback", addr, err)
		}
	}
}

func TestRunReportsAnInvalidOptionByItsFieldName(t *testing.T) {
	for field, set := range map[string]func(*Options){
		"DataDir":       func(o *Options) { o.DataDir = "" },
		"Guard":         func(o *Options) { o.Guard = 1.5 },
		"ProbeInterval": func(o *Options) { o.ProbeInterval = time.Hour },
		"Near":          func(o *Options) { o.Near = "galaxy" },
		"Traces":        func(o *Options) { o.Traces = "localhost:4318" },
		"Collector":     func(o *Options) { o.Collector.URL = "localhost:4318" },
	} {
		opts := DefaultOptions()
		opts.DataDir = t.TempDir()
		set(&opts)
		if err := Run(t.Context(), opts); err == nil || !strings.HasPrefix(err.Error(), "option "+field+" is ") || strings.Contains(err.Error(), "--") {
			t.Errorf("%s: Run returned %v, want an error with the field's name and no flag", field, err)
		}
	}
}

func TestApplyingDefaultsKeepsOptionsThatAreAlreadySet(t *testing.T) {
	d := DefaultOptions()
	if again := d.withDefaults(); again.HTTP != d.HTTP || again.Guard != d.Guard || again.Access.Rate != d.Access.Rate || again.Trust.MaxServices != d.Trust.MaxServices {
		t.Errorf("applying the defaults twice gives %+v, want %+v", again, d)
	}
	if o := (Options{Guard: -1, Access: Access{Rate: -1}}).withDefaults(); o.Guard != -1 || o.Access.Rate != -1 {
		t.Errorf("Guard is %v and Rate is %v, want both to stay -1", o.Guard, o.Access.Rate)
	}
}
