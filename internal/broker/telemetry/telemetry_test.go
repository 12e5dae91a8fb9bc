package telemetry

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"testing"
	"time"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

func TestSubscribe(t *testing.T) {
	var all []*Subscription
	for _, configs := range []map[string]string{
		{MetricsKey: "b., a.", IntervalKey: "600000"},
		{MetricsKey: "a.,c.", IntervalKey: "1000", MatchKey: "client_id=app-.*, client_source_port=9+"},
		{MetricsKey: "*", MatchKey: "client_software_name=kgo"},
	} {
		s, err := NewSubscription(maps.All(configs))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, s)
	}
	ids := map[int32]bool{}
	for client, want := range map[Client]string{
		{ID: "app-1", Port: 99}: "[a. b. c.] 1s", {ID: "my-app-1", Port: 99}: "[a. b.] 5m0s", {ID: "app-1", Port: 98}: "[a. b.] 5m0s", {Software: "kgo"}: "[*] 5m0s",
	} {
		p := Subscribe(all, &client)
		if ids[p.ID] = true; fmt.Sprint(p.Metrics, p.Interval) != want {
			t.Errorf("%+v: got %+v, want %s", client, p, want)
		}
	}
	if len(ids) != 3 {
		t.Errorf("three different plans have %d ids", len(ids))
	}
	for _, c := range [][2]string{{"speed", "1"}, {IntervalKey, "99"}, {IntervalKey, "soon"}, {MatchKey, "name=x"}, {MatchKey, "client_id"}, {MatchKey, "client_id=("}} {
		if CheckConfig(c[0], c[1]) == nil {
			t.Errorf("%s=%s is valid", c[0], c[1])
		}
	}
}

func message(number protowire.Number, parts ...[]byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), slices.Concat(parts...))
}

func fixed(number protowire.Number, value uint64) []byte {
	return protowire.AppendFixed64(protowire.AppendTag(nil, number, protowire.Fixed64Type), value)
}

func attribute(key, value string) []byte {
	return message(pointAttributes, message(attributeKey, []byte(key)), message(attributeValue, message(valueString, []byte(value))))
}

func metric(name string, values []byte) []byte {
	return message(dataResourceMetrics, message(resourceScopeMetrics, message(scopeMetrics, message(metricName, []byte(name)), values)))
}

func example() []byte {
	point := message(dataPoints, fixed(pointDouble, math.Float64bits(1.5)), attribute("topic", "t"), attribute("partition", "0"))
	return slices.Concat(
		metric("a.lag", message(metricGauge, point, point, message(dataPoints, attribute("topic", "\xff")))),
		metric("a.errors", message(metricSum, message(dataPoints, fixed(pointInt, 7)), []byte{sumIsMonotonic << 3, 1})),
		metric("unwanted", message(metricGauge, point)))
}

func TestStoreKeepsLatestMetrics(t *testing.T) {
	var s Store
	now, c, p := time.Unix(0, 0), &Client{ID: "app"}, &Plan{Metrics: []string{"a."}, Interval: time.Minute}
	for range 2 {
		if err := s.Push(c, p, example(), now); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Push(c, p, example()[:30], now); err != ErrMalformed {
		t.Errorf("a truncated message: got %v", err)
	}
	want := []Sample{{"a.errors", "", true, 7}, {"a.lag", "partition=0,topic=t", false, 1.5}}
	if got := s.Reports(now.Add(3 * time.Minute)); len(got) != 1 || !slices.Equal(got[0].Samples, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := s.Reports(now.Add(4 * time.Minute)); len(got) != 0 || s.size != 0 {
		t.Errorf("%d reports with %d bytes have not expired", len(got), s.size)
	}
}

func TestStoreIsBounded(t *testing.T) {
	var points []byte
	for i := range 2 * maxSamples {
		points = append(points, message(dataPoints, attribute("n", strconv.Itoa(i)))...)
	}
	var s Store
	for i := range byte(50) {
		if err := s.Push(&Client{Instance: [16]byte{i}}, &Plan{Metrics: []string{"*"}}, metric("m", message(metricGauge, points)), time.Time{}); err != nil {
			t.Fatal(err)
		}
	}
	if n := len(s.Reports(time.Time{})[0].Samples); n != maxSamples || s.size > maxBytes || s.Dropped.Load() == 0 {
		t.Errorf("got %d samples per client, %d bytes and %d dropped pushes", n, s.size, s.Dropped.Load())
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(example())
	f.Fuzz(func(t *testing.T, data []byte) {
		samples, _ := decode(data, &Plan{Metrics: []string{"*"}})
		for _, s := range samples {
			if !utf8.ValidString(s.Name + " " + s.Attributes) { // Prometheus would reject the whole scrape
				t.Errorf("invalid text in %+v", s)
			}
		}
	})
}
