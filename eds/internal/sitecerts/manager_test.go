//go:build !race || long

package sitecerts_test

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/sitecerts"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

func TestEachHostCostsOneCertificate(t *testing.T) {
	for _, count := range []int{20, 300} { // The second needs several responses, and takes longer than a turn.
		simulate(t, func(t *testing.T, f *testFleet) {
			var hosts []string
			for i := range count {
				hosts = append(hosts, fmt.Sprintf("h%03d.example.org", i))
			}
			f.setRoutes(hosts...)
			time.Sleep(time.Duration(count) * 15 * time.Second / 20)
			f.servers[1].restart()
			time.Sleep(3 * time.Second)
			for _, host := range hosts {
				f.expectIssued(host, 1)
			}
			time.Sleep(10 * time.Second)
			for _, s := range f.servers {
				list := s.list()
				for _, c := range list {
					if c.Envoys != (client.Acked{Have: 1, Of: 1}) || f.certificate(c.Host).Key == "" {
						t.Fatalf("%s lists %+v", s.name, c)
					}
				}
				if len(list) != count || len(f.findings()) > 0 {
					t.Errorf("%s lists %d hosts, and the findings are %+v", s.name, len(list), f.findings())
				}
			}
		})
	}
}

func TestNothingIsOrderedUnlessAnEnvoyLacksTheCertificate(t *testing.T) {
	simulate(t, func(t *testing.T, f *testFleet) {
		f.change(func(w *world) { w.hasEnvoy = false })
		time.Sleep(time.Minute)
		f.setRoutes(shop)
		time.Sleep(5 * time.Minute)
		f.change(func(w *world) { w.hasEnvoy, w.ownNames = true, []string{"*.example.org"} })
		time.Sleep(5 * time.Minute)
		if orders, _ := f.counts(); orders > 0 {
			t.Fatalf("the CA has received %d orders", orders)
		}
		f.change(func(w *world) { w.ownNames = nil })
		f.expectNewCertificate(shop, 15*time.Second)
	})
}

func TestKilledServerCostsAtMostOneMoreCertificate(t *testing.T) {
	for _, killAt := range orderSteps {
		for _, downtime := range []time.Duration{0, time.Minute, 10 * time.Minute} {
			t.Run(fmt.Sprint(killAt, " for ", downtime), func(t *testing.T) {
				simulate(t, func(t *testing.T, f *testFleet) {
					var once sync.Once
					killed := make(chan *server, 1)
					f.change(func(w *world) {
						w.onOrder = func(_ context.Context, s *server, step string) error {
							if step == killAt {
								once.Do(func() { s.kill(); killed <- s })
							}
							return nil
						}
					})
					f.setRoutes(shop)
					s := <-killed
					time.Sleep(downtime)
					s.restart()
					time.Sleep(3 * time.Minute)
					if f.certificate(shop).Key == "" {
						t.Error("the host has no certificate")
					}
					time.Sleep(10 * time.Minute)
					if orders, _ := f.counts(); orders != 2 {
						t.Errorf("the CA has received %d orders, want 2", orders)
					}
				})
			})
		}
	}
}

func TestPartitionCostsOneMoreCertificateAndTheServersAgreeAfterwards(t *testing.T) {
	simulate(t, func(t *testing.T, f *testFleet) {
		f.change(func(w *world) { w.isPartitioned = true })
		f.setRoutes(shop)
		time.Sleep(10 * time.Minute)
		f.change(func(w *world) { w.isPartitioned = false })
		time.Sleep(10 * time.Minute)
		f.expectIssued(shop, 2)
		chain, err := f.certificate(shop).Parse()
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range f.servers {
			if got, want := s.list()[0].Serial, chain[0].SerialNumber.Text(16); got != want {
				t.Errorf("%s has the certificate %s, and the Envoy has %s", s.name, got, want)
			}
		}
	})
}

func TestTurnPassesWhenAServerDoesNothing(t *testing.T) {
	simulate(t, func(t *testing.T, f *testFleet) {
		idle := f.servers[0]
		idle.cancel() // It still answers its peer and the Envoy.
		idle.running.Wait()
		hosts := []string{"a.example.org", "b.example.org", "c.example.org", "d.example.org", "e.example.org", "f.example.org"}
		f.setRoutes(hosts...)
		time.Sleep(15 * time.Second)
		if orders, _ := f.counts(); orders == 0 || orders == len(hosts) {
			t.Errorf("%d of %d hosts were ordered at once, want only those whose turn it is", orders, len(hosts))
		}
		time.Sleep(30 * time.Second)
		for _, host := range hosts {
			f.expectIssued(host, 1)
		}
	})
}

