package mirror_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/connect/connector/mirror"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// linkable is a node that can run links.
type linkable struct{ *apptest.Browser }

func (l linkable) Addr() string { return l.Daemon.Addresses()[0].String() }

func TestWayBackCopiesOnlyWhatIsNew(t *testing.T) {
	t.Parallel()
	old, moved := linkable{apptest.StartConsole(t)}, linkable{apptest.StartConsole(t, "link.sync.interval.ms=200")}
	control := func(command wire.LinkCommand) {
		command.Name = "old"
		if _, err := admin.New(client(t, moved), time.Minute).ControlLink(t.Context(), command, time.Minute, nil); err != nil {
			t.Fatal(err)
		}
	}
	commit := func(group string, offset int64) {
		offsets := kadm.OffsetsList{{Topic: "orders", At: offset, LeaderEpoch: -1}}.Offsets()
		if err := kadm.NewClient(client(t, moved)).CommitAllOffsets(t.Context(), group, offsets); err != nil {
			t.Fatal(err)
		}
	}
	target := kadm.NewClient(client(t, old))
	awaitOffset := func(group string, want int64) {
		connecttest.Eventually(t, func() bool {
			offsets, err := target.FetchOffsets(t.Context(), group)
			return err == nil && offsets["orders"][0].At == want
		}, "the offset of "+group+" was not copied")
	}
	createTopic(t, old, "orders", 2)
	produce(t, old, "orders", 2, 0, 100)
	control(wire.LinkCommand{Action: wire.CreateLink, Spec: wire.LinkSpec{From: old.Addr()}})
	control(wire.LinkCommand{Action: wire.PromoteLink})
	produce(t, moved, "orders", 2, 100, 103)
	createTopic(t, moved, "later", 1)
	produce(t, moved, "later", 1, 0, 5)
	commit("behind", 80)

	url, stop := workertest.Start(t, old.Addr(), mirror.Plugins("1")...)
	config := fast(moved, "Mirror", map[string]string{"start.at": "promotion", "tasks.max": "2"})
	connecttest.Create(t, url, "back", config)
	wantOnce(t, old, "orders", 2, 103)
	wantOnce(t, old, "later", 1, 5)
	awaitOffset("behind", 80)

	stop()
	control(wire.LinkCommand{Action: wire.DeleteLink})
	url, _ = workertest.Start(t, old.Addr(), mirror.Plugins("1")...)
	produce(t, moved, "orders", 2, 103, 110)
	commit("behind", 90)
	wantOnce(t, old, "orders", 2, 110)
	awaitOffset("behind", 90)

	connecttest.Create(t, url, "late", config)
	connecttest.Eventually(t, func() bool {
		var status json.RawMessage
		return workertest.Call("GET", url+"/connectors/late/status", nil, &status) == nil && strings.Contains(string(status), "no link says")
	}, "a connector without the link has not failed")
}
