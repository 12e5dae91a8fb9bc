package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit/tagged"
)

// ErrNoTrash means that the brokers are not Gregor's, or too old.
var ErrNoTrash = errors.New("this cluster has no trash")

// List asks for the entries of the trash. It fails with ErrNoTrash if no node knows the question.
func (c *TrashClient) List(ctx context.Context, query wire.TrashQuery) (wire.TrashList, error) {
	ctx, cancel := context.WithTimeout(ctx, c.nodes.timeout)
	defer cancel()
	nodes := c.nodes.unfenced()
	for {
		list, err := tagged.SendAny(ctx, nodes, listTrashCommand, query)
		if errors.Is(err, tagged.ErrUnknown) {
			return list, ErrNoTrash
		}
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
	command.Ticket = rand.Uint64()
	nodes := c.nodes.unfenced()
	var last wire.TrashOutcome
	send := func() (wire.Outcome, error) {
		answer, err := tagged.SendAny(ctx, nodes, trashCommand, command)
		if err == nil {
			last = answer
		}
		return wire.Outcome{Again: answer.Again, Error: answer.Error, Refusal: answer.Refusal}, err
	}
	outcome, err := awaitOutcome(ctx, patience, send, func(wire.Outcome) string { return watch(last) })
	if errors.Is(err, tagged.ErrUnknown) { // a denial looks the same, but listing needs no permission
		if _, listErr := c.List(ctx, wire.TrashQuery{}); errors.Is(listErr, ErrNoTrash) {
			return last, ErrNoTrash
		}
	}
	if code := refusals[outcome.Refusal]; code != nil && err != nil {
		err = withCode(errors.Join(err, code), "%v", err)
	}
	return last, err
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