func TestWrongDNSCostsAtMostFourFailuresInAnHour(t *testing.T) {
	for name, disturb := range map[string]func(f *testFleet, minute int){
		"steady":   func(*testFleet, int) {},
		"restarts": func(f *testFleet, _ int) { f.servers[0].stop(); f.servers[1].restart(); f.servers[0].start() },
		"changing": func(f *testFleet, minute int) {
			f.change(func(w *world) { w.address = fmt.Sprint("198.51.100.", minute) })
		},
	} {
		for _, minutes := range []int{20, 60} {
			t.Run(fmt.Sprint(name, " for ", minutes), func(t *testing.T) {
				simulate(t, func(t *testing.T, f *testFleet) {
					f.change(func(w *world) { w.address = wrongAddress })
					f.setRoutes(shop)
					for minute := range minutes {
						disturb(f, minute)
						time.Sleep(time.Minute)
					}
					if _, failures := f.counts(); failures == 0 || failures > 4 {
						t.Errorf("the CA has seen %d failures, want 1 to 4", failures)
					}
					f.change(func(w *world) { w.address = rightAddress })
					f.expectNewCertificate(shop, time.Minute)
				})
			})
		}
	}
}

func TestHostWithWrongDNSIsANoteAndThenAProblem(t *testing.T) {
	simulate(t, func(t *testing.T, f *testFleet) {
		f.change(func(w *world) { w.address = wrongAddress })
		f.setRoutes(shop)
		time.Sleep(time.Minute)
		const cause = "DNS lists " + wrongAddress + ", where port 80 does not answer"
		if got := f.findings(); len(got) != 1 || got[0].IsProblem || !strings.Contains(got[0].Text, cause) {
			t.Errorf("after a minute, the findings are %+v", got)
		}
		time.Sleep(20 * time.Minute)
		if got := f.findings(); len(got) != 1 || !got[0].IsProblem || !strings.Contains(got[0].Text, "connection refused") {
			t.Errorf("later, the findings are %+v", got)
		}
		f.change(func(w *world) { w.address = rightAddress })
		f.expectNewCertificate(shop, time.Minute)
		time.Sleep(5 * time.Second)
		if got := f.findings(); len(got) > 0 {
			t.Errorf("after the correction, the findings are %+v", got)
		}
	})
}

func TestNameThatIsNotInDNSIsNotOrdered(t *testing.T) {
	simulate(t, func(t *testing.T, f *testFleet) {
		f.change(func(w *world) { w.address = "" })
		f.setRoutes(shop)
		time.Sleep(20 * time.Minute)
		if orders, _ := f.counts(); orders > 0 {
			t.Errorf("the CA has received %d orders", orders)
		}
		f.change(func(w *world) { w.address = rightAddress })
		f.expectNewCertificate(shop, 20*time.Second)
	})
}

func TestNameThatOnlyTheLocalResolverLacksIsRenewed(t *testing.T) {
	simulate(t, func(_ *testing.T, f *testFleet) {
		f.change(func(w *world) { w.lifetime = time.Hour })
		f.setRoutes(shop)
		f.expectNewCertificate(shop, 15*time.Second)
		f.change(func(w *world) { w.isHidden = true })
		f.expectNewCertificate(shop, 32*time.Minute)
	})
}

func TestLinkThatLiftsAPauseIsShownInFull(t *testing.T) {
	simulate(t, func(t *testing.T, f *testFleet) {
		link := "https://ca.test/unpause?jwt=" + strings.Repeat("x", 800)
		f.change(func(w *world) {
			w.onOrder = func(context.Context, *server, string) error { return errors.New("the name is paused: " + link) }
		})
		f.setRoutes(shop)
		time.Sleep(30 * time.Second)
		for _, s := range f.servers {
			if got := s.list()[0].LastError; !strings.HasSuffix(got, link) {
				t.Errorf("%s shows %q", s.name, got)
			}
		}
	})
}

