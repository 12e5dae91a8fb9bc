package server

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"
)

func limitedTo(l Limits, reserved int) Config {
	return Config{Limits: func() *Limits { return &l }, ReservedPlaces: reserved}
}

func (s *echoSession) Caller(frame []byte) Caller {
	return map[string]Caller{"peer": NodeCaller, "operator": OperatorCaller}[string(frame)]
}

func expectClosed(t *testing.T, c net.Conn) {
	t.Helper()
	if _, err := c.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the connection is open: %v", err)
	}
}

func TestNodesGetInBesideALeak(t *testing.T) {
	for name, limits := range map[string]Limits{
		"all":      {Connections: map[string]int{AllListeners: 1}},
		"listener": {Connections: map[string]int{"PLAINTEXT": 1}},
		"address":  {PerAddress: new(1)},
		"override": {PerAddress: new(0), Overrides: map[string]int{"127.0.0.1": 1}},
	} {
		t.Run(name, func(t *testing.T) {
			_, c := start(t, limitedTo(limits, 8))
			leaked := dialMore(t, c, 30)
			node := dialMore(t, c, 1)[0]
			ask(t, node, []byte("peer"))
			expectClosed(t, leaked[0])
			for range 20 {
				ask(t, dialMore(t, c, 1)[0], []byte("operator"))
			}
			ask(t, dialMore(t, c, 30)[29], []byte("peer"))
			ask(t, node, []byte("peer"))
			ask(t, c, []byte("client"))
			for _, refused := range []net.Conn{dialMore(t, c, 1)[0], node} {
				_, _ = refused.Write(frame([]byte("client")))
				expectClosed(t, refused)
			}
		})
	}
}

func TestSilentConnectionLosesItsReservedPlace(t *testing.T) {
	t.Parallel()
	s, c := start(t, limitedTo(Limits{Connections: map[string]int{"PLAINTEXT": 0}}, 8))
	expectClosed(t, c)
	if closures := s.Stats.Closures(); closures["limit"] != 1 || closures["error"] != 0 {
		t.Error(closures)
	}
}

func TestAllowListBarsStrangersThatPoseAsNodes(t *testing.T) {
	limits := Limits{PerAddress: new(0), Overrides: map[string]int{"10.0.0.1": 5}, Nodes: map[string]bool{"10.0.0.2": true}}
	s, _ := start(t, limitedTo(limits, 8))
	for address, admitted := range map[string]bool{"10.0.0.1": true, "10.0.0.2": true, "10.0.0.3": false} {
		client, accepted := net.Pipe()
		s.admit("PLAINTEXT", fromAddress{accepted, address}, nil)
		if admitted {
			ask(t, client, []byte("peer"))
		} else {
			expectClosed(t, client)
		}
	}
}

type fromAddress struct {
	net.Conn
	ip string
}

func (f fromAddress) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(f.ip)} }

func TestCreationRateDelaysAndThenRefuses(t *testing.T) {
	limits, peer, now := &Limits{Rates: map[string]int{"OUT": 10}}, Peer{Listener: "OUT"}, time.Now()
	o := Occupancy{Booked: map[string]time.Time{}}
	var delays []time.Duration
	for o.obstacle(limits, peer, now) == "" && len(delays) < 1000 {
		delays = append(delays, o.book(limits, peer, now))
	}
	if len(delays) != 110 || delays[9] != 0 || delays[19] != time.Second {
		t.Errorf("the delays are %v", delays)
	}
	if o.obstacle(limits, Peer{Listener: "IN"}, now) != "" || o.book(limits, peer, now.Add(time.Minute)) != 0 {
		t.Error("the rate limits another listener, or a later time")
	}
}

func TestEachClosureCountsOnce(t *testing.T) {
	for reason, request := range map[string]string{"request": "abort", "error": "", "idle": "skip"} {
		config := Config{}
		if reason == "idle" {
			config.MaxIdle = time.Millisecond
		}
		s, c := start(t, config)
		_, _ = c.Write(frame([]byte(request)))
		expectClosed(t, c)
		s.Close()
		for name, n := range s.Stats.Closures() {
			if n > 1 || (n == 1) != (name == reason) {
				t.Errorf("%s: counted %d for %s", reason, n, name)
			}
		}
	}
}

func TestSlowHandshakesAreClosedOnlyAtTheLimit(t *testing.T) {
	s, _ := start(t, Config{MaxAttempts: func() int { return 1000 }})
	closed := 0
	for range 1010 {
		if !s.mayHandshake() {
			t.Fatal("slow clients hold up a new one")
		}
		s.mu.Lock()
		s.attempts = append(s.attempts, &Attempt{opened: time.Now().Add(-minHandshakeTime), close: func() { closed++ }})
		s.mu.Unlock()
	}
	if slow, _ := s.SlowAttempts(); closed != 10 || slow != 1000 {
		t.Errorf("closed %d, and kept %d", closed, slow)
	}
}
