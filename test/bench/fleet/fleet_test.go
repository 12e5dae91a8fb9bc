package main

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
)

func TestEachGroupReadsEachRecord(t *testing.T) {
	broker := gregortest.Start(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 4, 1, nil, "fleet"); err != nil {
		t.Fatal(err)
	}
	o := options{brokers: []string{broker.Addr()}, topic: "fleet", producers: 20, groups: 2, members: 1, burst: 3, size: 100}
	f := &fleet{options: o}
	defer f.close()
	if err := f.start(); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second phase must not count the records of the first
		r, err := f.offer(200, 250*time.Millisecond)
		if err != nil {
			t.Fatal(err)
		}
		p, sent := f.phase.Load(), int(r.Records*r.Seconds)
		if sent == 0 || len(p.acknowledged) != sent || len(p.read) != 2*sent {
			t.Errorf("of %d records, %d were acknowledged and %d read", sent, len(p.acknowledged), len(p.read))
		}
	}
}

func TestSearchFindsTheCapacityDespiteAStall(t *testing.T) {
	for _, capacity := range []float64{30, 500, 4321} {
		calls := 0
		r, err := highestRate(500, 100*time.Millisecond, func(rate float64) (result, error) {
			if calls++; rate > capacity || calls == 1 {
				return result{Records: rate, P99: 100}, nil
			}
			return result{Records: rate, P99: 99}, nil
		})
		if err != nil || r.Records > capacity || r.Records*precision < capacity {
			t.Errorf("capacity %v: found %v, %v", capacity, r.Records, err)
		}
	}
}

func TestSearchFailsIfNoRateIsSustained(t *testing.T) {
	if r, err := highestRate(500, time.Millisecond, func(float64) (result, error) { return result{P99: 5}, nil }); err == nil {
		t.Errorf("found %+v", r)
	}
}