func TestMistypedHostIsForgottenWhenItsServiceStops(t *testing.T) {
	simulate(t, func(t *testing.T, f *testFleet) {
		const typo = "shpo.example.org"
		claim := func(isAlive bool, hosts ...string) {
			service := route.Service{Name: "shop", Alive: isAlive}
			for _, host := range hosts {
				service.Routes = append(service.Routes, fleet.Route{Host: host, Prefix: "/"})
			}
			f.change(func(w *world) { w.routes = route.Resolve(route.Input{Services: []route.Service{service}}) })
		}
		claim(true, shop)
		f.expectNewCertificate(shop, 15*time.Second)
		f.change(func(w *world) { w.address = "" })
		claim(true, shop, typo)
		time.Sleep(3 * time.Minute)
		if got := f.findings(); len(got) != 1 || !got[0].IsProblem {
			t.Errorf("while the service runs, the findings are %+v", got)
		}
		claim(false, shop, typo)
		time.Sleep(2 * time.Second)
		if got := f.findings(); len(got) > 0 {
			t.Errorf("after it has stopped, the findings are %+v", got)
		}
		if list := f.servers[0].list(); len(list) != 1 || list[0].NextOrder.IsZero() {
			t.Errorf("the list is %+v, want only the host that is still to be renewed", list)
		}
		f.change(func(w *world) { w.address = rightAddress })
		claim(true, shop, typo)
		f.expectNewCertificate(typo, 15*time.Second)
	})
}

func TestServersBehindNATOrderWithoutTheCheck(t *testing.T) {
	simulate(t, func(t *testing.T, f *testFleet) {
		f.change(func(w *world) { w.isBehindNAT = true })
		f.setRoutes(shop)
		f.expectNewCertificate(shop, 45*time.Second)

		f.change(func(w *world) { w.address = wrongAddress })
		f.setRoutes(shop, "cart.example.org")
		time.Sleep(30 * time.Minute)
		f.change(func(w *world) { w.address = rightAddress })
		f.expectNewCertificate("cart.example.org", time.Minute)
	})
}

func TestCertificateIsRenewedUntilItsRouteGoes(t *testing.T) {
	simulate(t, func(t *testing.T, f *testFleet) {
		f.change(func(w *world) { w.lifetime = time.Hour })
		f.setRoutes(shop)
		first := f.expectNewCertificate(shop, 15*time.Second)
		time.Sleep(28 * time.Minute)
		f.expectIssued(shop, 1)
		if second := f.expectNewCertificate(shop, 3*time.Minute); second.Key == first.Key {
			t.Error("the renewal has kept the key")
		}
		f.setRoutes()
		time.Sleep(50 * time.Minute)
		if list := f.servers[0].list(); len(list) != 1 || !list[0].NextOrder.IsZero() {
			t.Errorf("without a route, the list is %+v", list)
		}
		time.Sleep(11 * time.Minute)
		f.servers[0].restart()
		if list := f.servers[0].list(); len(list) > 0 {
			t.Errorf("after the expiry, the list is %+v", list)
		}
		f.expectIssued(shop, 2)
	})
}

func TestCAMayAskForAnEarlyRenewal(t *testing.T) {
	simulate(t, func(t *testing.T, f *testFleet) {
		f.setRoutes(shop)
		f.expectNewCertificate(shop, 15*time.Second)
		time.Sleep(20 * time.Minute)
		f.change(func(w *world) {
			w.lifetime = 45 * day // The replacement expires before the certificate that it replaces.
			w.window = sitecerts.Window{Start: time.Now().Add(-2 * time.Minute), End: time.Now().Add(-time.Minute)}
		})
		f.expectNewCertificate(shop, 2*time.Minute)
		time.Sleep(20 * time.Minute)
		f.expectIssued(shop, 2)
	})
}

