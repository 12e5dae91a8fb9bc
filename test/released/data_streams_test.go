package released

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/released/testdata/tally"
)

func TestStoredStreamApplicationGoesOn(t *testing.T) {
	forFormatsFrom(t, 4, testStreamApplicationGoesOn)
}

func testStreamApplicationGoesOn(t *testing.T, format int) {
	n := startToday(t, format, unpack(t, format))
	err := tally.Run(n.ctx(), n.addresses[0], serde.JSON[int64]())
	refusal, refused := errors.AsType[*streams.StateError](err)
	if !refused || refusal.Changes[0].Name != tally.Store {
		t.Fatalf("the stored manifest does not prevent a change of the store's format: %v", err)
	}
	if format > 4 { // the application has to go on from its stored positions
		check(t, must(n.admin.DeleteGroups(n.ctx(), "tally"))(n).Error())
	}

	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- tally.Run(ctx, n.addresses[0], serde.Int64) }()
	defer func() { stop(); check(t, <-ended) }()
	n.vote("3")
}

// vote adds a vote, and waits until the application has written the given total.
func (n *node) vote(total string) {
	check(n, n.client.ProduceSync(n.ctx(), &kgo.Record{Topic: "votes", Value: []byte("yes")}).FirstErr())
	n.eventually("the total is "+total, func() bool {
		results := n.read("results", 0, kgo.ReadUncommitted())
		return len(results) > 0 && string(results[len(results)-1].Value) == total
	})
}

// fillStreams runs the program tally, which lies next to the release's binary and was built with its library.
func (r release) fillStreams() {
	r.run("topic create votes results -p 1")
	app := harness.Launch(r.T, exec.Command(filepath.Join(filepath.Dir(r.binary), "tally"), r.addresses[0]))
	r.vote("1")
	r.vote("2")
	check(r, app.Stop(patience))
}
