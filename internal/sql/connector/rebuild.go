package connector

// A rebuild gives a query a second generation, with an application of its own. Its phase is in the stored configuration, so each change
// of phase restarts all tasks. The first task does what needs doing once, and asks the workers' leader for the next phase.
//
//	build    The previous generation serves. A table's new one writes a staging topic. A stream's writes nothing, and never passes the
//	         offsets that the previous one has committed.
//	switch   Neither reads beyond those offsets. The new one works off what is between its steps, and so does a stream's previous one.
//	         Then all their steps advance to the highest watermark among them; see cut.go. Both have now seen the same input and time.
//	publish  Neither runs. A table's output gets its differences from staging. A stream's EMIT FIRST gets what the previous one remembers.
//
// After that, the new generation serves, and deletes the previous one. Before publish, a failure or a cancellation returns to that.
// A generation that keeps the state is the same application. It skips switch, and its rows come from its changelog; see refill.go.
//
// A task on a stalled worker can still be in an earlier phase. Two rules keep it from writing. Each producer checks that its task is not
// outdated after it has got its epoch, and each phase begins by fencing the producers of the one before. So a producer is either fenced,
// or sees the new phase. Fencing also ends its open transaction.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/publish"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/upstream"
)

// guard is a part of the protocol that a test can leave out, to see that it is needed.
type guard int

const (
	fencesPrevious guard = iota + 1
	fencesBuilder
	fencesPublisher
	rereadsPhase
	drains
	holdsOffsets
	alignsWatermarks
)

// retryPause is the time before a part of a rebuild starts again, after an error that can pass.
const retryPause = time.Second

// rebuild is one task in one phase.
type rebuild struct {
	*engine
	host             host.Host
	config, previous connect.Config
	next, earlier    *continuous.Plan
	phase            string
	cut              *cut
	progress         publish.Progress

	mu         sync.Mutex
	serving    host.QueryStatus // of the previous generation
	building   host.QueryStatus
	remaining  int64
	waits      map[string]string // by the part that waits
	oldFailure error
}

func (e *engine) rebuild(ctx context.Context, config connect.Config, report func(host.QueryStatus)) (err error) {
	r := &rebuild{engine: e, host: host.Of(ctx), config: config, previous: host.PreviousGeneration(config),
		phase: config[wire.QueryPhaseOption], waits: map[string]string{}}
	if r.next, err = continuous.Load(ctx, config); err != nil {
		return err
	}
	if r.earlier, err = continuous.Load(ctx, r.previous); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var parts sync.WaitGroup
	defer parts.Wait()
	defer cancel()
	r.start(ctx, &parts)
	for pauses := backoff.New(reportInterval, reportInterval); ; {
		report(r.status())
		if pauses.Wait(ctx) != nil {
			return nil
		}
	}
}

// start starts the parts of the phase.
func (r *rebuild) start(ctx context.Context, parts *sync.WaitGroup) {
	isTable, isSwitching := r.next.Output.IsUpdating, r.phase == host.PhaseSwitch
	r.cut = newCut(r)
	if r.host.IsFirstTask {
		parts.Go(func() { r.fail(ctx, r.repeat(ctx, "lead", r.lead)) })
	}
	if r.phase == host.PhasePublish {
		return
	}
	if r.phase == host.PhaseBuild || !isTable && len(r.earlier.Meanings()) > 0 {
		parts.Go(func() { r.runPrevious(ctx) })
	}
	if r.keepsState() {
		return
	}
	parts.Go(func() { r.fail(ctx, r.repeat(ctx, "build", r.runNext)) })
	if isSwitching || !isTable {
		parts.Go(func() { r.fail(ctx, r.repeat(ctx, "cut", r.cut.follow)) })
	}
}

func (r *rebuild) keepsState() bool {
	return r.config[wire.QueryApplicationOption] == r.previous[wire.QueryApplicationOption]
}

// repeat runs a part until it ends with anything but an error that can pass.
func (r *rebuild) repeat(ctx context.Context, name string, part func(context.Context) error) error {
	for pauses := backoff.New(retryPause, 5*retryPause); ; {
		err := host.Guard(func() error { return part(ctx) })
		if ctx.Err() != nil || errors.Is(err, errOutdated) {
			return nil
		}
		if _, canPass := errors.AsType[*connect.RetryError](err); !canPass {
			return err
		}
		r.host.Logger.Warn("repeating a part of a query's rebuild", "part", name, "error", err)
		r.noteWait(name, err.Error())
		if pauses.Wait(ctx) != nil {
			return nil
		}
	}
}