func TestMisbehavingCANeverDisplacesAGoodCertificate(t *testing.T) {
	sign := func(f *testFleet, leaf certs.Leaf, key *ecdsa.PublicKey) []byte {
		chain, _ := f.authority.Sign(leaf, key) // An empty chain is one more wrong answer.
		return chain
	}
	for name, misbehave := range map[string]func(f *testFleet, w *world){
		"hangs": func(_ *testFleet, w *world) {
			w.onOrder = func(ctx context.Context, _ *server, _ string) error { <-ctx.Done(); return ctx.Err() }
		},
		"reuses another server's order": func(f *testFleet, w *world) {
			w.forge = func(host string, _ *ecdsa.PublicKey) []byte {
				chain, _, _ := f.authority.Issue(certs.Leaf{Hosts: []string{host}})
				return chain
			}
		},
		"certifies another host": func(f *testFleet, w *world) {
			w.forge = func(_ string, key *ecdsa.PublicKey) []byte {
				return sign(f, certs.Leaf{Hosts: []string{"x.test"}}, key)
			}
		},
		"sends an expired certificate": func(f *testFleet, w *world) {
			w.forge = func(host string, key *ecdsa.PublicKey) []byte {
				return sign(f, certs.Leaf{Hosts: []string{host}, Validity: -time.Second}, key)
			}
		},
		"sends the wrong issuer": func(f *testFleet, w *world) {
			other, _ := certs.NewCA("other", 0)
			w.forge = func(host string, key *ecdsa.PublicKey) []byte {
				return append(sign(f, certs.Leaf{Hosts: []string{host}}, key), other.PEM...)
			}
		},
		"sends text": func(_ *testFleet, w *world) {
			w.forge = func(string, *ecdsa.PublicKey) []byte { return []byte("hello") }
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, f *testFleet) {
				f.change(func(w *world) { w.lifetime = 2 * time.Hour })
				f.setRoutes(shop)
				good := f.expectNewCertificate(shop, 15*time.Second)
				f.change(func(w *world) { misbehave(f, w) })
				time.Sleep(80 * time.Minute)
				if got := f.findings(); f.certificate(shop) != good || len(got) != 1 || !got[0].IsProblem {
					t.Errorf("the certificate has changed, or the findings are wrong: %+v", got)
				}
				f.change(func(w *world) { w.onOrder, w.forge = nil, nil })
				f.expectNewCertificate(shop, 15*time.Minute)
			})
		})
	}
}

func TestRetryAfterBindsAllServersAndOperators(t *testing.T) {
	simulate(t, func(t *testing.T, f *testFleet) {
		until := time.Now().Add(40 * time.Minute)
		f.change(func(w *world) {
			w.onOrder = func(context.Context, *server, string) error {
				if time.Now().Before(until) {
					return &sitecerts.CAError{Err: errors.New("too many certificates"), IsUnavailable: true, RetryAfter: until}
				}
				return nil
			}
		})
		f.setRoutes(shop)
		time.Sleep(time.Minute)
		for _, s := range f.servers {
			s.restart()
			time.Sleep(5 * time.Second)
			if _, err := s.manager.Load().Renew(shop, time.Now()); err == nil || !strings.Contains(err.Error(), "too many") {
				t.Errorf("asking %s to renew returns %v", s.name, err)
			}
		}
		time.Sleep(time.Until(until) - time.Second)
		if orders, _ := f.counts(); orders != 1 {
			t.Errorf("the CA has received %d orders, want 1", orders)
		}
		f.expectNewCertificate(shop, 15*time.Second)
	})
}

func TestOutageOfTheCADoesNotLengthenTheBackoff(t *testing.T) {
	simulate(t, func(_ *testing.T, f *testFleet) {
		f.change(func(w *world) {
			w.onOrder = func(context.Context, *server, string) error {
				return &sitecerts.CAError{Err: errors.New("connection refused"), IsUnavailable: true}
			}
		})
		f.setRoutes(shop)
		time.Sleep(2 * time.Hour)
		f.change(func(w *world) { w.onOrder = nil })
		f.expectNewCertificate(shop, 11*time.Minute)
	})
}

func TestOperatorRenewsAtEitherServer(t *testing.T) {
	simulate(t, func(t *testing.T, f *testFleet) {
		f.setRoutes(shop)
		f.expectNewCertificate(shop, 15*time.Second)
		for _, s := range f.servers {
			time.Sleep(3 * time.Second)
			for range 2 {
				if _, err := s.manager.Load().Renew(shop, time.Now()); err != nil {
					t.Fatal(err)
				}
			}
			f.expectNewCertificate(shop, 15*time.Second)
		}
		time.Sleep(5 * time.Minute)
		f.expectIssued(shop, 3)
		if _, err := f.anyManager().Renew("other.example.org", time.Now()); !errors.Is(err, sitecerts.ErrNotWanted) {
			t.Errorf("renewing a host without a route returns %v", err)
		}
	})
}

