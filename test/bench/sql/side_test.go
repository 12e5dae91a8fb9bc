//go:build integration && linux

package sql

import (
	"context"
	"fmt"
	"hash/crc64"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/bench/cputime"
	"github.com/gregorhq/gregor/test/bench/steady"
	"github.com/gregorhq/gregor/test/harness"
)

// digest stands for a set of results, whatever their order.
type digest struct {
	count int
	sum   uint64
}

var crcTable = crc64.MakeTable(crc64.ECMA)

func (d *digest) add(result []byte) {
	d.count, d.sum = d.count+1, d.sum+crc64.Checksum(result, crcTable)
}

// reader follows the output of a query.
type reader struct {
	client *kgo.Client
	digest
}

// side is one system's query. It runs for all passes, so that the JVM stays warm.
type side struct {
	*bench
	name, input, output string
	pid                 int
	feed                *feed
	want                digest
	written, committed  reader
	passes              []pass
}

// pass is the work on one backlog.
type pass struct {
	steady.Window
	cpu, nodeCPU float64 // microseconds per record
}

func (b *bench) newSide(name string, j job) *side {
	s := &side{bench: b, name: name, input: strings.ToLower(name) + "_payments", output: strings.ToLower(name) + "_results"}
	for _, topic := range []string{s.input, s.output} {
		b.measure(b.command("topic", "create", topic, "-p", strconv.Itoa(*partitions), "-c", "retention.ms=-1"))
	}
	s.feed = b.newFeed(s.input, j.newModel(s.want.add))
	s.written.client = b.node.Cluster.Client(kgo.ConsumeTopics(s.output))
	s.committed.client = b.node.Cluster.Client(kgo.ConsumeTopics(s.output), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	b.Cleanup(s.written.client.Close)
	b.Cleanup(s.committed.client.Close)
	return s
}

// pass stops the clock when the last result is written, so that the wait for a checkpoint does not count. CPU time includes the commit.
func (s *side) pass(size int) pass {
	records := float64(s.feed.prepare(size))
	syscall.Sync() // so that the query does not pay for the dirty pages of its input
	node := s.node.Process.PID()
	cpu, nodeCPU, compiled := cputime.Seconds(s.pid), cputime.Seconds(node), steady.CompilerSeconds(s.pid)
	s.feed.release()
	began := time.Now()
	s.awaitResults(&s.written)
	seconds, compiling := time.Since(began).Seconds(), max(steady.CompilerSeconds(s.pid)-compiled, 0)
	s.awaitResults(&s.committed)
	p := pass{steady.Window{Seconds: seconds, Rate: records / seconds, Compiling: compiling},
		(cputime.Seconds(s.pid) - cpu) * 1e6 / records, (cputime.Seconds(node) - nodeCPU) * 1e6 / records}
	s.Logf("%s: %.0f records/s; %.2f µs of CPU time per record, and %.2f in the node; compiling for %.1f of %.1f s",
		s.name, p.Rate, p.cpu, p.nodeCPU, p.Compiling, p.Seconds)
	return p
}

func (s *side) awaitResults(r *reader) {
	ctx, cancel := context.WithTimeout(s.Context(), harness.Patience)
	defer cancel()
	for r.count < s.want.count && ctx.Err() == nil {
		r.client.PollFetches(ctx).EachRecord(func(result *kgo.Record) { r.add(result.Value) })
	}
	if r.digest != s.want {
		s.Fatalf("%s has %d results with the checksum %x, want %d with %x", s.name, r.count, r.sum, s.want.count, s.want.sum)
	}
}

func (s *side) median(figure func(pass) float64) steady.Summary {
	var all []float64
	for _, p := range s.passes {
		all = append(all, figure(p))
	}
	return steady.Summarize(all)
}

// peakMB returns the peak resident memory of the query's process since its start.
func (s *side) peakMB() float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.pid))
	s.check(err)
	kib, err := strconv.ParseFloat(s.node.Cluster.Find(string(status), `VmHWM: (\d+) kB`), 64)
	s.check(err)
	return kib * 1024 / 1e6
}

// connectorProcess waits for the node's only child.
func (b *bench) connectorProcess() (pid int) {
	harness.Eventually(b, "the node has a process for connectors", func() bool {
		lists, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", b.node.Process.PID()))
		b.check(err)
		var children []string
		for _, list := range lists {
			text, _ := os.ReadFile(list) // the thread may have ended
			children = append(children, strings.Fields(string(text))...)
		}
		pid, err = strconv.Atoi(strings.Join(children, " "))
		return err == nil
	})
	return pid
}