// noteWait takes "" when a part no longer waits.
func (r *rebuild) noteWait(part, text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waits[part] = text
}

// fail ends the rebuild, unless err is nil.
func (r *rebuild) fail(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil {
		r.host.Request(host.QueryRequest{Phase: host.PhaseFailed, Error: err.Error()})
	}
}

func (r *rebuild) status() host.QueryStatus {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.serving
	s.Rebuild = &host.RebuildStatus{Phase: r.phase, Read: r.building.Read, Remaining: r.remaining, Compared: r.progress.Compared.Load(),
		Total: r.progress.Total.Load(), Written: r.progress.Written.Load(), Deleted: r.progress.Deleted.Load(),
		Wait: cmp.Or(r.waits["build"], r.waits["cut"], r.waits["lead"])}
	if text := r.waits["serve"]; text != "" {
		s.Notes = append(slices.Clip(s.Notes), "the previous version waits: "+text)
	}
	if r.oldFailure != nil {
		s.Warnings = []string{"the output gets no results until the rebuild has ended, because the previous version has failed: " + r.oldFailure.Error()}
	}
	return s
}

// reportTo returns what takes the status of a generation that runs.
func (r *rebuild) reportTo(part string, status *host.QueryStatus) func(host.QueryStatus) {
	return func(s host.QueryStatus) {
		r.mu.Lock()
		defer r.mu.Unlock()
		*status, r.waits[part] = s, ""
	}
}