func TestFullDisksLoseNoCertificate(t *testing.T) {
	simulate(t, func(_ *testing.T, f *testFleet) {
		for _, s := range f.servers {
			s.isDiskFull.Store(true)
		}
		f.setRoutes(shop)
		f.expectNewCertificate(shop, 15*time.Second)
		time.Sleep(5 * time.Minute)
		f.servers[0].isDiskFull.Store(false)
		time.Sleep(5 * time.Second)
		f.servers[1].stop()
		f.servers[0].restart()
		time.Sleep(5 * time.Minute)
		f.expectIssued(shop, 1)
	})
}

func TestServerWithAnEmptyDiskCopiesInsteadOfOrdering(t *testing.T) {
	simulate(t, func(t *testing.T, f *testFleet) {
		hosts := []string{"a.example.org", "b.example.org", "c.example.org", "d.example.org"}
		f.setRoutes(hosts...)
		time.Sleep(time.Minute)
		f.servers[0].stop()
		f.servers[0].disk = f.spareDisk
		f.servers[0].start()
		time.Sleep(time.Minute)
		f.servers[1].stop()
		time.Sleep(5 * time.Minute)
		if orders, _ := f.counts(); orders != len(hosts) {
			t.Errorf("the CA has received %d orders, want %d", orders, len(hosts))
		}
	})
}

func TestDamagedCertificateIsReplaced(t *testing.T) {
	simulate(t, func(t *testing.T, f *testFleet) {
		f.setRoutes(shop)
		f.expectNewCertificate(shop, 15*time.Second)
		time.Sleep(5 * time.Second)
		for _, s := range f.servers {
			s.stop()
			err := s.disk.Update(func(tx *bbolt.Tx) error {
				bucket := tx.Bucket([]byte("site_certificates"))
				return bucket.Put([]byte(shop), []byte(strings.ReplaceAll(string(bucket.Get([]byte(shop))), "BEGIN", "")))
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		f.servers[0].start()
		f.expectNewCertificate(shop, 15*time.Second)
	})
}

func TestRevocationsShareAReplacementAndGetTwoInAWeek(t *testing.T) {
	simulate(t, func(t *testing.T, f *testFleet) {
		revoke := func() { f.change(func(w *world) { w.lastRevocation = time.Now() }) }
		f.setRoutes(shop)
		first := f.expectNewCertificate(shop, 15*time.Second)
		for range 3 {
			revoke()
			time.Sleep(30 * time.Second)
		}
		if second := f.expectNewCertificate(shop, time.Minute); second.Key == first.Key {
			t.Error("the replacement has kept the key")
		}
		replacedAt := time.Now()
		time.Sleep(5 * time.Minute)
		f.expectIssued(shop, 2)
		revoke()
		f.expectNewCertificate(shop, 2*time.Minute)
		revoke()
		time.Sleep(time.Hour)
		f.expectIssued(shop, 3)
		if next := f.servers[0].list()[0].NextOrder; next.Sub(replacedAt.Add(7*day)).Abs() > time.Minute {
			t.Errorf("the third replacement is planned for %s, want a week after %s", next, replacedAt)
		}
		if got := f.findings(); len(got) != 1 || !strings.Contains(got[0].Text, "a revoked machine may have the key") {
			t.Errorf("the findings are %+v", got)
		}
	})
}

func TestCertificateOfAnotherCAIsReplacedOnceAllServersHaveSwitched(t *testing.T) {
	simulate(t, func(_ *testing.T, f *testFleet) {
		f.setRoutes(shop)
		f.expectNewCertificate(shop, 15*time.Second)
		for i, s := range f.servers {
			s.stop()
			s.directory = "https://other-ca.test/dir"
			s.start()
			time.Sleep(10 * time.Minute)
			f.expectIssued(shop, 1+i)
		}
	})
}

func TestRestartOfAServerWithAnotherCAReplacesNothing(t *testing.T) {
	simulate(t, func(_ *testing.T, f *testFleet) {
		f.setRoutes(shop)
		f.expectNewCertificate(shop, 15*time.Second)
		switched, other := f.servers[0], f.servers[1]
		switched.stop()
		switched.directory = "https://other-ca.test/dir"
		switched.start()
		time.Sleep(time.Minute)
		other.stop()
		time.Sleep(2 * time.Minute)
		other.start()
		time.Sleep(10 * time.Minute)
		f.expectIssued(shop, 1)
	})
}
