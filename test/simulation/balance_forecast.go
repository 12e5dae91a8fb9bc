package simulation

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// What a partition does for its clients.
const (
	offline  = "offline"
	readOnly = "read-only"
	writable = "writable"
)

// checkForecast asks what the loss of a node or a rack would do, causes it, and compares. The nodes then return.
func (b *balanceRun) checkForecast() {
	b.pass(5 * time.Second)
	if countIf(b.hosts, (*host).serves) < len(b.hosts) {
		b.pass(2 * repairDelay) // a repair that is due would change the outcome
	}
	b.await("replicas in sync", b.caughtUp)
	before := b.probeAll()
	offset := b.latest.Offset()
	layout := askTagged(b, wire.LayoutTag, wire.LayoutQuery{}, func(l placement.Layout) bool { return l.Cluster != nil })
	moving := slices.ContainsFunc(layout.Cluster.Partitions, func(p placement.Partition) bool { return p.Moving() })
	if moving || b.latest.Offset() != offset {
		b.count("forecasts overtaken by a change", 1)
		return
	}
	first, wholeRack := b.drawHost(), b.rand.IntN(3) > 0
	var lost []*host
	var ids []int32
	for _, h := range b.hosts {
		if h == first || wholeRack && h.serves() && b.rackOf[h.id()] == b.rackOf[first.id()] {
			lost, ids = append(lost, h), append(ids, int32(h.number))
			h.process.exit()
		}
	}
	forecast := layout.Cluster.WhatIf(ids)
	b.fault("outage", "%+v", forecast)
	b.pass(repairDelay - 2*time.Second)
	b.compareForecast(forecast, before)
	b.pass(repairDelay)
	b.startHosts(lost...)
}

func (b *balanceRun) compareForecast(forecast placement.Forecast, before []string) {
	for i, got := range b.probeAll() {
		name, want := placement.Name{Topic: "plain", Partition: int32(i)}, before[i]
		if slices.Contains(forecast.Offline, name) {
			want = offline
		} else if slices.Contains(forecast.ReadOnly, name) {
			want = readOnly
		}
		b.expect(got == want, "plain-%d is %s instead of %s after the forecast %+v", i, got, want, forecast)
	}
	b.expect(forecast.QuorumHolds == (b.controller() != nil), "the quorum contradicts the forecast %+v", forecast)
	if forecast.Safe() {
		b.count("forecasts safe", 1)
	} else {
		b.count("forecasts unsafe", 1)
	}
}

// probeAll returns what each partition does for a client. It tries twice, because a leader may be changing.
func (b *balanceRun) probeAll() []string {
	services := slices.Repeat([]string{offline}, len(b.loads))
	for range 2 {
		for i, l := range b.loads {
			if services[i] != writable {
				l.probe(func(service string) { services[i] = service })
			}
		}
		b.pass(time.Second)
	}
	return slices.Clone(services)
}