// runPrevious gives way to the new generation if only one of them fits into memory.
func (r *rebuild) runPrevious(ctx context.Context) {
	mode := role{}
	if r.phase == host.PhaseSwitch {
		mode.end = r.cut.ofPrevious()
	}
	err := r.repeat(ctx, "serve", func(ctx context.Context) error {
		if r.next.Output.IsUpdating && !r.keepsState() && !r.fitTogether(r.previous, r.config) {
			return &connect.RetryError{Err: errors.New("both versions do not fit into this worker's memory")}
		}
		return r.run(ctx, r.previous, mode, r.reportTo("serve", &r.serving))
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.oldFailure = err
}

func (r *rebuild) runNext(ctx context.Context) error {
	mode := role{previous: r.previous, isMuted: !r.next.Output.IsUpdating}
	if !mode.isMuted {
		mode.staging = stagingOf(r.config)
	}
	if mode.isMuted || r.phase == host.PhaseSwitch {
		mode.end = r.cut.ofNext()
	}
	if err := r.awaitUpstreamRebuilds(ctx); err != nil {
		return err
	}
	return r.run(ctx, r.config, mode, r.reportTo("build", &r.building))
}

// awaitUpstreamRebuilds waits until the inputs have the columns that the new statement may expect.
func (r *rebuild) awaitUpstreamRebuilds(ctx context.Context) error {
	for pauses := backoff.New(50*time.Millisecond, time.Second); r.phase == host.PhaseBuild; {
		queries, err := r.host.Queries()
		writers := upstream.Writers(queries, r.next.Inputs())
		i := slices.IndexFunc(writers, func(w upstream.Writer) bool { return w.IsRebuilding })
		if err != nil || i < 0 {
			return err
		}
		text := "the query " + writers[i].Name + " is being rebuilt first"
		if delay := (upstream.Delay{Writer: writers[i]}); delay.State != "" {
			text += fmt.Sprintf(", but is %s; %s", delay.State, delay.Remedy())
		}
		r.noteWait("build", text)
		if err := pauses.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// lead does the first task's work in a phase, and asks for the next one.
func (r *rebuild) lead(ctx context.Context) error {
	var next string
	err := withCluster(r.host, func(cluster *tables.Cluster) error {
		switch {
		case r.phase == host.PhasePublish:
			return r.publish(ctx, cluster)
		case r.keepsState():
			next = host.PhasePublish
			return nil
		case r.phase == host.PhaseBuild:
			next = host.PhaseSwitch
			return r.catchUp(ctx, cluster)
		}
		next = host.PhasePublish
		if err := r.fence(ctx, cluster, fencesPrevious, r.previous); err != nil {
			return err
		}
		return r.cut.await(ctx, cluster)
	})
	if err == nil && r.atPhaseEnd != nil {
		r.atPhaseEnd(ctx, r.phase)
	}
	if err == nil && ctx.Err() == nil {
		r.host.Request(host.QueryRequest{Phase: next})
	}
	return err
}

// tracker returns one that shows its delays in the status.
func (r *rebuild) tracker(cluster *tables.Cluster) *upstream.Tracker {
	return &upstream.Tracker{Cluster: cluster, OnDelay: func(d upstream.Delay) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.remaining, r.waits["lead"] = d.Offsets, ""
		if d.Err != nil {
			r.waits["lead"] = d.Err.Error()
		}
		if r.oldFailure != nil && d.Application == r.previous[wire.QueryApplicationOption] {
			return errCannotDrain
		}
		return nil
	}}
}

func writerOf(config connect.Config) []upstream.Writer {
	return []upstream.Writer{{Name: config["name"], Application: config[wire.QueryApplicationOption], Inputs: config.List(wire.QueryInputsOption)}}
}

// catchUp returns once the new generation is as close to the end of its input as it will get.
func (r *rebuild) catchUp(ctx context.Context, cluster *tables.Cluster) error {
	const briefRound = time.Second
	if err := r.awaitFirstCommits(ctx, cluster); err != nil {
		return err
	}
	tracker := r.tracker(cluster)
	for last := time.Duration(0); ; tracker.SkipsParked = true {
		began := time.Now()
		if !r.next.Output.IsUpdating {
			if err := r.cut.look(ctx, cluster); err != nil {
				return err
			}
			tracker.Until = r.cut.ofNext().offset
		}
		if err := tracker.Await(ctx, writerOf(r.config)); err != nil {
			return err
		}
		took := time.Since(began)
		if took < briefRound || last > 0 && took > last {
			return nil
		}
		last = took
	}
}

// awaitFirstCommits tells a generation without input from one that has not started.
func (r *rebuild) awaitFirstCommits(ctx context.Context, cluster *tables.Cluster) error {
	for pauses := backoff.New(20*time.Millisecond, 200*time.Millisecond); ; {
		commits, err := continuous.CommitsOf(ctx, cluster, r.config[wire.QueryApplicationOption])
		for _, c := range commits {
			if c.Emitted != nil {
				return nil
			}
		}
		if err := cmp.Or(err, pauses.Wait(ctx)); err != nil {
			return err
		}
	}
}

// fence ends the transactions of a generation's producers, and keeps them from writing again.
func (e *engine) fence(ctx context.Context, cluster *tables.Cluster, as guard, config connect.Config) error {
	if e.omitted == as {
		return nil
	}
	all, err := cluster.Admin().Transactions.List(ctx)
	for i := 0; i < len(all) && err == nil; i++ {
		if id := all[i].ID; strings.HasPrefix(id, config[wire.QueryApplicationOption]+"-") && id != publisherOf(config) {
			err = cluster.Admin().Transactions.Fence(ctx, id)
		}
	}
	if err != nil {
		return fmt.Errorf("stop the producers of the query: %w", err)
	}
	return nil
}

// errOutdated ends a task whose configuration has changed.
var errOutdated = errors.New("the query has been changed")

// checkCurrent is called by each producer that has got its epoch.
func (e *engine) checkCurrent(h host.Host) error {
	if e.omitted == rereadsPhase {
		return nil
	}
	if isOutdated, err := h.IsOutdated(); err != nil || !isOutdated {
		return err
	}
	return errOutdated
}

// dropRetired deletes what former generations have left, until that has worked or the context ends.
func dropRetired(ctx context.Context, h host.Host, config connect.Config) {
	left := strings.Fields(config[wire.QueryRetiredOption])
	if own := config[wire.QueryApplicationOption]; config[wire.QueryPhaseOption] == host.PhaseFailed &&
		own != host.ServingGeneration(config)[wire.QueryApplicationOption] {
		left = append(left, own)
	}
	drop := func(cluster *tables.Cluster) error {
		for ; len(left) > 0; left = left[1:] {
			exists, err := continuous.HasTopic(ctx, cluster, left[0]+journalSuffix)
			if exists {
				err = cluster.Admin().DeleteQueryState(ctx, left[0])
			}
			if err != nil {
				return err
			}
		}
		if exists, err := continuous.HasTopic(ctx, cluster, stagingOf(config)); !exists || host.IsRebuilding(config) {
			return err
		}
		return cluster.Admin().DeleteTopicPermanently(ctx, stagingOf(config))
	}
	for pauses := backoff.New(retryPause, 10*retryPause); len(left) > 0; { // the first pause lets the new generation start
		if pauses.Wait(ctx) != nil || withCluster(h, drop) == nil {
			return
		}
	}
}
