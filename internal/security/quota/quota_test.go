package quota

import (
	"encoding/binary"
	"iter"
	"math"
	"reflect"
	"strconv"
	"testing"
	"time"
)

// store returns a Store with one producer_byte_rate for each entity.
func store(rates map[string]int) Store {
	return func(entity string) iter.Seq2[string, string] {
		return func(yield func(string, string) bool) {
			if rate, ok := rates[entity]; ok {
				yield("producer_byte_rate", strconv.Itoa(rate))
			}
		}
	}
}

func TestMostSpecificQuotaApplies(t *testing.T) {
	order := []string{"user=ann,client-id=app", "user=ann,client-id", "user=ann", "user,client-id=app", "user,client-id", "user", "client-id=app", "client-id"}
	rates := map[string]int{"user=bob": 100, "client-id=other": 100}
	for i, entity := range order {
		rates[entity] = i + 1
	}
	for i, entity := range order {
		if got := Resolve(store(rates), "ann", "app")[Produce].Rate; got != float64(i+1) {
			t.Errorf("got quota %v, want the one on %s", got, entity)
		}
		delete(rates, entity)
	}
	if got := Resolve(store(rates), "ann", "app"); got != (Quotas{}) {
		t.Errorf("got %v, want no quotas", got)
	}
}

func TestEntityDecidesWhichClientsShareAQuota(t *testing.T) {
	for entity, want := range map[string][2]bool{"user": {true, false}, "client-id": {false, true}, "user,client-id": {false, false}} {
		s := store(map[string]int{entity: 1})
		own := Resolve(s, "ann", "app")
		if got := [2]bool{own == Resolve(s, "ann", "other"), own == Resolve(s, "bob", "app")}; got != want {
			t.Errorf("%s: is the quota shared with [another client id, another user]? got %v, want %v",
				entity, got, want)
		}
	}
}

func TestEntityNames(t *testing.T) {
	for want, components := range map[string][]Component{
		"user=CN%3Da%2Cb,client-id": {{ClientID, nil}, {User, new("CN=a,b")}},
		"ip=10.0.0.1":               {{IP, new("::ffff:10.0.0.1")}},
	} {
		e, err := NewEntity(components)
		if err != nil || e.String() != want || !reflect.DeepEqual(ParseEntity(want), e) {
			t.Errorf("got %v, %v; want %s", e, err, want)
		}
	}
	for _, components := range [][]Component{nil, {{"team", nil}}, {{User, new("")}}, {{User, nil}, {User, nil}}, {{User, nil}, {IP, nil}}, {{IP, new("example.com")}}} {
		if e, err := NewEntity(components); err == nil {
			t.Errorf("the invalid entity %v was accepted", e)
		}
	}
}

func TestClientThatWaitsStaysAtItsRate(t *testing.T) {
	q := Resolve(store(map[string]int{"user": 1000}), "ann", "")[Produce]
	for _, size := range []float64{1, 700, 20_000} {
		l, start := NewLedger(time.Second, 0), time.Unix(0, 0)
		now, sent := start, 0.0
		for ; now.Sub(start) < time.Minute; sent += size {
			now = now.Add(l.Charge(q, size, now))
		}
		if want := 1000 * (now.Sub(start).Seconds() + 1); math.Abs(sent-want) > 1 {
			t.Errorf("requests of %v bytes: sent %v bytes, want %v", size, sent, want)
		}
	}
}

func TestDebtFollowsQuotaAndClock(t *testing.T) {
	l, now := NewLedger(time.Second, 0), time.Unix(1000, 0)
	slow := Resolve(store(map[string]int{"user=ann": 1000}), "ann", "")[Produce]
	fast := Resolve(store(map[string]int{"user=ann": 7000}), "ann", "")[Produce]
	for i, c := range []struct{ got, want time.Duration }{
		{l.Charge(slow, 21_000, now), 20 * time.Second},
		{l.Delay(slow, now.Add(-time.Hour)), 20 * time.Second},
		{l.Delay(fast, now.Add(-time.Hour)), 2 * time.Second},
		{l.Charge(fast, -21_000, now.Add(-time.Hour)), 0},
		{l.Charge(slow, math.MaxFloat64, now), MaxDelay},
	} {
		if c.got != c.want {
			t.Errorf("step %d: got a delay of %v, want %v", i, c.got, c.want)
		}
	}
}

func TestLedgerIsBounded(t *testing.T) {
	l, now := NewLedger(time.Second, 0), time.Unix(0, 0)
	var delay time.Duration
	for i := range maxAccounts + 3 {
		q := Quota{Rate: 1, account: [16]byte{15: 1}}
		binary.BigEndian.PutUint32(q.account[:], uint32(i))
		delay = l.Charge(q, 1, now)
	}
	if len(l.buckets) != maxAccounts+1 || delay != 2*time.Second {
		t.Errorf("got %d buckets and a delay of %v; want the last three clients to share a bucket", len(l.buckets), delay)
	}
	if l.Delay(Quota{Rate: 1}, now.Add(sweepInterval)); len(l.buckets) != 0 {
		t.Errorf("%d full buckets are left", len(l.buckets))
	}
}
