package admin_test

import (
	"context"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

func TestLineageFollowsRestores(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	ctx, newClient := t.Context(), kit.Clients(gregortest.Start(t).Addr(), nil)
	var client *admin.Client
	write := func() (id string) {
		producer, err := newClient(kgo.AllowAutoTopicCreation())
		check(err)
		t.Cleanup(producer.Close)
		check(producer.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr())
		client = admin.New(producer, time.Minute)
		topics, err := client.FreshTopics(ctx, "t")
		check(err)
		return topics[0].ID
	}
	restoreNewest := func() (id string) {
		list, err := client.Trash.List(ctx, wire.TrashQuery{})
		check(err)
		command := wire.TrashCommand{ID: list.Entries[0].ID, Replace: true}
		state, err := client.Trash.Restore(ctx, command, time.Minute, func(wire.TrashRestore) {})
		check(err)
		return state.TopicID
	}
	expect := func(before, now string, want admin.Lineage) {
		t.Helper()
		if got, err := client.Trash.Lineage(ctx, "t", before, now); got != want || err != nil {
			t.Errorf("got %+v, want %+v: %v", got, want, err)
		}
	}
	first := write()
	for _, before := range []string{first, "", kafka.TopicID{}.String()} {
		expect(before, first, admin.Lineage{Identity: admin.TopicSame})
	}
	check(client.DeleteTopic(ctx, "t"))
	expect(first, restoreNewest(), admin.Lineage{Identity: admin.TopicRestored, FromTrash: true})
	check(client.DeleteTopic(ctx, "t"))
	other := write()
	expect(first, other, admin.Lineage{Identity: admin.TopicReplaced})
	last := restoreNewest()
	expect(first, last, admin.Lineage{Identity: admin.TopicRestored, Interrupted: true, FromTrash: true})
	expect(other, last, admin.Lineage{Identity: admin.TopicReplaced, FromTrash: true})
}

func TestLineageIsUnknownOnlyIfThereMayBeATrash(t *testing.T) {
	t.Parallel()
	nodes := gregortest.StartCluster(t, 2).Seeds()
	for failing, want := range []admin.Identity{admin.TopicReplaced, admin.TopicReplaced, admin.TopicUnknown} {
		client, err := kit.Clients(nodes[0], func(ctx context.Context, network, host string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, host)
			return commandConn{conn, slices.Contains(nodes[:failing], host)}, err
		})()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		got, err := admin.New(client, time.Minute).Trash.Lineage(t.Context(), "t", kafka.TopicID{1}.String(), kafka.TopicID{2}.String())
		if got.Identity != want || (err != nil) != (want == admin.TopicUnknown) {
			t.Errorf("%d nodes fail, and the others have no trash: got %+v, want %v: %v", failing, got, want, err)
		}
	}
}
