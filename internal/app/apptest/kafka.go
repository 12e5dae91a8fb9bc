package apptest

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// AdminLogin returns the admin's settings of a secure node.
func AdminLogin(t *testing.T, d *daemon.Daemon) kit.Connection {
	t.Helper()
	text, err := os.ReadFile(d.AdminSettings())
	if err != nil {
		t.Fatal(err)
	}
	connection, err := kit.ParseClientProperties(string(text))
	if err != nil {
		t.Fatal(err)
	}
	return connection
}

// AsAdmin returns the client options for connecting with the admin settings.
func AsAdmin(t *testing.T, d *daemon.Daemon) []kgo.Opt {
	t.Helper()
	options, err := AdminLogin(t, d).Options()
	if err != nil {
		t.Fatal(err)
	}
	return options
}

// Ping sends a request with a new client.
func Ping(t *testing.T, address string, options ...kgo.Opt) error {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(address), kgo.RequestRetries(0))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	return client.Ping(t.Context())
}

// Produce writes a record to the topic t.
func Produce(t *testing.T, d *daemon.Daemon) error { return ProduceWithin(t, d, time.Minute) }

// ProduceWithin is Produce with a delivery timeout, for a record that is expected to fail.
func ProduceWithin(t *testing.T, d *daemon.Daemon, timeout time.Duration) error {
	t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(d.Addresses()[0].String()), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"),
		kgo.RecordDeliveryTimeout(timeout), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 5*timeout)
	defer cancel()
	return client.ProduceSync(ctx, kgo.StringRecord("v")).FirstErr()
}

// CreateTopics creates topics, and returns the client that it has used.
func CreateTopics(t *testing.T, d *daemon.Daemon, login []kgo.Opt, partitions int32, replicas int16, topics ...string) *kadm.Client {
	t.Helper()
	client, err := kgo.NewClient(append(login, kgo.SeedBrokers(d.Addresses()[0].String()))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	admin := kadm.NewClient(client)
	if created, err := admin.CreateTopics(t.Context(), partitions, replicas, nil, topics...); err != nil || created.Error() != nil {
		t.Fatal(created, err)
	}
	return admin
}

// CatchUp returns when the given brokers have the controller's metadata. A broker catches up before it relays a response
// of the controller.
func CatchUp(t *testing.T, login []kgo.Opt, addresses ...string) {
	t.Helper()
	client, err := kgo.NewClient(append(login, kgo.SeedBrokers(addresses...))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, broker := range client.SeedBrokers() {
		response, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(t.Context(), broker)
		if err != nil || response.ErrorCode != 0 {
			t.Fatalf("list reassignments: %+v, %v", response, err)
		}
	}
}
