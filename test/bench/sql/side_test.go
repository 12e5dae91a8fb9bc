//go:build integration && linux

package sql

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/bench/sql/sqlreport"
	"github.com/gregorhq/gregor/test/bench/steady"
	"github.com/gregorhq/gregor/test/harness"
)

// backlogs feed a query, and know its results.
type backlogs interface {
	// prepare writes the next backlog in a transaction, so that the query does not see it before release.
	prepare() (records int)
	release()
	// topic is the query's output.
	topic() string
	// await reads and checks the results of the latest backlog, and returns when the last one came.
	await(reader *kgo.Client) (time.Time, error)
}

// side is one system's query. It runs for all passes, so that the JVM stays warm.
type side struct {
	*bench
	name     string
	pid      int
	backlogs backlogs
	passes   []pass
}

// pass is the work on one backlog.
type pass struct {
	steady.Window
	cpu, nodeCPU float64 // microseconds per record
}

// warm runs a pass that does not count, and so does not wait for its commit.
func (s *side) warm() steady.Window { return s.pass(false).Window }

func (s *side) measurePass() { s.passes = append(s.passes, s.pass(true)) }

// pass stops the clock when the last result is written, so that the wait for a checkpoint does not count. CPU time includes the commit.
func (s *side) pass(awaitsCommit bool) pass {
	records := float64(s.backlogs.prepare())
	syscall.Sync() // so that the query does not pay for the dirty pages of its input
	ends := s.outputEnds()
	written := s.node.Cluster.Client(ends)
	defer written.Close()
	node := s.node.Process.PID()
	cpu, nodeCPU, compiled := cputime.Seconds(s.pid), cputime.Seconds(node), steady.CompilerSeconds(s.pid)
	s.backlogs.release()
	began := time.Now()
	seconds := s.await(written).Sub(began).Seconds()
	compiling := max(steady.CompilerSeconds(s.pid)-compiled, 0)
	if awaitsCommit {
		s.awaitCommit()
	}
	p := pass{steady.Window{Seconds: seconds, Rate: records / seconds, Compiling: compiling},
		(cputime.Seconds(s.pid) - cpu) * 1e6 / records, (cputime.Seconds(node) - nodeCPU) * 1e6 / records}
	s.Logf("%s: %.0f records/s; %.2f µs of CPU time per record, and %.2f in the node; compiling for %.1f of %.1f s",
		s.name, p.Rate, p.cpu, p.nodeCPU, p.Compiling, p.Seconds)
	if awaitsCommit {
		committed := s.node.Cluster.Client(ends, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
		defer committed.Close()
		s.await(committed)
	}
	return p
}

func (s *side) await(reader *kgo.Client) time.Time {
	last, err := s.backlogs.await(reader)
	if err != nil {
		s.Fatalf("%s: %v", s.name, err)
	}
	return last
}

// outputEnds makes a client read the results that come from now on.
func (s *side) outputEnds() kgo.Opt {
	ends, err := s.admin.ListEndOffsets(s.Context(), s.backlogs.topic())
	s.check(errors.Join(err, ends.Error()))
	return kgo.ConsumePartitions(ends.KOffsets())
}

// awaitCommit waits until no transaction holds back the results that have been written.
func (s *side) awaitCommit() {
	ends, err := s.admin.ListEndOffsets(s.Context(), s.backlogs.topic())
	s.check(errors.Join(err, ends.Error()))
	s.check(harness.AwaitEvery(s.Context(), 20*time.Millisecond, harness.Patience, func() error {
		stable, err := s.admin.ListCommittedOffsets(s.Context(), s.backlogs.topic())
		ends.Each(func(end kadm.ListedOffset) {
			if at, _ := stable.Lookup(end.Topic, end.Partition); err == nil && at.Offset < end.Offset {
				err = fmt.Errorf("%s has not committed its results", s.name)
			}
		})
		return err
	}))
}

func (s *side) summary() sqlreport.Side {
	return sqlreport.Side{
		Rate:     s.median(func(p pass) float64 { return p.Rate }),
		CPU:      s.median(func(p pass) float64 { return p.cpu }),
		NodeCPU:  s.median(func(p pass) float64 { return p.nodeCPU }),
		TotalCPU: s.median(func(p pass) float64 { return p.cpu + p.nodeCPU }),
		PeakMB:   s.peakMB(s.pid),
	}
}

func (s *side) median(figure func(pass) float64) steady.Summary {
	var all []float64
	for _, p := range s.passes {
		all = append(all, figure(p))
	}
	return steady.Summarize(all)
}

// peakMB returns the peak resident memory of a process since its start, or since resetPeak.
func (b *bench) peakMB(pid int) float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	b.check(err)
	kib, err := strconv.ParseFloat(b.node.Cluster.Find(string(status), `VmHWM: (\d+) kB`), 64)
	b.check(err)
	return kib * 1024 / 1e6
}

func (b *bench) resetPeak(pid int) {
	const onlyThePeak = "5" // see proc_pid_clear_refs(5)
	b.check(os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte(onlyThePeak), 0))
}

// connectorProcess waits for the node's only child.
func (b *bench) connectorProcess() int {
	var children []int
	harness.Eventually(b, "the node has a process for connectors", func() bool {
		children = cputime.Children(b.node.Process.PID())
		return len(children) == 1
	})
	return children[0]
}
