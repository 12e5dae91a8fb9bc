package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// ErrNoTrash means that the brokers are not Gregor's, or too old.
var ErrNoTrash = errors.New("this cluster has no trash")

// List asks for the entries of the trash. It fails with ErrNoTrash if the node that answers does not know the question.
func (c *TrashClient) List(ctx context.Context, query wire.TrashQuery) (wire.TrashList, error) {
	ctx, cancel := context.WithTimeout(ctx, c.nodes.timeout)
	defer cancel()
	for {
		list, err := c.ask(ctx, query)
		if err != nil {
			return list, err
		}
		if list.Again && pause(ctx) == nil {
			continue
		}
		if list.Again || list.Error != "" {
			return list, RefusedError(cmp.Or(list.Error, "the nodes have not reported their trash in time"))
		}
		return list, nil
	}
}

// ask sends a query to the first node that answers it. During an upgrade, only some nodes know the query.
func (c *TrashClient) ask(ctx context.Context, query wire.TrashQuery) (list wire.TrashList, err error) {
	cluster, err := c.nodes.brokers(ctx)
	unanswered := errors.New("no node is running")
	for _, b := range slices.DeleteFunc(cluster.Brokers, func(b Broker) bool { return b.Fenced }) {
		request := disksRequest()
		wire.SetTag(&request.UnknownTags, wire.ListTrashTag, query)
		response, failure := request.RequestWith(ctx, c.nodes.kafka.Broker(int(b.ID)))
		switch {
		case failure != nil:
			err = failure
		case wire.Tag(&response.UnknownTags, wire.ListTrashTag, &list):
			return list, nil
		default:
			unanswered = ErrNoTrash
		}
	}
	return list, cmp.Or(err, unanswered)
}

// Restore restores an entry, and returns the last state that it has seen, which is empty if no restore has begun. It calls
// progress while it waits, and gives up if the restore has had a problem for the duration of patience. A running restore
// goes on after that, and after ctx is canceled. The error matches ErrExists if the topic's name is in use.
func (c *TrashClient) Restore(ctx context.Context, command wire.TrashCommand, patience time.Duration, progress func(wire.TrashRestore)) (
	state wire.TrashRestore, _ error,
) {
	command.Action = wire.RestoreTrash
	outcome, err := c.control(ctx, command, patience, func(o wire.TrashOutcome) string {
		if o.Restore == nil {
			return ""
		}
		state = *o.Restore
		progress(state)
		return state.Problem
	})
	if outcome.Restore != nil {
		state = *outcome.Restore
	}
	if err == nil && state.Stage == wire.RestoreFailed {
		err = RefusedError(fmt.Sprintf("the restore of topic %s has failed: %s", state.Topic, state.Problem))
	}
	return state, err
}

// StartRestore is like Restore, but returns as soon as the restore is running.
func (c *TrashClient) StartRestore(ctx context.Context, command wire.TrashCommand, patience time.Duration) (wire.TrashRestore, error) {
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	state, err := c.Restore(waiting, command, patience, func(state wire.TrashRestore) {
		if state.Stage == wire.RestoreRunning {
			stop()
		}
	})
	if state.Stage == wire.RestoreRunning {
		return state, nil
	}
	return state, err
}

// Empty discards an entry, or all entries if id is empty. It returns their ids.
func (c *TrashClient) Empty(ctx context.Context, id string, dryRun bool) ([]string, error) {
	command := wire.TrashCommand{Action: wire.EmptyTrash, ID: id, DryRun: dryRun}
	outcome, err := c.control(ctx, command, c.nodes.timeout, func(wire.TrashOutcome) string { return "" })
	return outcome.Emptied, err
}

func (c *TrashClient) control(ctx context.Context, command wire.TrashCommand, patience time.Duration, watch func(wire.TrashOutcome) string) (
	wire.TrashOutcome, error,
) {
	var answer json.RawMessage
	decoded := func() (o wire.TrashOutcome) {
		_ = json.Unmarshal(answer, &o) // without an answer, the outcome is empty
		return o
	}
	command.Ticket = rand.Uint64()
	outcome, err := c.nodes.control(ctx, order{tag: wire.TrashTag, command: command, patience: patience, answer: &answer,
		watch: func(wire.Outcome) string { return watch(decoded()) }})
	if code := refusals[outcome.Refusal]; code != nil && err != nil {
		err = withCode(errors.Join(err, code), "%v", err)
	}
	return decoded(), err
}

var refusals = map[wire.Refusal]error{wire.AlreadyExists: ErrExists, wire.NotFound: ErrNotFound}

// TrashNote says what is special about an entry: that it is gone, incomplete or restored. It is empty for other entries.
func TrashNote(e wire.TrashEntry) string {
	if e.Gone != "" {
		return "gone: " + e.Gone
	}
	var notes []string
	if n := len(e.Lacking); n > 0 {
		notes = append(notes, fmt.Sprintf("lacks %d of %s: %s", n, diagnose.Count(e.Partitions, "partition"), e.Why))
	}
	switch r := e.Restore; {
	case r == nil:
	case r.Stage == wire.RestoreDone && r.Incomplete:
		notes = append(notes, "partly restored as "+r.Topic)
	case r.Stage == wire.RestoreDone:
		notes = append(notes, "restored as "+r.Topic)
	case r.Stage == wire.RestoreFailed:
		notes = append(notes, strings.TrimSuffix(fmt.Sprintf("the restore as %s has failed: %s", r.Topic, r.Problem), ": "))
	case r.Problem != "":
		notes = append(notes, fmt.Sprintf("the restore as %s waits: %s", r.Topic, r.Problem))
	default:
		notes = append(notes, fmt.Sprintf("restoring as %s, %d%%", r.Topic, min(100*r.CopiedBytes/max(r.Bytes, 1), 100)))
	}
	if r := e.Restore; r != nil && r.Replaced != "" {
		notes = append(notes, "the replaced topic went to "+r.Replaced)
	}
	return strings.Join(notes, "; ")
}
