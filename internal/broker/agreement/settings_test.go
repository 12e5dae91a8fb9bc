package agreement

import (
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

const retention = "log.retention.ms"

// nodeZero returns the service of node 0, which knows how the others have started. A nil config stands for a node that has
// not answered. dynamic has log.retention.ms by the name of a broker, where "" is for all.
func nodeZero(nodes []config.Static, dynamic map[string]string) *Service {
	delta, known := metadata.Empty().Delta(), &knowledge{opinions: map[kafka.NodeID]opinion{}}
	for id, static := range nodes {
		delta.Replay(1, &metadata.RegisterBroker{Broker: metadata.Broker{ID: kafka.NodeID(id)}})
		if static != nil {
			known.opinions[kafka.NodeID(id)] = opinion{settings: settingsOf(static)}
		}
	}
	for name, value := range dynamic {
		delta.Replay(1, &metadata.ConfigRecord{Resource: metadata.Resource{Type: metadata.BrokerResource, Name: name}, Key: retention, Value: &value})
	}
	image := delta.Image()
	s := New(Options{Runtime: sim.New(1), Static: nodes[0], Clock: new(clock.Majority), Image: func() *metadata.Image { return image }})
	s.known.Store(known)
	return s
}

func TestWhoseRetentionCounts(t *testing.T) {
	usual, forever, hour := config.Static{}, config.Static{retention: "-1"}, config.Static{"log.retention.hours": "1"}
	for _, c := range []struct {
		name     string
		nodes    []config.Static
		dynamic  map[string]string
		respects []string
		reports  string
	}{
		{name: "alone", nodes: []config.Static{hour}},
		{name: "other units", nodes: []config.Static{hour, {"log.retention.minutes": "60"}, {retention: " 3600000"}}},
		{name: "other ways to say no limit", nodes: []config.Static{forever, {"log.retention.hours": "-1"}}},
		{"forgotten", []config.Static{usual, forever, forever}, nil, []string{"-1"}, "[{-1 [1 2]} {604800000 [0]}]"},
		{"three values", []config.Static{usual, hour, forever}, nil, []string{"3600000", "-1"}, "[{-1 [2]} {604800000 [0]} {3600000 [1]}]"},
		{name: "not answered", nodes: []config.Static{usual, usual, nil}, respects: []string{"-1"}},
		{name: "a value for all", nodes: []config.Static{usual, forever, nil}, dynamic: map[string]string{"": "5"}},
		{name: "its own value", nodes: []config.Static{usual, forever, nil}, dynamic: map[string]string{"0": "5"}},
		{name: "another's own value", nodes: []config.Static{usual, usual, usual}, dynamic: map[string]string{"1": "-1"}},
		{name: "most keep less on purpose", nodes: []config.Static{usual, usual, usual}, dynamic: map[string]string{"1": "5", "2": "5"}},
		{"most keep more on purpose", []config.Static{usual, usual, usual}, map[string]string{"1": "-1", "2": "-1"},
			[]string{"-1"}, "[{-1 [1 2]} {604800000 [0]}]"},
	} {
		s := nodeZero(c.nodes, c.dynamic)
		var respects []string
		for _, l := range s.Others(s.Image()) {
			if ms := l.TopicInt("retention.ms"); ms != ownRetention(s) {
				respects = append(respects, strconv.FormatInt(ms, 10))
			}
		}
		var reports string
		for _, d := range s.Health().Settings {
			reports += fmt.Sprint(d.Values)
		}
		if !slices.Equal(respects, c.respects) || reports != c.reports {
			t.Errorf("%s: respects %q, reports %q", c.name, respects, reports)
		}
	}
}

func ownRetention(s *Service) int64 {
	own, _ := s.votes(rules[0], s.Image(), s.known.Load())
	ms, _ := strconv.ParseInt(own, 10, 64)
	return ms
}

func TestLongestPeriodCounts(t *testing.T) {
	const key = "offsets.retention.minutes"
	s := nodeZero([]config.Static{{key: "5"}, {key: "60"}, {key: "1"}}, nil)
	if got := s.Longest(key); got != 60 {
		t.Errorf("got %d minutes", got)
	}
	s = nodeZero([]config.Static{{key: "5"}, nil}, nil)
	if assumed, known := s.Longest(key), s.LongestKnown(key); assumed < 1<<30 || known != 5 {
		t.Errorf("with a silent node: assumed %d minutes, known %d", assumed, known)
	}
}
