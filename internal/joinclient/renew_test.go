package joinclient_test

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/joinclient/jointest"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
)

// joinedTo returns the folder of a machine that has joined at s.
func joinedTo(t *testing.T, s *jointest.Server) joinclient.Dir {
	t.Helper()
	f := newDir(t)
	if _, err := f.Join(t.Context(), joinclient.Options{Server: s.Addr, Token: s.CA.Token()}); err != nil {
		t.Fatal(err)
	}
	return f
}

// keys returns the gossip keys in a folder.
func keys(t *testing.T, f joinclient.Dir) (keys []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(string(f), "gossip.key"))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "#") {
			keys = append(keys, strings.TrimSpace(line))
		}
	}
	return keys
}

func TestNewerGossipKeysReplaceOlderOnes(t *testing.T) {
	one, two, three := jointest.Key(1), jointest.Key(2), jointest.Key(3)
	for name, tt := range map[string]struct {
		since int64
		keys  []string
		want  []string
	}{
		"a new key":                         {6, []string{one, two, three}, []string{one, two, three}},
		"another order":                     {5, []string{two, one}, []string{two, one}},
		"an old one was removed":            {5, []string{two}, []string{two}},
		"a server that has missed a change": {4, []string{one}, []string{one, two}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newServer(t)
			f := joinedTo(t, s)
			s.Set(func(a *joinclient.Response) { a.Keys = &joinclient.Keys{Version: tt.since, Keys: tt.keys} })
			if _, err := f.Renew(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := keys(t, f); !slices.Equal(got, tt.want) {
				t.Errorf("it has %q, want %q", got, tt.want)
			}
			has, err := f.Settings()
			if want := max(tt.since, 5); err != nil || has.Since() != want {
				t.Errorf("it knows a change of %d, %v, want %d", has.Since(), err, want)
			}
		})
	}
}

func TestCertificateIsRenewedAfterAThirdOfItsLife(t *testing.T) {
	for began, renewed := range map[time.Duration]bool{29 * 24 * time.Hour: false, 31 * 24 * time.Hour: true} {
		s := newServer(t)
		s.Backdate(began)
		f := joinedTo(t, s)
		before := f.Until()
		s.Backdate(0)
		r, err := f.Renew(t.Context())
		requests, _ := s.Requests()
		asked := requests[1]
		if err != nil || (asked.CSR != "") != renewed || r.CertExpiry.After(before) != renewed || asked.Secret != "" {
			t.Errorf("after %s: it asks %+v, and has one until %s, %v", began, asked, r.CertExpiry, err)
		}
		if renewed && keyOf(t, asked.CSR) != keyOf(t, requests[0].CSR) {
			t.Error("it asks for another key")
		}
	}
}

// silentTunnel is an operating system on which the first connection gets no response.
type silentTunnel struct {
	hostos.Simulator
	hasDialed atomic.Bool
}

func (*silentTunnel) ForbidRealDials(ctx context.Context) context.Context { return ctx }

func (s *silentTunnel) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if !s.hasDialed.Swap(true) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

func TestLostAddressWithoutTrafficCannotUseUpTheDeadline(t *testing.T) {
	t.Parallel()
	f := joinedTo(t, newServer(t))
	if err := f.Write("addresses.json", []byte(`{"lost":["127.0.0.2"]}`)); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), joinclient.QuickRenewalTimeout)
	defer cancel()
	r, err := f.Renew(hostos.Simulated(new(silentTunnel)).Context(ctx))
	if err != nil || r.Address != "127.0.0.1" {
		t.Errorf("the renewal gives the address %q (%v), want the saved one", r.Address, err)
	}
}

