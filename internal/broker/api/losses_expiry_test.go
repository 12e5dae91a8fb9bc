package api_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const day = 24 * time.Hour

// setWeek makes retention go by timestamps.
var setWeek = config.Static{"log.retention.hours": "168"}

func recordsAt(timestamp int64, count int) []byte {
	b := record.NewBuilder(record.DefaultBatchOptions())
	for range count {
		b.Add(timestamp, []byte("private"), []byte("private"))
	}
	return b.Build()
}

func TestLossesNameRecordsThatExpireOnArrival(t *testing.T) {
	h, clock := startWithClock(t, setWeek)
	p := dial(t, h.Addresses()[0])
	write := func(topic string, configs []string, batches ...[]byte) {
		p.createTopic(topic, 1, configs...)
		for _, b := range batches {
			if got := p.produce(topic, 0, b); got.ErrorCode != 0 {
				t.Fatalf("%s: %+v", topic, got)
			}
		}
	}
	seconds, many, fresh := recordsAt(time.Now().Unix(), 1), recordsAt(time.Now().Add(-30*day).UnixMilli(), 240), privateRecord(0)
	write("seconds", nil, seconds)
	write("nearly", nil, privateRecord(time.Minute-7*day))
	write("history", nil, many, fresh)

	// These deserve no warning.
	write("table", []string{"cleanup.policy", "compact"}, many)
	write("windows-changelog", []string{"cleanup.policy", "compact,delete"}, many)
	write("forever", []string{"retention.ms", "-1"}, many)
	write("stamped", []string{"message.timestamp.type", "LogAppendTime"}, many)
	write("brief", []string{"retention.ms", "1"}, privateRecord(-time.Minute))
	write("timeless", nil, recordsAt(-1, 240))
	write("old", nil, privateRecord(-6*day))
	write("late-straggler", nil, fresh, many)
	write("early-straggler", nil, seconds, fresh)

	clock.skip(5*time.Minute + 30*time.Second)
	p.wantLosses("seconds timestamps_in_seconds", "nearly expired_on_arrival", "history expired_on_arrival")
	clock.skip(30 * time.Minute)
	p.wantLosses("seconds timestamps_in_seconds", "nearly expired_on_arrival")
	p.produce("seconds", 0, fresh)
	p.wantLosses("nearly expired_on_arrival")
	p.call(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeTopic,
		ResourceName: "nearly", Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "retention.ms", Value: new("-1")}}}}})
	p.wantLosses()
}

func TestLossesLeaveOutTheOldEndOfAMirroredTopic(t *testing.T) {
	h, clock := startWithClock(t, setWeek)
	p := dial(t, h.Addresses()[0])
	mirror, err := kgo.NewClient(kgo.SeedBrokers(h.Addresses()[0].String()), kgo.ClientID(wire.ConnectorClientID("copy")))
	check(t, err)
	defer mirror.Close()
	p.createTopic("alike", 1)
	p.createTopic("shorter", 1)
	check(t, mirror.ProduceSync(t.Context(), &kgo.Record{Topic: "alike", Timestamp: time.Now().Add(-13 * day)},
		&kgo.Record{Topic: "shorter", Timestamp: time.Now().Add(-30 * day)}).FirstErr())
	clock.skip(time.Minute)
	if all := h.Node.API.Losses.Lasting(clock.Now()); len(all) != 1 || all[0].Topic != "shorter" {
		t.Errorf("got %+v", all)
	}
}

func TestLossesNameYoungExpiredRecordsOfAClientThatIsNoMirror(t *testing.T) {
	h, clock := startWithClock(t, setWeek)
	p := dial(t, h.Addresses()[0])
	client, err := kgo.NewClient(kgo.SeedBrokers(h.Addresses()[0].String()), kgo.ClientID("smart-mirror-app"))
	check(t, err)
	defer client.Close()
	p.createTopic("short", 1, "retention.ms", "300000")
	p.createTopic("week", 1)
	p.produce("short", 0, privateRecord(-8*time.Minute))
	check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "week", Timestamp: time.Now().Add(-8 * day)}).FirstErr())
	clock.skip(time.Minute)
	if all := h.Node.API.Losses.Lasting(clock.Now()); len(all) != 2 {
		t.Errorf("got %+v", all)
	}
}
