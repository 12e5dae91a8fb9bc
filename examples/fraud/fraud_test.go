package main

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/streamstest"
)

// testBank runs the topology without a broker, with one account and times in seconds.
type testBank struct {
	t *testing.T
	d *streamstest.Driver
	n int
}

func newTestBank(t *testing.T) *testBank {
	built, err := topology()
	if err != nil {
		t.Fatal(err)
	}
	s := &testBank{t: t, d: streamstest.NewDriver(t, built)}
	streamstest.NewInput(s.d, accounts).Send("ann", Account{"Ann", 100_00}, second(0))
	return s
}

func second(n int) time.Time { return time.Unix(1_700_000_000+int64(n), 0) }

func (s *testBank) pay(at int, cents int64, country string) {
	s.n++
	p := Payment{fmt.Sprint("p", s.n), "ann", cents, country, second(at).UnixMilli()}
	streamstest.NewInput(s.d, payments).Send("ann", p, second(at))
}

func (s *testBank) wantAlerts(rules ...string) {
	s.t.Helper()
	var got []string
	for _, r := range streamstest.NewOutput(s.d, alerts).Read() {
		got = append(got, r.Value.Rule+" "+r.Value.Payment)
	}
	if fmt.Sprint(got) != fmt.Sprint(rules) {
		s.t.Errorf("alerts %q, want %q", got, rules)
	}
}

func TestLimitRule(t *testing.T) {
	s := newTestBank(t)
	s.pay(1, 100_00, "NO")
	s.wantAlerts()
	s.pay(2, 100_01, "NO")
	s.wantAlerts("limit p2")
	s.pay(3, 500_00, "NO")
	s.wantAlerts() // no second alert within a minute
	s.pay(63, 500_00, "NO")
	s.wantAlerts("limit p4")
}

func TestVelocityRule(t *testing.T) {
	s := newTestBank(t)
	for n := range maxPayments {
		s.pay(n*5, 1_00, "NO")
	}
	s.wantAlerts()
	s.pay(57, 1_00, "NO")
	s.wantAlerts("velocity ")
}

func TestVelocityRuleIgnoresSlowPayments(t *testing.T) {
	s := newTestBank(t)
	for n := range 3 * maxPayments {
		s.pay(n*7, 1_00, "NO")
	}
	s.wantAlerts()
}

func TestTravelRule(t *testing.T) {
	s := newTestBank(t)
	s.pay(0, 1_00, "NO")
	s.pay(3600, 1_00, "JP")
	s.wantAlerts() // an hour is long enough to travel
	s.pay(3700, 1_00, "NO")
	s.wantAlerts("travel p3")
}

// This test runs the example against a real broker. The alerts must match the planted cases of fraud exactly.
func TestAllPlantedFraudsAreFound(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, err := demo.New(ctx, []string{gregortest.Start(t).Addr()}, 1, topics)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.Rate = 50
	built, err := topology()
	if err != nil {
		t.Fatal(err)
	}
	app, err := streams.NewApp(built, streams.Config{ApplicationID: "fraud", Brokers: s.Brokers})
	if err != nil {
		t.Fatal(err)
	}
	b := newBank(s)
	if err := b.openAccounts(ctx); err != nil {
		t.Fatal(err)
	}
	for n := range 9 {
		if err := b.plantFraud(n); err != nil {
			t.Fatal(err)
		}
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	if err := s.RunAll(running, app.Run, func(ctx context.Context) error {
		defer stop()
		found := map[string]string{}
		return demo.Consume(ctx, s, alerts, func(_ string, a Alert, _ time.Time) bool {
			if b.planted[a.Account] != a.Rule {
				t.Errorf("false alarm: %+v", a)
			}
			found[a.Account] = a.Rule
			return len(found) < len(b.planted)
		})
	}); err != nil {
		t.Error(err)
	}
	if ctx.Err() != nil {
		t.Error("some cases of fraud were not detected within a minute")
	}
}