func TestFilesThatAreTheSameStayInPlace(t *testing.T) {
	f := joinedTo(t, newServer(t))
	before := make(map[string]os.FileInfo)
	for _, name := range files(t, f) {
		before[name], _ = os.Stat(filepath.Join(string(f), name))
	}
	if _, err := f.Renew(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, name := range files(t, f) {
		if is, err := os.Stat(filepath.Join(string(f), name)); err != nil || !os.SameFile(is, before[name]) {
			t.Errorf("%s is another file: %v", name, err)
		}
	}
}

func TestAnyServerThatIsKnownRenews(t *testing.T) {
	ca := jointest.NewAuthority(t)
	first, second := jointest.Start(t, ca, jointest.Loopback), jointest.Start(t, ca, jointest.Loopback)
	first.Set(func(a *joinclient.Response) {
		other := a.Servers[0]
		other.HTTP = second.Addr
		a.Servers = append(a.Servers, other)
	})
	f := joinedTo(t, first)
	first.Close()
	if _, err := f.Renew(t.Context()); err != nil {
		t.Fatal(err)
	}
	has, err := f.Settings()
	if want := []string{second.Addr, first.Addr}; err != nil || !slices.Equal(has.APIs(), want) {
		t.Errorf("of one that knows itself alone it keeps %q, %v, want %q", has.APIs(), err, want)
	}
	second.Close()
	if _, err := f.Renew(t.Context()); err == nil || !strings.Contains(err.Error(), first.Addr) || !strings.Contains(err.Error(), second.Addr) {
		t.Errorf("without any server: %v", err)
	}
}

func TestConnectionIsKept(t *testing.T) {
	s := newServer(t)
	renew, stop := joinedTo(t, s).Renewals()
	defer stop()
	for range 3 {
		if err := renew(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if _, conns := s.Requests(); conns != 2 { // one to join
		t.Errorf("there were %d connections", conns)
	}
	s.CloseClientConnections()
	if err := renew(t.Context()); err != nil {
		t.Errorf("after the server has ended it: %v", err)
	}
}

func TestMachineThatLeavesWhileItRenewsHasLeft(t *testing.T) {
	s := newServer(t)
	f := joinedTo(t, s)
	key, err := os.ReadFile(filepath.Join(string(f), "machine-key.pem"))
	if err != nil || f.Leave() != nil {
		t.Fatal(err)
	}
	var answer joinclient.Response
	s.Set(func(a *joinclient.Response) { answer = *a })
	if err := f.KeepAnswer(answer, key); !errors.Is(err, joinclient.ErrNotJoined) || len(files(t, f)) > 0 {
		t.Errorf("%v, and it has %q", err, files(t, f))
	}
	if _, err := f.Renew(t.Context()); !errors.Is(err, joinclient.ErrNotJoined) {
		t.Errorf("renewing: %v", err)
	}
}

// A program that runs renews over the connection that it has, which the server knows by the certificate of before.
func TestMachineThatJoinsAgainGetsWhatItIsNow(t *testing.T) {
	s := newServer(t)
	f := joinedTo(t, s)
	renew, stop := f.Renewals()
	defer stop()
	if err := renew(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := f.Join(t.Context(), joinclient.Options{}); err == nil || f.Leave() != nil {
		t.Fatal(err)
	}
	if _, err := f.Join(t.Context(), joinclient.Options{Server: s.Addr, Token: s.CA.Token()}); err != nil {
		t.Fatal(err)
	}
	_, before := s.Requests()
	if err := renew(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, conns := s.Requests(); conns != before+1 {
		t.Errorf("it renews over the connection of before")
	}
}

func TestSettingsThatAreNoneOfAMachineAreRefused(t *testing.T) {
	for text, want := range map[string]string{
		"role: upstream\nprogram: [sh]":              `line 2: "program" is not allowed in this file`,
		"role: upstream\nkey: /etc/shadow":           `line 2: key is "/etc/shadow": want machine-key.pem`,
		"role: upstream\ngossip-key-file: ../../key": "want",
		"name: web":                      "it has no role",
		"role: upstream\nserver: {a: b}": "server is empty",
		"role: [upstream":                "machine.yaml",
		"role: upstream\nserver: [https://10.0.0.5:1]": "",
	} {
		f := newDir(t)
		if err := errors.Join(f.Make(), f.Write("machine.yaml", []byte(text))); err != nil {
			t.Fatal(err)
		}
		if _, err := f.Settings(); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
	if _, err := newDir(t).Settings(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("of a machine that has not joined: %v", err)
	}
}

func TestMachineThatWasOffHasThePoolsKeyAtOnce(t *testing.T) {
	s := newServer(t)
	f := joinedTo(t, s)
	before := time.Now().Add(-time.Hour)
	if err := os.Chtimes(filepath.Join(string(f), "machine.yaml"), before, before); err != nil {
		t.Fatal(err)
	}
	s.Set(func(a *joinclient.Response) { a.Keys = &joinclient.Keys{Version: 9, Keys: []string{jointest.Key(9)}} })
	defer f.StartRenewing(slog.New(slog.DiscardHandler))()
	// The sleep paces a bounded poll.
	for end := time.Now().Add(10 * time.Second); !slices.Equal(keys(t, f), []string{jointest.Key(9)}); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("it begins with the key of before")
		}
	}
}

func TestKeeperSaysOnceThatNothingIsRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said strings.Builder
		ctx, cancel := context.WithCancel(t.Context())
		times, down := 0, errors.New("down")
		joinclient.KeepOn(ctx, slog.New(slog.NewTextHandler(&said, nil)), func() error {
			switch times++; {
			case times <= 2 || (times > 3 && times <= 20):
				return down
			case times == 30:
				cancel()
			}
			return nil
		})
		if warned, again := strings.Count(said.String(), "WARN"), strings.Count(said.String(), "has recovered"); warned != 1 || again != 1 {
			t.Errorf("it logs\n%s", &said)
		}
	})
}
