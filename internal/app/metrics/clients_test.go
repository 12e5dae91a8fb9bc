package metrics_test

import (
	"iter"
	"net/http"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestClientMetricsAreExported(t *testing.T) {
	t.Parallel()
	d := apptest.StartHTTP(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}})
	apptest.CreateTopics(t, d, nil, 1, 1, "t")
	client, err := kgo.NewClient(kgo.SeedBrokers(d.Addresses()[0].String()), kgo.DisableClientMetrics())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	subscribe := func(key, value string) kafka.ErrorCode {
		resp, err := (&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeClientMetrics, ResourceName: "all",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}}}).RequestWith(t.Context(), client)
		if err != nil {
			t.Fatal(err)
		}
		return kafka.ErrorCode(resp.Resources[0].ErrorCode)
	}
	got := []kafka.ErrorCode{subscribe("metrics", "*"), subscribe("interval.ms", "1"), subscribe("interval.ms", "100"), subscribe("match", "client_id=app")}
	if want := []kafka.ErrorCode{kafka.None, kafka.InvalidRequest, kafka.None, kafka.None}; !slices.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}

	// The client pushes only the counters that have grown. One of its own would be on the page for just a second.
	growing := func() iter.Seq[kgo.Metric] {
		return slices.Values([]kgo.Metric{{Name: "app.clock.total", Type: kgo.MetricTypeSum, ValueInt: time.Now().UnixMilli()}})
	}
	app, err := kgo.NewClient(kgo.SeedBrokers(d.Addresses()[0].String()), kgo.ClientID("app"), kgo.UserMetricsFn(growing))
	if err != nil {
		t.Fatal(err)
	}
	defer app.Close()
	exported := regexp.MustCompile(`gregor_client_metric_total\{attributes="",client_id="app",client_instance_id="[\w-]{22}",name="app.clock.total"\} [1-9]`)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if err := app.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if _, page := apptest.Get(t, http.DefaultClient, d.Web.URL()+"/metrics", "", ""); exported.MatchString(page) {
			break
		} else if time.Now().After(deadline) {
			t.Fatalf("the client's metrics are missing:\n%s", regexp.MustCompile(`gregor_client.*`).FindAllString(page, -1))
		}
	}

	broker := client.SeedBrokers()[0] // so that all requests use one connection
	plan, err := kmsg.NewPtrGetTelemetrySubscriptionsRequest().RequestWith(t.Context(), broker)
	if err != nil || len(plan.RequestedMetrics) != 0 {
		t.Fatalf("client without a matching subscription: got %+v, %v", plan, err)
	}
	for i, c := range []struct {
		push kmsg.PushTelemetryRequest
		want kafka.ErrorCode
	}{
		{kmsg.PushTelemetryRequest{ClientInstanceID: plan.ClientInstanceID, SubscriptionID: plan.SubscriptionID + 1}, kafka.UnknownSubscriptionID},
		{kmsg.PushTelemetryRequest{ClientInstanceID: plan.ClientInstanceID, SubscriptionID: plan.SubscriptionID},
			kafka.None},
		{kmsg.PushTelemetryRequest{ClientInstanceID: plan.ClientInstanceID, SubscriptionID: plan.SubscriptionID}, kafka.ThrottlingQuotaExceeded},
		{kmsg.PushTelemetryRequest{ClientInstanceID: plan.ClientInstanceID, SubscriptionID: plan.SubscriptionID, Terminating: true, Metrics: []byte{0xff}}, kafka.InvalidRecord},
		{kmsg.PushTelemetryRequest{ClientInstanceID: plan.ClientInstanceID, SubscriptionID: plan.SubscriptionID, Terminating: true}, kafka.InvalidRequest},
		{kmsg.PushTelemetryRequest{ClientInstanceID: [16]byte{1}, Terminating: true}, kafka.ThrottlingQuotaExceeded},
	} {
		// A new subscription request must not reset the rate limit.
		if _, err := kmsg.NewPtrGetTelemetrySubscriptionsRequest().RequestWith(t.Context(), broker); err != nil {
			t.Fatal(err)
		}
		if resp, err := c.push.RequestWith(t.Context(), broker); err != nil || resp.ErrorCode != c.want.Code() {
			t.Errorf("push %d: got %+v, %v; want %v", i, resp, err, c.want)
		}
	}
}
